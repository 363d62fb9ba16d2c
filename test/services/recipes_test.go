//go:build e2e

package services

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
)

// A recipe is a file in examples/, and the way in which its owner uses the service.
type recipe struct {
	// name is the name of the file and of its Infra.
	name string
	// These scripts run in the guest. setting is a format that takes a number of MiB.
	printPassword, setting, applySetting string
	connect                              func(ctx context.Context, address, password string) (connection, error)
}

func (r recipe) editSetting(mib int) string { return fmt.Sprintf(r.setting, mib) }

// handSetting is the value to which the owner changes the setting.
const handSetting = 77

type connection interface {
	insert(ctx context.Context, row int) error
	// read returns all rows, and the setting with which the service runs.
	read(ctx context.Context) (rows []int, mib int, err error)
	close()
}

var postgresql = recipe{
	name:          "postgresql",
	printPassword: "cat /etc/postgresql/app.password",
	setting:       "echo 'work_mem = %dMB' | tee -a /etc/postgresql/*/main/postgresql.conf",
	applySetting:  "systemctl reload postgresql",
	connect: func(ctx context.Context, address, password string) (connection, error) {
		conn, err := pgx.Connect(ctx, fmt.Sprintf("postgres://app:%s@%s/app?sslmode=require", password, address))
		if err != nil {
			return nil, err
		}
		if _, err := conn.Exec(ctx, "CREATE TABLE IF NOT EXISTS rows (id int PRIMARY KEY)"); err != nil {
			return nil, errors.Join(err, conn.Close(ctx))
		}
		return postgres{conn}, nil
	},
}

type postgres struct{ *pgx.Conn }

func (p postgres) insert(ctx context.Context, row int) error {
	_, err := p.Exec(ctx, "INSERT INTO rows VALUES ($1)", row)
	return err
}

func (p postgres) read(ctx context.Context) (rows []int, mib int, err error) {
	err = p.QueryRow(ctx, "SELECT array_agg(id), pg_size_bytes(current_setting('work_mem')) >> 20 FROM rows").Scan(&rows, &mib)
	return rows, mib, err
}

func (p postgres) close() { _ = p.Close(context.Background()) } // the guest may have ended

var compose = recipe{
	name:          "compose",
	printPassword: "sed s/PASSWORD=// /srv/app/.env",
	setting:       "sed -i 's/--maxmemory [0-9]*/--maxmemory %d/' /srv/app/compose.yaml",
	applySetting:  "cd /srv/app && docker compose up --detach",
	connect: func(ctx context.Context, address, password string) (connection, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			return nil, err
		}
		r := redis{conn, bufio.NewReader(conn)}
		if _, err := r.call(ctx, "AUTH "+password); err != nil {
			return nil, errors.Join(err, conn.Close())
		}
		return r, nil
	},
}

type redis struct {
	conn    net.Conn
	replies *bufio.Reader
}

// call sends a command. If the reply is an array, call returns those of its elements that are numbers.
func (r redis) call(ctx context.Context, command string) (numbers []int, err error) {
	defer context.AfterFunc(ctx, r.close)()
	if _, err := fmt.Fprint(r.conn, command, "\r\n"); err != nil {
		return nil, err
	}
	for lines := 1; lines > 0; lines-- {
		line, err := r.replies.ReadString('\n')
		if err != nil || line[0] == '-' {
			return nil, errors.Join(err, errors.New(line))
		}
		digits, array := strings.CutPrefix(strings.TrimSpace(line), "*")
		if n, err := strconv.Atoi(digits); array {
			lines += 2 * n // each element has a length and a value
		} else if err == nil {
			numbers = append(numbers, n)
		}
	}
	return numbers, nil
}

func (r redis) insert(ctx context.Context, row int) error {
	_, err := r.call(ctx, fmt.Sprint("RPUSH rows ", row))
	return err
}

func (r redis) read(ctx context.Context) (rows []int, mib int, err error) {
	limit, err := r.call(ctx, "CONFIG GET maxmemory")
	if err != nil {
		return nil, 0, err
	}
	rows, err = r.call(ctx, "LRANGE rows 0 -1")
	return rows, limit[0] >> 20, err
}

func (r redis) close() { _ = r.conn.Close() } // the guest may have ended
