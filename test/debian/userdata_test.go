//go:build e2e

package debian

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// cloudInit is a script that restricts cloud-init to a local seed. It also defines the shell
// function "boot", which runs cloud-init as a real boot would.
const cloudInit = `
printf '%s\n' 'datasource_list: [NoCloud]' 'network: {config: disabled}' 'growpart: {mode: "off"}' 'resize_rootfs: false' \
  'ssh_genkeytypes: [ed25519]' 'locale: false' 'datasource: {NoCloud: {fs_label: null, seedfrom: /test/provider/}}' >/etc/cloud/cloud.cfg.d/99-test.cfg
mkdir -p /test/provider /out /var/lib/cloud/scripts/per-once
printf '#!/bin/sh\necho once >>/var/tmp/image\n' >/var/lib/cloud/scripts/per-once/image; chmod +x /var/lib/cloud/scripts/per-once/image
printf 'instance-id: provider\nlocal-hostname: guest\n' >/test/provider/meta-data
echo '#cloud-config' >/test/provider/user-data
boot() (
  cd /
  rm -rf /run/cloud-init
  for stage in 'init --local' init 'modules --mode=config' 'modules --mode=final'; do cloud-init $stage; done >/dev/null 2>&1
)
configure() { infra-guest configure </test/configuration >/dev/null; infra-guest status --wait >/test/status; }
restart_agent() { # with the record of an earlier start
  kill $agent; wait $agent
  sed -i 's/"start":"/&earlier/' /var/lib/infra-guest/state/instances/*/record.json
  boot
  start_agent "$@"
}
`

// These scripts are the three ways to apply /test/user-data. The withBoth script imitates a real
// guest: cloud-init runs at boot, and the agent receives the user data later.
const (
	withCloudInit = cloudInit + "cp /test/user-data /test/provider/user-data; boot"
	withAgent     = cloudInit + "/var/lib/cloud/scripts/per-once/image; start_agent; configure"
	withBoth      = cloudInit + "boot; start_agent --system; configure"
)

func userDataFiles(t *testing.T, userData string, secrets map[string][]byte) map[string]string {
	t.Helper()
	configuration, err := json.Marshal(guest.Configuration{InstanceID: "one", UserData: userData, Secrets: secrets})
	if err != nil {
		t.Fatal(err)
	}
	return map[string]string{"user-data": userData, "configuration": string(configuration)}
}

// state prints the parts of the system that the test cases change.
const state = `
hostname; readlink /etc/localtime; cat /var/tmp/image
awk -F: '$3 >= 1000 && $3 < 60000 { print $1, $3, $5, $6, $7 }' /etc/passwd
for user in app web; do id $user 2>/dev/null | sed -E 's/[0-9]+\(/(/g'; getent shadow $user | cut -d: -f2; sudo -lU $user 2>&1 | tail -1; done
stat -c '%n %a %U' /home/app/.ssh{,/authorized_keys} 2>/dev/null; cat /home/app/.ssh/authorized_keys 2>/dev/null
find /out -mindepth 1 -printf '%p %m %u:%g\n' | sort; find /out -type f | sort | xargs -r tail -vn+1
`

const everyday = `#cloud-config
fqdn: web.example.com
timezone: Europe/Berlin
groups: [crew, {staff: [root]}]
users:
- name: app
  gecos: The application
  shell: /bin/bash
  groups: crew, adm
  sudo: ["ALL=(ALL) NOPASSWD:ALL"]
  passwd: $6$salt$hash
  ssh-authorized_keys: [ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIDtqJ7zOtqQtYqOo0CpvDXNlMhV3HeJDpjrASKGLWdop app]
- {name: web, uid: 1500, shell: /bin/sh, primary-group: crew, lock-passwd: no, hashed-passwd: $6$salt$other, sudo: no, homedir: /home/web}
write_files:
- {path: /out/decimal, permissions: 420, content: a}
- {path: /out/octal, permissions: 0750, content: b}
- {path: /out/string, permissions: '640', content: c}
- {path: out/relative, content: ZA==, encoding: b64}
- {path: /out/relative, content: e, append: yes}
- {path: /out/binary, content: !!binary Zg==}
- {path: /out/new/deep/file, owner: app, defer: true}
- {path: /out/group/file, owner: 'app:crew', defer: true}
bootcmd:
- cloud-init-per once first sh -c 'echo once >>/out/order'
- echo boot >>/out/order
runcmd:
- cd /out
- cat >document <<END
- a=1
- ''
- END
- echo continued \
- line >continued
- for i in 1 2; do
- echo $i >>loop
- done
- [sh, -c, 'echo "$0" >list', "it's $HOME"]
- 'false'
- echo $? $(umask) $PWD >>order
- su - app -c 'echo $USER $PWD' >su
`

