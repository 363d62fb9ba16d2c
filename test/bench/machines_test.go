package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	oneprocess "socialweb.computer/infra-apiserver/internal/installation"
	"socialweb.computer/infra-apiserver/internal/provider/machinehost"
	"socialweb.computer/infra-apiserver/internal/provider/qemu"
	"socialweb.computer/infra-apiserver/internal/provider/qemu/vm"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

const (
	// bootTimeout is enough for an emulated boot of Debian.
	bootTimeout = 15 * time.Minute
	// sinkPort is the machine's port that receives the transfers.
	sinkPort = 8080
)

var (
	machineRows []measure.Row
	// accelerator is the QEMU accelerator that both the provider and the baseline use.
	accelerator string
)

// BenchmarkMachines compares the qemu provider with bare QEMU.
func BenchmarkMachines(b *testing.B) {
	build(b)
	support, err := vm.Probe(b.Context(), vm.Config{})
	require.NoError(b, err)
	accelerator = support.Accelerator
	for _, c := range []struct {
		name    string
		measure func(*testing.B) []measure.Row
	}{{"WarmPool", warmPoolRows}, {"Network", func(b *testing.B) []measure.Row { b.Helper(); return []measure.Row{networkRow(b)} }}} {
		b.Run(c.name, func(b *testing.B) {
			for _, row := range c.measure(b) {
				row.Log(b)
				machineRows = append(machineRows, row)
			}
		})
	}
}

// poolSamples is the number of machines in the warm pool. Each machine boots once, and provides one
// sample for every row of the report.
const poolSamples = 3

// The benchmark applies cloudConfigs in the listed order. The first entry only writes a plain file
// and runs a command, so the guest agent applies it without cloud-init. The second entry creates a
// user, which requires cloud-init.
var cloudConfigs = []struct{ what, userData string }{
	{"one `write_files` entry and `runcmd`", "#cloud-config\nwrite_files: [{path: /etc/app.conf, content: hello}]\nruncmd: [grep hello /etc/app.conf]\n"},
	{"one user, which cloud-init creates", "#cloud-config\nusers: [{name: app}]\nruncmd: [id app]\n"},
}

// warmPoolRows compares the time to get a machine from a warm pool with one cold boot of Debian.
func warmPoolRows(b *testing.B) []measure.Row {
	b.Helper()
	path := machineImage(b, "cloud.qcow2")
	cold := bootDebian(b, path)
	two := startWarmPool(b, path)

	var reachable, shell measure.Times
	configured := make([]measure.Times, len(cloudConfigs))
	for i := range poolSamples {
		begin := time.Now()
		login, err := two.requester.requestLogin(b.Context(), fmt.Sprint("warm-", i))
		require.NoError(b, err)
		reachable = append(reachable, time.Since(begin))
		require.NoError(b, runAsRoot(login.Endpoint, login.Signer, "true", testwait.Timeout))
		shell = append(shell, time.Since(begin))
		require.NoError(b, two.requester.held(b.Context(), fmt.Sprint("warm-", i), 1))
		for j, c := range cloudConfigs {
			configured[j] = append(configured[j], shell[i]+applyUserData(b, login, c.what, c.userData))
		}
	}
	_, err := two.hosting.ComputeOffers().Patch(b.Context(), "bench", types.MergePatchType, []byte(`{"spec":{"warmPool":null}}`), metav1.PatchOptions{})
	require.NoError(b, err)

	protocol := newFloor(b, two)
	defer protocol.unsubscribe()
	floor := measure.Turns(b, 0, singleGuests, whenIdle(measure.Timed(protocol.replay)))[0]

	row := func(what string, times measure.Times, goal, where string) measure.Row {
		return measure.Row{
			What: what, Ours: measure.Round(times.Median()).String(), Theirs: "a cold boot under bare QEMU: " + measure.Round(cold).String(),
			Ratio: times.Median().Seconds() / cold.Seconds(), Goal: goal, Where: fmt.Sprintf("%s; the samples range from %s to %s", where, measure.Round(times.At(0)), measure.Round(times.At(1))),
		}
	}
	rows := []measure.Row{row("Request to shell for a Debian machine from a warm pool, between two installations", shell,
		measure.NearFloor(cold, floor.Median(), shell.Median()-reachable.Median()), // Under emulation, OpenSSH takes seconds for a login.
		fmt.Sprintf("%s for the market and the hand-over, and the rest for the login to OpenSSH", measure.Round(reachable.Median())))}
	for j, c := range cloudConfigs {
		rows = append(rows, row("The same, plus the time to apply a cloud-config with "+c.what, configured[j], "—", "The cloud-config is sent after the login"))
	}
	return rows
}

