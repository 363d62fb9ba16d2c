//go:build e2e

package debian

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const accounts = `
useradd -m -s /bin/bash -G adm app
useradd -m -s /bin/false locked
useradd -m -s /bin/bash forced
for user in root app locked forced; do
  home=$(getent passwd $user | cut -d: -f6)
  install -d -o $user -m 700 $home/.ssh
  install -o $user -m 600 /test/key.pub $home/.ssh/authorized_keys
done
sed -i 's/^/restrict,command="echo forced $SSH_ORIGINAL_COMMAND $BASH_ENV" /' ~forced/.ssh/authorized_keys
printf '%s\n' '# comment' 'PLAIN=a b' 'export QUOTED="c d"' "SINGLE='e'" 'CUT=f#g' '  INDENTED=$HOME' >/etc/environment
echo LANG=C.UTF-8 >/etc/default/locale
sed -i /pam_umask/d /etc/pam.d/* # Debian's own policy, which OpenSSH does not share
echo 'Welcome to the guest' >/etc/motd
ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key
`

// echoServer is a script that listens on the Unix socket $1. It answers each connection with the
// peer's user ID.
const echoServer = `
import os, socket, struct, sys
s = socket.socket(socket.AF_UNIX); s.bind(sys.argv[1] + ".new"); s.listen()
os.chmod(sys.argv[1] + ".new", int(sys.argv[2], 8)); os.rename(sys.argv[1] + ".new", sys.argv[1])
while True:
    c, _ = s.accept()
    c.sendall(b"uid %d\n" % struct.unpack("3i", c.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))[1]); c.close()
`

