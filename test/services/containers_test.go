//go:build e2e

package services

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/provider/container"
	machinefiles "socialweb.computer/infra-apiserver/internal/provider/machine"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

// pgbench starts a new server from Debian's programs, and prints its transactions per second. It must
// run as the user postgres.
const pgbench = `PATH=$(echo /usr/lib/postgresql/*/bin); export LC_ALL=C PGHOST=/var/tmp PGPORT=5499 PGDATA=/var/tmp/data PGDATABASE=postgres
{ initdb && pg_ctl start -l /var/tmp/log -o "-k $PGHOST -h '' -c dynamic_shared_memory_type=sysv" && pgbench -i -s 10; } >/var/tmp/out 2>&1
pgbench -c 4 -T 15; pg_ctl stop`

// packPostgreSQL writes an archive with everything that the script pgbench requires.
const packPostgreSQL = `tar -ch /bin/sh /etc/passwd /etc/group /usr/lib/postgresql /usr/share/postgresql /usr/share/zoneinfo/UTC \
$(ldd /usr/lib/postgresql/*/bin/* | grep -o '/lib[^ ]*\.so[^ ]*' | sort -u) 2>/dev/null`

// BenchmarkContainers measures a container's start, its idle memory and its disk.
func BenchmarkContainers(b *testing.B) {
	const samples, allowance, budget = 5, 2500 * time.Millisecond, 40e6
	machine := measure.Machine()
	w := newWorld(b, recipe{}, container.Name)
	host := w.hosts[0]
	var requests, boots []time.Duration
	for i := range samples + 1 { // The first guest waits for the image.
		if w.name != "" {
			w.infra(b, "delete")
			testwait.Until(b, "the host is idle, and has a spare disk", func() error {
				spares, err := filepath.Glob(machinefiles.Spare(host.guests + "/container/images/*"))
				if err == nil && len(spares) == 0 {
					err = fs.ErrNotExist
				}
				return err
			})
		}
		w.name = fmt.Sprint("guest-", i)
		began := time.Now()
		w.infra(b, "create", "--cpu=2", "--bidder="+host.Account.DID)
		w.ssh(b, "true")
		requests = append(requests, time.Since(began))
		boot, err := time.ParseDuration(w.ssh(b, `systemctl is-system-running --wait >/dev/null
			eval $(systemctl show -p UserspaceTimestampMonotonic -p FinishTimestampMonotonic); echo $((FinishTimestampMonotonic - UserspaceTimestampMonotonic))us`))
		require.NoError(b, err)
		boots = append(boots, boot)
	}
	median := func(times []time.Duration) time.Duration { return slices.Sorted(slices.Values(times[1:]))[samples/2] }
	helper, err := exec.Command("pgrep", "-f", "infra-container --dir "+host.guests).Output()
	require.NoError(b, err)
	memory := privateMemory(b, strings.TrimSpace(string(helper)))

	inGuest := transactions(b, w.ssh(b, "runuser -u postgres -- sh -ec "+printable.ShellQuote(pgbench)))
	root := b.TempDir()
	native := exec.Command("sh", "-ec", `tar -x; install -d -m 1777 var/tmp dev; mknod -m 666 dev/null c 1 3; chmod 755 .; chroot --userspec=postgres . /bin/sh -ec "$0"`, pgbench)
	native.Dir, native.Stdin = root, strings.NewReader(w.ssh(b, packPostgreSQL))
	output, err := native.CombinedOutput()
	require.NoError(b, err, "%s", output)
	onHost := transactions(b, string(output))

	rows := []measure.Row{{
		What: "Request to a shell in a container", Ours: measure.Round(median(requests)).String(),
		Theirs: "systemd's boot: " + measure.Round(median(boots)).String(),
		Ratio:  median(requests).Seconds() / median(boots).Seconds(), Goal: measure.Allowing(median(boots), allowance),
	}, {
		What: "Memory of an idle container with its helper", Ours: fmt.Sprintf("%.0f MB", memory/1e6), Theirs: "the budget: 40 MB", Ratio: memory / budget, Goal: "≤ 1",
	}, {
		What: "pgbench in a container", Ours: perThousand(inGuest), Theirs: "on the host: " + perThousand(onHost),
		Ratio: onHost / inGuest, Goal: "≤ 1.25",
	}}
	for _, row := range rows {
		row.Log(b)
	}
	if *reportPath != "" {
		require.NoError(b, measure.Report(*reportPath, machine, &measure.Section{Title: measure.Containers, Rows: rows, Intro: fmt.Sprintf("Measured on %s.", machine)}))
	}
}

func transactions(b *testing.B, output string) (perSecond float64) {
	_, result, _ := strings.Cut(output, "tps = ")
	_, err := fmt.Sscanf(result, "%f", &perSecond)
	require.NoError(b, err, output)
	return perSecond
}

// privateMemory returns the bytes that a process and its descendants use, without the files in the page cache.
func privateMemory(b *testing.B, pid string) (bytes float64) {
	rollup, err := os.ReadFile("/proc/" + pid + "/smaps_rollup")
	require.NoError(b, err)
	for _, match := range regexp.MustCompile(`Pss_(?:Anon|Shmem): +(\d+) kB`).FindAllStringSubmatch(string(rollup), -1) {
		kibibytes, _ := strconv.ParseFloat(match[1], 64)
		bytes += 1024 * kibibytes
	}
	children, _ := exec.Command("pgrep", "-P", pid).Output() // it fails if there are none
	for child := range strings.FieldsSeq(string(children)) {
		bytes += privateMemory(b, child)
	}
	return bytes
}

// perThousand returns the time that 1,000 transactions take at a rate per second.
func perThousand(rate float64) string {
	return measure.Round(time.Duration(1000 * float64(time.Second) / rate)).String()
}