// startWarmPool sets up an offer with a warm pool, and waits until the pool is full. The offer
// deliberately has no spare capacity, so the pool is never refilled. Booting a replacement machine
// would slow down the next sample.
func startWarmPool(b *testing.B, path string) *twoInstallations {
	b.Helper()
	dir := b.TempDir()
	image, err := oneprocess.PinImage(path)
	require.NoError(b, err)
	startMachines(b, dir) // Its cleanup stops the machines that the controller leaves behind.
	two := startTwoInstallations(b, &hosting.ComputeOfferSpec{
		Provider: qemu.Name, Images: []hosting.OfferedImage{image}, WarmPool: []hosting.WarmGuests{{Guests: poolSamples}},
		Capacity: &hosting.OfferedCapacity{Guests: new(int32(poolSamples))},
	}, func(string) []string { return []string{"--qemu-guests-dir", dir} })
	testwait.Within(b, poolSamples*bootTimeout, "the warm pool", func() error {
		time.Sleep(idlePeriod) // Frequent polling would slow down the boot.
		o, err := two.hosting.ComputeOffers().Get(b.Context(), "bench", metav1.GetOptions{})
		if err == nil && !meta.IsStatusConditionTrue(o.Status.Conditions, hosting.ConditionWarmPoolReady) {
			err = fmt.Errorf("conditions = %+v, want WarmPoolReady", o.Status.Conditions)
		}
		return err
	})
	return two
}

// applyUserData sends user data as the requester does, and returns how long it takes to finish.
func applyUserData(b *testing.B, login client.Config, id, userData string) time.Duration {
	b.Helper()
	begin := time.Now()
	g, err := client.Dial(b.Context(), login)
	require.NoError(b, err)
	defer g.Close() //nolint:errcheck // the status has the result
	_, err = g.Configure(b.Context(), guest.Configuration{InstanceID: id, UserData: userData})
	require.NoError(b, err)
	status, err := g.Wait(b.Context())
	require.NoError(b, err)
	require.Equal(b, guest.Done, status.Phase, status.Message)
	return time.Since(begin)
}

// bootDebian returns how long bare QEMU takes from its start to the first login. The machine has the default
// size of a guest.
func bootDebian(b *testing.B, image string) time.Duration {
	b.Helper()
	key, err := newKey()
	require.NoError(b, err)
	seed, disk, port := b.TempDir(), filepath.Join(b.TempDir(), "disk.qcow2"), reservePort(b)
	userData := fmt.Sprintf("#cloud-config\ndisable_root: false\nssh_authorized_keys: [%q]\n", authorizedKey(key))
	require.NoError(b, errors.Join(
		os.WriteFile(filepath.Join(seed, "meta-data"), []byte("instance-id: bare\n"), 0o600),
		os.WriteFile(filepath.Join(seed, "user-data"), []byte(userData), 0o600),
		exec.Command("qemu-img", "create", "-q", "-f", "qcow2", "-F", "qcow2", "-b", image, disk, "10G").Run(),
	))
	begin := time.Now()
	_, stop := startBareQEMU(b, fmt.Sprintf("hostfwd=tcp:127.0.0.1:%d-:22", port), "-device", "VGA",
		"-drive", "if=virtio,format=qcow2,file="+disk, "-drive", "if=virtio,driver=vvfat,readonly=on,label=cidata,dir="+seed)
	defer stop()
	awaitLogin(b, fmt.Sprint("127.0.0.1:", port), key, "true", bootTimeout)
	return time.Since(begin)
}

