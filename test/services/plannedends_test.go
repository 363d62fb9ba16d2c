//go:build e2e

package services

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/provider/container"
)

// snapshotsManifest runs three Redis servers that save only when they shut down: in Docker, as a service, and
// as a plain process. The image has Redis only for Docker, so the other two use its files.
const snapshotsManifest = `apiVersion: socialweb.computer/v1alpha1
kind: Infra
metadata: {name: snapshots}
spec:
  private: true
  contracts:
  - name: guest
    state: Requested
    ports: [{name: docker, port: 6379}, {name: service, port: 6380}, {name: process, port: 6381}]
    userData: |
      #cloud-config
      write_files:
      - path: /usr/local/bin/redis
        permissions: "0755"
        content: |
          #!/bin/sh
          LC_ALL=C exec chroot /opt/redis redis-server --save 3600 1 --protected-mode no --dir /data --dbfilename $1.rdb --port $1
      - path: /etc/systemd/system/redis.service
        content: |
          [Service]
          ExecStart=redis 6380
          Restart=always
          [Install]
          WantedBy=multi-user.target
      bootcmd:
      - test ! -e /opt/redis || redis 6381 >/dev/null 2>&1 &
      runcmd:
      - systemctl enable --now docker
      - mkdir -p /opt/redis/data
      - docker run -d --name redis --restart unless-stopped -v /opt/redis/data:/data -p 6379:6379 redis:8 redis-server --save 3600 1 --protected-mode no
      - docker export redis | tar -x -C /opt/redis --exclude=dev --exclude=data
      - systemctl enable --now redis
      - redis 6381 >/dev/null 2>&1 &
`

// With data, the requester ends the programs before the final backup. Without data, the host shuts the guest down.
func TestPlannedEndsLoseNoWrite(t *testing.T) {
	withData := strings.Replace(snapshotsManifest, "    userData:", "    data: {paths: [/opt/redis/data]}\n    userData:", 1) + "  backups: [{contract: guest}]\n"
	for name, manifest := range map[string]string{"with data": withData, "without data": snapshotsManifest} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, recipe{name: "snapshots"}, container.Name)
			w.RunIn(t, manifest, "apply", "-f", "-")
			acknowledged := map[string]int{"docker": 0, "service": 0, "process": 0}
			for _, commands := range [][]string{{"stop", "start"}, {"restart"}, {"delete", "undelete"}, {}} {
				var writers sync.WaitGroup
				var mu sync.Mutex
				for port, want := range maps.Clone(acknowledged) {
					r := w.dialRedis(t, port)
					rows, err := r.call(t.Context(), "LRANGE rows 0 -1")
					require.NoError(t, err)
					require.GreaterOrEqual(t, len(rows), want, "the rows of %s before %q", port, commands)
					require.NoError(t, r.insert(t.Context(), 0))
					writers.Go(func() {
						defer r.close()
						count := len(rows) + 1
						for ; len(commands) > 0 && r.insert(t.Context(), count) == nil; count++ {
							time.Sleep(time.Millisecond)
						}
						mu.Lock()
						defer mu.Unlock()
						acknowledged[port] = count
					})
				}
				for _, command := range commands {
					w.infra(t, command)
				}
				writers.Wait()
				t.Logf("acknowledged writes after %q: %v", commands, acknowledged)
			}
		})
	}
}

// dialRedis waits until Redis answers at a declared port of the only running guest.
func (w *world) dialRedis(t testing.TB, port string) (r redis) {
	endpoint := fmt.Sprintf(`.items[?(@.status.phase=="Held")].status.endpoints[?(@.name==%q)]`, port)
	eventually(t, "Redis at the port "+port, func() error {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", w.Get("computecontracts", endpoint+".address")+":"+w.Get("computecontracts", endpoint+".port"))
		if err != nil {
			return err
		}
		r = redis{conn, bufio.NewReader(conn)}
		if _, err = r.call(t.Context(), "DBSIZE"); err != nil {
			r.close()
		}
		return err
	})
	return r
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

func (r redis) close() { _ = r.conn.Close() } // the guest may have ended
