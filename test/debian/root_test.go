//go:build e2e

package debian

import (
	"context"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/testutil/testkubectl"
)

// bin returns the path of a file that the Makefile builds.
func bin(t *testing.T, name string) string {
	t.Helper()
	root, err := testkubectl.ModuleRoot()
	if err != nil {
		t.Fatal(err)
	}
	path, err := filepath.EvalSymlinks(filepath.Join(root, "bin", name))
	if err != nil {
		t.Fatalf("%v: run make e2e-debian", err)
	}
	return path
}

// enter is a script with two arguments: a root file system ($1) and a directory ($2). It mounts a
// writable copy of the file system below the directory, and runs $2/files/main in the copy.
const enter = `
mkdir "$2/memory"
mount -t tmpfs none "$2/memory"
cd "$2/memory"
mkdir upper work root
mount -t overlay -o "lowerdir=$1,upperdir=upper,workdir=work" none root
cd root
mount -t proc none proc
mount -t sysfs -o ro none sys
mount -t tmpfs -o mode=755 none run
mount -t tmpfs -o mode=755 none dev
for name in null zero random urandom tty; do
  touch dev/$name
  mount --bind /dev/$name dev/$name
done
mkdir dev/pts
mount -t devpts -o newinstance,ptmxmode=0666,mode=0620,gid=5 none dev/pts
ln -s pts/ptmx dev/ptmx
ln -s /proc/self/fd dev/fd
ln -s fd/1 dev/stdout
cp "$3" usr/local/sbin/infra-guest
cp -r "$2/files" test
chmod -R a+rX test
exec chroot . /bin/bash /test/main
`

// prelude creates the key /test/key and the SSH alias "guest", and defines the functions that start servers.
const prelude = `
ip link set lo up
hostname guest
echo guest >/etc/hostname
echo 127.0.0.1 localhost guest >/etc/hosts
cd /root
ssh-keygen -q -t ed25519 -N '' -C test -f /test/key
cat >/etc/ssh/ssh_config <<END
Host guest
HostName 127.0.0.1
Port 4022
IdentityFile /test/key
StrictHostKeyChecking no
UserKnownHostsFile /dev/null
LogLevel ERROR
END
await() { for _ in $(seq 600); do "$@" >/dev/null 2>&1 && return; sleep 0.1; done; echo "timed out: $*"; return 1; }
listening() { ss -Hltn "sport = $1" | grep -q .; }
start_agent() {
  infra-guest serve --seed /test/seed --listen 127.0.0.1:4022 "$@" 2>>/test/agent.log 9</dev/null & # no session may inherit the descriptor
  agent=$!
  await listening 4022
}
export -f await listening
`

// marker separates the outputs of the steps.
const marker = "\n=====\n"

// inRoot runs bash scripts one after another in a throwaway Debian system, and returns the output
// of each. The given files are placed in /test. The system's only network interface is loopback,
// and the system has no privileges on the host.
func inRoot(t *testing.T, files map[string]string, steps ...string) []string {
	t.Helper()
	dir := t.TempDir()
	writeFiles(t, filepath.Join(dir, "files"), files)
	writeFiles(t, dir, map[string]string{"files/main": prelude + strings.Join(steps, "\nprintf '"+marker+"'\n") + "\nexit 0\n"})

	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-ec", enter, "sh", bin(t, "machine/_root"), dir, bin(t, "infra-guest"))
	cmd.Env = []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root"}
	ids := []syscall.SysProcIDMap{{Size: 1 << 16}}
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWNET | syscall.CLONE_NEWUTS | syscall.CLONE_NEWIPC,
		UidMappings: ids, GidMappings: ids, GidMappingsEnableSetgroups: true, Setsid: true,
	}
	out, err := cmd.CombinedOutput()
	outputs := strings.Split(string(out), marker)
	if err != nil || len(outputs) != len(steps) {
		t.Fatalf("%v:\n%s", err, out)
	}
	return outputs
}