// networkRow sends the same data to two machines with the same kernel and programs.
func networkRow(b *testing.B) measure.Row {
	b.Helper()
	key, err := newKey()
	require.NoError(b, err)
	dir := b.TempDir()
	g := startSmallMachine(b, startMachines(b, dir), key)
	guestDir := filepath.Join(dir, "deployments", "default", "sink", "guests", g.Name)
	address := func(e hosting.GuestEndpoint) string { return net.JoinHostPort(e.Address, strconv.Itoa(int(e.Port))) }

	disk, sshPort, port := filepath.Join(b.TempDir(), "disk.raw"), reservePort(b), reservePort(b)
	require.NoError(b, exec.Command("mke2fs", "-q", "-F", "-t", "ext4", disk, "128M").Run())
	n := &guest.Network
	bare, _ := startBareQEMU(b,
		fmt.Sprintf("net=%s,host=%s,hostfwd=tcp:127.0.0.1:%d-%s:%d,hostfwd=tcp:127.0.0.1:%d-%[4]s:%[7]d", n.Prefix, n.Gateway, sshPort, n.Address, guest.MachinePort, port, sinkPort),
		"-kernel", filepath.Join(guestDir, "vmlinuz"), "-initrd", filepath.Join(guestDir, "initrd"), "-append", "console=ttyS0 panic=-1 quiet",
		"-drive", "if=virtio,format=raw,file="+disk,
		"-chardev", "file,id=line,path=/dev/null", "-device", "virtio-serial-pci", "-device", "virtserialport,chardev=line,name="+guest.MachineLine)

	// The sink replies with the number of bytes that it has received.
	sink := fmt.Sprintf(`echo 'busybox dd of=/dev/null bs=256k status=noxfer 2>/dev/null; busybox awk "/^rchar/ {print \$2}" /proc/$$/io' > /sink
		busybox setsid nc -ll -p %d -e sh /sink < /dev/null > /dev/null 2>&1 &
		until busybox netstat -ltn | busybox grep -q :%[1]d; do sleep 1; done`, sinkPort)
	awaitLogin(b, address(g.Endpoints[0]), key, sink, testwait.Timeout)
	awaitLogin(b, fmt.Sprint("127.0.0.1:", sshPort), key, sink, testwait.Timeout)

	supervisor, emulator := machineProcesses(b, guestDir)
	before := cpuOf(b, supervisor)
	const warm, samples = 2, 11
	times := measure.Turns(b, warm, samples, stream(b, address(g.Endpoints[1]), supervisor, emulator), stream(b, fmt.Sprint("127.0.0.1:", port), bare))
	describe := func(t measure.Times) string {
		return fmt.Sprintf("%.0f MiB per CPU second", float64(streamMiB())/t.Median().Seconds())
	}
	return measure.Row{
		What: "CPU time of QEMU and `infra-vm` for TCP into a machine", Ours: describe(times[0]), Theirs: "`-netdev user`: " + describe(times[1]),
		Ratio: times[0].Median().Seconds() / times[1].Median().Seconds(), Goal: "≤ 1",
		Where: fmt.Sprintf("`infra-vm` uses %s of the %s for %d MiB", measure.Round((cpuOf(b, supervisor)-before)/(warm+samples)), measure.Round(times[0].Mean()), streamMiB()),
	}
}

// streamMiB returns the size of one transfer. A transfer must be large enough to last many ticks of
// the CPU clock.
func streamMiB() int {
	if accelerator == vm.Emulation {
		return 32
	}
	return 512
}

// stream returns a function that sends data to the sink at the given address. That function returns
// the CPU time that the given processes used during the transfer.
func stream(b *testing.B, address string, pids ...int) measure.Side {
	b.Helper()
	cpu := func() (sum time.Duration) {
		for _, pid := range pids {
			sum += cpuOf(b, pid)
		}
		return sum
	}
	data := make([]byte, streamMiB()<<20)
	return func(context.Context, int) (time.Duration, error) {
		before := cpu()
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return 0, err
		}
		defer conn.Close() //nolint:errcheck // the sink has replied
		_, err = conn.Write(data)
		err = errors.Join(err, conn.(*net.TCPConn).CloseWrite())
		reply, readErr := io.ReadAll(conn)
		if received, _ := strconv.Atoi(strings.TrimSpace(string(reply))); received < len(data) {
			err = errors.Join(err, readErr, fmt.Errorf("the sink at %s replied %q, want at least %d bytes", address, reply, len(data)))
		}
		return cpu() - before, err
	}
}

func machineImage(b *testing.B, name string) string {
	b.Helper()
	path, err := filepath.Abs(filepath.Join("..", "..", "bin", "machine", name))
	require.NoError(b, err)
	_, err = os.Stat(path)
	require.NoError(b, err, "run make bin/machine/initrd bin/machine/cloud.qcow2")
	return path
}

// startMachines returns a qemu provider that stops all machines in dir when the benchmark ends.
func startMachines(b *testing.B, dir string) *supervisor.Provider {
	b.Helper()
	p, err := qemu.New(machinehost.Config{
		Config: supervisor.Config{Dir: dir, Agent: program("infra-guest"), StopGuestsOnExit: true}, Program: program("infra-vm"), Limits: machinehost.DefaultLimits(),
	})
	require.NoError(b, err)
	b.Cleanup(func() { require.NoError(b, p.Close()) })
	return p
}

// startSmallMachine starts a guest that declares sinkPort, and waits until it runs.
func startSmallMachine(b *testing.B, p *supervisor.Provider, key ssh.Signer) (g provider.Guest) {
	b.Helper()
	d := &provider.Deployment{Ref: provider.Ref{Workspace: "default", Name: "sink", Identity: "sink"}, Spec: &hosting.ManagedDeploymentSpec{
		SSHAuthorizedKeys: []string{authorizedKey(key)},
		Workloads:         []hosting.Workload{{Name: "main", Image: "file://" + machineImage(b, ""), Ports: []hosting.WorkloadPort{{Name: "sink", Port: sinkPort}}}},
	}}
	require.NoError(b, p.Apply(b.Context(), d, provider.NewPlan(d), 1))
	testwait.Until(b, "the machine", func() error {
		o, err := p.Observe(b.Context(), d.Ref)
		require.NoError(b, err)
		if g = o.Guests[0]; g.Phase != hosting.GuestRunning {
			return fmt.Errorf("guest = %+v, want phase Running", g)
		}
		return nil
	})
	return g
}

