//go:build linux

package agent_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// In a sandbox, user data can switch users. The agent skips the steps that are impossible there,
// such as a package upgrade.
func TestUserDataInSandbox(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, nil)
	status, log := apply(t, g.Dial(t), guest.Configuration{UserData: `#cloud-config
users: [app]
package_upgrade: true
runcmds: [misspelt]
write_files:
- {path: /srv/app/conf/file, owner: app, permissions: 416, defer: true}
runcmd:
- stat -c '%U %a' /srv/app /srv/app/conf /srv/app/conf/file
- su - app -c 'echo $(whoami) $USER $PWD'
- echo 'echo $(whoami) $USER $PWD' | sudo -iu app
- sudo -uapp sh -c 'echo $(whoami) $HOME $PWD'
- runuser -u app -- printenv HOME
`})
	app := "app"
	if os.Geteuid() != 0 { // the guest has only one user ID
		app = "root"
	}
	want := strings.ReplaceAll("APP 755\nAPP 755\nAPP 640\nAPP app /home/app\nAPP app /home/app\nAPP /home/app /\n/home/app\n", "APP", app)
	if status.Phase != guest.Done || !strings.HasSuffix(log, want) ||
		!strings.HasPrefix(log, "infra-guest: ignored unsupported user data: runcmds\n") || !strings.Contains(log, "packages are unchanged") {
		t.Errorf("want Done with a log that reports the skipped keys and ends with %q, got status %+v and log:\n%s", want, status, log)
	}
}

// bootcmd runs at every start, unless the guest was configured by the first version of the agent.
func TestBootCommandsRunAtEveryStart(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, nil)
	apply(t, g.Dial(t), guest.Configuration{UserData: `#cloud-config
bootcmd:
- cloud-init-per once first echo once
- echo boot $INSTANCE_ID
- test ! -e /configured
runcmd: [touch /configured, echo run]
`})
	g.Stop()
	g.Start(t)
	c := g.Dial(t)
	const want = "once\nboot i-1\nrun\nboot i-1\ninfra-guest: bootcmd[2], line 5, failed with exit code 1\n"
	testwait.Until(t, "bootcmd runs again", func() error {
		if status, log := result(t, c); log != want || status.Phase != guest.Done {
			return fmt.Errorf("status = %+v, log = %q, want Done and %q", status, log, want)
		}
		return nil
	})

	g.Stop()
	records, err := filepath.Glob(filepath.Join(g.Dir, "state", "instances", "*", "record.json"))
	if err != nil || len(records) != 1 {
		t.Fatal(records, err)
	}
	var record map[string]any
	data, err := os.ReadFile(records[0])
	if err == nil {
		err = json.Unmarshal(data, &record)
	}
	if err != nil {
		t.Fatal(err)
	}
	delete(record, "version")
	if data, err = json.Marshal(record); err == nil {
		err = os.WriteFile(records[0], data, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	g.Start(t)
	run(t, g, "root", "true")
	if _, log := result(t, g.Dial(t)); log != want {
		t.Errorf("a guest of the first release has the log %q, want %q", log, want)
	}
}