// sessions lists the client commands to run against both OpenSSH and the agent. The text in the
// "want" field must appear in OpenSSH's output, which proves that the command itself works.
var sessions = []struct{ name, script, want string }{
	{"streams", `echo in | ssh app@guest 'cat; echo error >&2; exit 7' 2>/tmp/errors; echo $?; cat /tmp/errors`, "in\n7\nerror"},
	{"identity", `ssh app@guest 'id; pwd; umask; echo $0; ls /proc/self/fd; grep -E "^Sig(Blk|Ign)" /proc/self/status'`, "4(adm)"},
	{"environment", `LC_TIME=C ssh -o SendEnv=LC_TIME app@guest env | grep -vE '^(PATH|MOTD_SHOWN|XDG_.*)=' | sed -E 's/ [0-9]{5} / PORT /' | sort`, "QUOTED=c d"},
	{"login shell", `echo 'echo $0; exit 3' | ssh -T app@guest | tail -1; echo ${PIPESTATUS[1]}`, "-bash\n3"},
	{"message of the day", `echo exit | ssh -tt app@guest | grep -c Welcome; ssh -tt app@guest true | grep -c Welcome`, "1\n0"},
	{"terminal", `TERM=xterm ssh -tt app@guest 'echo $TERM; [ $SSH_TTY = $(tty) ] && stat -c %U $SSH_TTY; echo error >&2' 2>/dev/null`, "app\r\nerror"},
	{"killed by a signal", `ssh guest 'kill -TERM $$'; echo $?`, "255"},
	{"background job in a terminal", `printf 'sleep 300 &\nsleep 0.2; exit 4\n' | ssh -tt guest >/dev/null; echo $?`, "4"},
	{"background job without a terminal", `ssh guest '(sleep 0.2; echo late) & echo early'; ssh guest 'sleep 300 >/dev/null 2>&1 &'; echo $?`, "early\nlate\n0"},
	{"nohup", `ssh -tt guest 'nohup sleep 301 >/dev/null 2>&1 & until pgrep -fx "sleep 301" >/dev/null; do :; done'; pgrep -cfx 'sleep 301'`, "1"},
	{"killed client with a terminal", `ssh -tt guest 'trap "touch /tmp/hangup; exit" HUP; touch /tmp/ready; sleep 300 & wait' &
		await test -e /tmp/ready; disown; kill -KILL $!; await test -e /tmp/hangup; echo $?`, "0"},
	{"killed client without a terminal", `sleep 300 2>&- | ssh guest 'touch /tmp/reading; cat; touch /tmp/eof' &
		await test -e /tmp/reading; disown; kill -KILL $!; await test -e /tmp/eof; echo $?`, "0"},
	{"closed output", `ssh guest yes | head -1; echo ${PIPESTATUS[0]}`, "y\n"},
	{"unread input", `yes | ssh guest head -1; echo ${PIPESTATUS[1]}`, "y\n0"},
	{"large transfer", `head -c 8M /dev/zero | ssh guest cat | wc -c`, "8388608"},
	{"multiplexing", `ssh -fNM -S /tmp/master guest; for i in 1 2 3; do ssh -S /tmp/master guest "exit $i"; echo $?; done; ssh -S /tmp/master -O exit guest 2>&-`, "1\n2\n3"},
	{"no shell", `ssh locked@guest true; echo $?; sftp -b /dev/null locked@guest 2>/dev/null; echo $?`, "1\n255"},
	{"forced command", `ssh -o SetEnv=BASH_ENV=/x forced@guest id; ssh -s forced@guest sftp | cut -c-6; ssh -W localhost:4022 forced@guest 2>&-; echo $?`, "forced id\nforced\n255"},
	{"agent forwarding", `eval $(ssh-agent) >/dev/null; ssh-add -q /test/key
		ssh -A app@guest 'ssh-add -l | cut -d" " -f3; stat -c "%U %a" $(dirname $SSH_AUTH_SOCK); echo $SSH_AUTH_SOCK >socket'
		await test ! -e $(cat ~app/socket); ssh app@guest 'echo ${SSH_AUTH_SOCK-none}'`, "test\napp 700\nnone"},
	{"local socket", `python3 /test/echo.py /run/public 666 & python3 /test/echo.py /run/private 600 & await test -S /run/public -a -S /run/private
		ssh -fN -L 5001:/run/public -L 5002:/run/private app@guest 2>/dev/null; cat </dev/tcp/127.0.0.1/5001; cat </dev/tcp/127.0.0.1/5002 2>/dev/null | wc -c`, "uid 1000\n0"},
	{"remote socket", `ssh -o ExitOnForwardFailure=yes -R /home/app/remote:/run/public app@guest 'stat -c "%U %a" remote; nc -dU remote'
		ssh -o ExitOnForwardFailure=yes -R /root/remote:/run/public app@guest true 2>&-; echo $?`, "app 600\nuid 0\n255"},
	{"remote port", `ssh -o ExitOnForwardFailure=yes -R 5003:/run/public app@guest 'cat </dev/tcp/127.0.0.1/5003'
		ssh -o ExitOnForwardFailure=yes -R 80:/run/public app@guest true 2>&-; echo $?`, "uid 0\n255"},
	{"sftp", `cd $(mktemp -d); echo content >file; chmod 750 file; touch -d 2020-01-01 file; echo more >other
		printf '%s\n' 'mkdir dir' 'put -p file dir/file' 'put other' 'ln -s dir/file soft' 'ln dir/file hard' 'rename other dir/other' \
			'chmod 600 dir/other' '-rmdir dir' '-get missing' '-put file /root/file' 'get soft back' 'cd dir' pwd 'ls -1' | sftp -q -b - app@guest 2>&1
		cat back; cd ~app; stat -c '%N %a %U %h' dir dir/* soft; stat -c %Y hard`, "'soft' -> 'dir/file'"},
	{"sftp removes only what is named", `ssh app@guest 'mkdir -p keep/empty keep/deep/er; cd keep; touch file deep/file; ln -s deep/er link'
		printf '%s\n' 'cd keep' '-rmdir file' '-rmdir link' '-rm empty' '-rmdir deep' '-mkdir empty' 'cd link' pwd 'rm ../file' 'cd missing/a' | sftp -q -b - app@guest 2>&1
		cd ~app/keep; find . | sort`, "./deep/er\n./empty\n./file\n./link"},
	{"resumed upload", `cd $(mktemp -d); echo one >file; scp file app@guest:resumed; echo two >>file
		echo 'reput file resumed' | sftp -q -b - app@guest >/dev/null; cat ~app/resumed`, "one\ntwo"},
	{"scp", `cd $(mktemp -d); mkdir -p 'a b/c'; echo x >'a b/c/d'; chmod 700 'a b/c'; scp -r 'a b' app@guest:'~/new'; scp -rO 'a b' app@guest:old
		scp app@guest:'new/c/*' .; cat d; cd ~app; stat -c '%n %a' new/c new/c/d old/c`, "x\nnew/c 700"},
}

// An SSH session to the agent must behave like a session to OpenSSH. The test checks two modes: the
// agent serves the session itself, or passes it to the image's sshd.
func TestSessionsMatchOpenSSH(t *testing.T) {
	t.Parallel()
	run := func(t *testing.T, server string) []string {
		files, steps := map[string]string{"echo.py": echoServer}, []string{accounts + server}
		for i, s := range sessions {
			files[fmt.Sprint(i)] = s.script
			steps = append(steps, fmt.Sprintf("timeout 90 bash /test/%d </dev/null >/tmp/output.%[1]d 2>&1; echo status $?; cat /tmp/output.%[1]d", i))
		}
		return inRoot(t, files, steps...)[1:]
	}
	want := run(t, "mkdir /run/sshd; /usr/sbin/sshd -p 4022; await listening 4022")
	for i, s := range sessions {
		if !strings.Contains(want[i], s.want) || strings.HasPrefix(want[i], "status 124") {
			t.Errorf("%s: OpenSSH's output lacks %q:\n%s", s.name, s.want, want[i])
		}
	}
	for name, server := range map[string]string{
		"agent":           "rm -r /usr/lib/openssh/sftp-server; start_agent",
		"agent with sshd": "start_agent --system",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for i, got := range run(t, server) {
				if diff := cmp.Diff(want[i], got); diff != "" {
					t.Errorf("%s (-OpenSSH +agent):\n%s", sessions[i].name, diff)
				}
			}
		})
	}
}