// machineProcesses returns the process IDs of infra-vm and QEMU for a guest's directory.
func machineProcesses(b *testing.B, dir string) (supervisor, emulator int) {
	b.Helper()
	var record struct{ Process struct{ PID int } }
	data, err := os.ReadFile(dir + ".json")
	require.NoError(b, errors.Join(err, json.Unmarshal(data, &record)))
	paths, err := filepath.Glob("/proc/[0-9]*/status")
	require.NoError(b, err)
	for _, path := range paths {
		if status, err := os.ReadFile(path); err == nil && strings.Contains(string(status), fmt.Sprintf("\nPPid:\t%d\n", record.Process.PID)) {
			emulator, err = strconv.Atoi(filepath.Base(filepath.Dir(path)))
			require.NoError(b, err)
		}
	}
	require.NotZero(b, emulator, "infra-vm has no child process")
	return record.Process.PID, emulator
}

// startBareQEMU starts a machine with QEMU's user network, which has no access to the outside.
func startBareQEMU(b *testing.B, network string, args ...string) (pid int, stop func()) {
	b.Helper()
	cmd := exec.Command("qemu-system-x86_64", append([]string{
		"-nodefaults", "-no-user-config", "-display", "none", "-serial", "null", "-machine", "q35", "-accel", accelerator, "-m", "1024",
		"-cpu", vm.CPUModel(accelerator),
		"-netdev", "user,id=network,restrict=on," + network, "-device", "virtio-net-pci,netdev=network,romfile=", "-device", "virtio-rng-pci",
	}, args...)...)
	cmd.Stderr = os.Stderr
	require.NoError(b, cmd.Start())
	stop = func() { _, _ = cmd.Process.Kill(), cmd.Wait() } // Both fail if it has stopped already.
	b.Cleanup(stop)
	return cmd.Process.Pid, stop
}

func authorizedKey(key ssh.Signer) string {
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key.PublicKey())))
}

// awaitLogin tries once a second to run a command, until it succeeds.
func awaitLogin(b *testing.B, address string, key ssh.Signer, command string, timeout time.Duration) {
	b.Helper()
	testwait.Within(b, timeout, "a login at "+address, func() error {
		err := runAsRoot(address, key, command, 3*time.Second)
		if err != nil {
			time.Sleep(time.Second)
		}
		return err
	})
}

// runAsRoot runs a command as root. It logs in like an ordinary SSH client, so the image's own
// OpenSSH serves the session.
func runAsRoot(address string, key ssh.Signer, command string, greetingTimeout time.Duration) error {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close() //nolint:errcheck // the command has its own result
	// QEMU accepts a connection even if nothing listens inside the machine. Give up early if no SSH
	// greeting arrives.
	noGreeting := time.AfterFunc(greetingTimeout, func() { _ = conn.Close() })
	defer noGreeting.Stop()
	c, channels, requests, err := ssh.NewClientConn(&greetedConn{conn, noGreeting}, address, &ssh.ClientConfig{
		User: "root", Auth: []ssh.AuthMethod{ssh.PublicKeys(key)}, HostKeyCallback: ssh.InsecureIgnoreHostKey(),
	})
	if err != nil {
		return err
	}
	session, err := ssh.NewClient(c, channels, requests).NewSession()
	if err != nil {
		return err
	}
	return session.Run(command)
}

// greetedConn stops a timer when it receives data.
type greetedConn struct {
	net.Conn
	timer *time.Timer
}

func (c *greetedConn) Read(p []byte) (int, error) {
	defer c.timer.Stop()
	return c.Conn.Read(p)
}

func machinesSection() *measure.Section {
	how := "use KVM"
	if accelerator == vm.Emulation {
		how = "are emulated, because KVM is unavailable"
	}
	return &measure.Section{
		Title: measure.Machines, Rows: machineRows,
		Intro: fmt.Sprintf("Measured on %s:\nthe `qemu` provider against bare QEMU. All machines %s. The rows for the warm pool compare the median\n"+
			"of three machines with one cold boot without such a cloud-config. A shell is a command through the image's OpenSSH. Each cloud-config is\n"+
			"sent to the same machine afterwards, and its time is added. The rows use two installations, as BenchmarkMarket does.", machine, how),
	}
}