const multipart = `MIME-Version: 1.0
Content-Type: multipart/mixed; boundary=next

--next
Content-Type: text/cloud-config

#cloud-config
users: []
hostname: first
runcmd: [echo one >>/out/order]
--next
Content-Type: text/x-shellscript
Content-Disposition: attachment; filename=z.sh

#!/bin/sh
echo last $PWD >>/out/order
--next
Content-Type: text/x-shellscript

#!/bin/sh
echo first >>/out/order; exit 1
--next
Content-Type: text/cloud-config

#cloud-config
merge_how: [{name: list, settings: [append]}, {name: dict, settings: [no_replace, recurse_list]}]
hostname: second
runcmd: [echo two >>/out/order]
--next--
`

// opaque is multipart user data with parts that only cloud-init can read.
const opaque = `MIME-Version: 1.0
Content-Type: multipart/mixed; boundary=next

--next
Content-Type: text/cloud-boothook

#cloud-boothook
#!/bin/sh
echo hook >>/out/hook
--next
Content-Type: text/jinja2

## template: jinja
#cloud-config
system_info: {default_user: {name: app}}
hostname: on-{{ v1.distro }}
password: secret
chpasswd: {expire: false}
bootcmd: [echo boot >>/out/order]
runcmd: ['echo {{ v1.distro }} >>/out/order', 'usermod -p x app']
--next
Content-Type: text/x-shellscript

#!/bin/sh
echo script >>/out/order
--next--
`

// odd is multipart user data with mistakes and rare forms that cloud-init tolerates. It also lacks
// its closing boundary.
const odd = `MIME-Version: 1.0
Content-Type: multipart/mixed; boundary=next

--next
Content-Type: text/x-unknown

ignored
--next
Content-Type: text/cloud-config

#cloud-config
- not a mapping
--next
Content-Type: text/x-shellscript

#cloud-config
users: {app: {shell: /bin/sh, shell: /bin/bash}, web: false}
no_ssh_fingerprints: true
power_state: {mode: never}
bootcmd: [echo boot >>/out/order]
runcmd: [echo lost >>/out/order]
runcmd:
- [sh, -c, 'echo "$@" >>/out/order', sh, {}, [a, {b: 1}]]
`

// dialect is user data in nonstandard YAML. Only cloud-init's parser accepts it.
const dialect = "#cloud-config\nbootcmd: [\"echo boot >>\\/out\\/order\"]\nruncmd:\n- |\n  \techo tab >>/out/order\n"

// perOnce is user data that adds a script to cloud-init's per-once directory. By then, cloud-init
// has already run the scripts in that directory, during the first boot.
const perOnce = `#cloud-config
bootcmd: [echo boot >>/out/order]
write_files:
- {path: /var/lib/cloud/scripts/per-once/new, permissions: '0755', content: "#!/bin/sh\necho new >>/out/order"}
runcmd: [echo run >>/out/order]
`

// plainFiles is user data that writes files. The agent writes these files itself, even if the image
// has cloud-init.
const plainFiles = `#cloud-config
bootcmd: ['echo boot >>/out/order; test -e /out/old || install -o nobody /dev/null /out/old']
write_files:
- {path: /out/old, content: a, append: true}
- {path: /out/new/file, content: Yg==, encoding: b64, permissions: '0750', owner: 'root:root'}
- {path: /out/order, content: "late\n", append: true, defer: true}
runcmd: [echo run >>/out/order]
`

// The agent and cloud-init must produce the same results from the same user data. The test compares
// the results after the first start, and again after a restart.
func TestUserDataMatchesCloudInit(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		userData, want string
		// lines is the number of lines in /out/order after the second start.
		lines string
		agent bool
	}{
		"everyday":  {everyday, "once\nboot\n1 0022 /out\n", "4", true},
		"multipart": {multipart, "first\none\ntwo\nlast /\n", "4", true},
		"odd":       {odd, "boot\n{} ['a', {'b': 1}]\n", "3", false},
		"dialect":   {dialect, "boot\ntab\n", "3", false},
		"per-once":  {perOnce, "boot\nnew\nrun\n", "4", false},
		"files":     {plainFiles, "boot\nlate\nrun\n", "4", false},
		"opaque":    {opaque, "boot\nscript\ndebian\n", "4", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			files := userDataFiles(t, c.userData, nil)
			settled := `; lines() { [ $(wc -l </out/order) = ` + c.lines + ` ]; }; await lines`
			want := inRoot(t, files, withCloudInit, state, "boot", state)
			if !strings.Contains(want[1], c.want) {
				t.Errorf("cloud-init's result lacks %q:\n%s", c.want, want[1])
			}
			ways := map[string][]string{"agent with cloud-init": {withBoth, state, "restart_agent --system" + settled, state}}
			if c.agent {
				ways["agent"] = []string{withAgent, state, "boot() { :; }; restart_agent" + settled, state}
			}
			for way, steps := range ways {
				got := inRoot(t, files, append(steps, "cat /test/status; infra-guest log")...)
				if diff := cmp.Diff(want, got[:len(want)]); diff != "" {
					t.Errorf("%s (-cloud-init +agent):\n%s\n%s", way, diff, got[len(want)])
				}
			}
		})
	}
}

