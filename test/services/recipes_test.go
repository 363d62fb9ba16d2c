//go:build e2e

package services

import (
	"context"
	"errors"
	"fmt"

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