// In this test, cloud-init runs part of the user data. The agent must still report the exit code
// and the log, and must redact Secrets.
func TestResultsWithCloudInit(t *testing.T) {
	t.Parallel()
	const secret = "correct horse"
	for name, c := range map[string]struct {
		userData, apply string
		want            []string
	}{
		"command": {
			userData: "#cloud-config\ntimezone: UTC\nswapp: {}\nruncmd: [cat /run/secrets/infra/token, exit 7]\n",
			want:     []string{`"exitCode":7,"message":"runcmd[1], line 4, failed with exit code 7","unsupported":["swapp"]`, "Cloud-init v.", "\n***"},
		},
		"module": {
			userData: "#cloud-config\npackages: [./missing.deb]\nwrite_files: [{path: /x, owner: missing}]\nruncmd: [echo continued]\n",
			want:     []string{`"phase":"Failed","exitCode":1,"message":"cloud-init's module write`, "\ncontinued\n"},
		},
		"invalid": {
			userData: "#cloud-config\nruncmd: [",
			want:     []string{`"phase":"Failed","message":"invalid user data: #cloud-config: yaml: line`},
		},
		"invalid part": {
			userData: "Content-Type: multipart/mixed; boundary=x\n\n--x\n\n#cloud-config\nruncmd: [\n--x\n\n#!/bin/sh\necho continued\n--x--\n",
			want:     []string{`"exitCode":1,"message":"invalid user data: part-001: #cloud-config: yaml: line`, "\ncontinued\n"},
		},
		"template": {
			userData: "## template: jinja\n#!/bin/sh\necho {{ v1.distro }}; cat /run/secrets/infra/token; exit 5\n",
			want:     []string{`"exitCode":5`, "\ndebian\n***"},
		},
		// In this case, the agent is restarted while cloud-init is waiting for the content of the
		// second file.
		"interrupted": {
			userData: "#cloud-config\nwrite_files: [{path: /out/a, content: a, append: true}, {path: /out/b, defer: true, source: {uri: /out/pipe}}]\n" +
				"runcmd: [cat /out/a /out/b]\n",
			apply: cloudInit + `boot; mkfifo /out/pipe; { echo >/test/reading; sleep 1000; } >/out/pipe &
				start_agent --system; infra-guest configure </test/configuration >/dev/null
				await test -s /test/reading; rm /out/pipe; echo b >/out/pipe; restart_agent --system; infra-guest status --wait >/test/status`,
			want: []string{`"phase":"Done","exitCode":0`, "\nab\n"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if c.apply == "" {
				c.apply = withBoth
			}
			got := inRoot(t, userDataFiles(t, c.userData, map[string][]byte{"token": []byte(secret)}), c.apply+"\ncat /test/status; infra-guest log")[0]
			for _, want := range c.want {
				if !strings.Contains(got, want) || strings.Contains(got, secret) {
					t.Errorf("the result lacks %q or contains the Secret:\n%s", want, got)
				}
			}
		})
	}
}

// `cloud-init status` reports the progress of all the user data, including the commands that the
// agent runs.
func TestCloudInitStatusWaitsForTheUserData(t *testing.T) {
	t.Parallel()
	const (
		userData = "#cloud-config\ntimezone: UTC\nruncmd: [touch /out/started, cat /out/pipe, exit 3]\n"
		next     = `echo '{"instanceId": "%s", "userData": "#!/bin/sh\n%s"}' | infra-guest configure >/dev/null; infra-guest status --wait >/dev/null; `
	)
	got := inRoot(t, userDataFiles(t, userData, nil), cloudInit+`boot; mkfifo /out/pipe; start_agent --system
		infra-guest configure </test/configuration >/dev/null
		{ cloud-init status --wait | tr -d .; ls /out/started; } >/test/waited & waiter=$!
		await test -e /out/started; runuser -u nobody cloud-init status 2>/dev/null; cat /test/waited /run/cloud-init/cloud-id`,
		`echo >/out/pipe; wait $waiter; cat /test/waited`,
		fmt.Sprintf(next, "two", "cloud-init status --wait")+fmt.Sprintf(next, "three", "true")+"cloud-init status; ls -d /run/cloud-init*")
	if diff := cmp.Diff([]string{"status: running\nnocloud\n", "status: error\n/out/started\n", "status: done\n/run/cloud-init\n"}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
