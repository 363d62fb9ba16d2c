package testetcd

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"socialweb.computer/infra-apiserver/internal/storage/pgetcd"
	"socialweb.computer/infra-apiserver/internal/testutil/testpostgres"
)

// processVariable is the environment variable that makes the test binary run as etcd. Its value is
// the data directory.
const processVariable = "TESTETCD_PROCESS"

// RunProcess must be the first call in TestMain. If StartProcess started this process, RunProcess
// runs etcd and never returns. Otherwise it does nothing.
func RunProcess() {
	dir := os.Getenv(processVariable)
	if dir == "" {
		return
	}
	etcd, err := run(dir, true)
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	fmt.Println(endpointOf(etcd))
	select {}
}

// Process is a store in a separate process, which a test can kill.
type Process struct {
	Client   *clientv3.Client
	Endpoint string
	cmd      *exec.Cmd
	database *testpostgres.Server
	stop     func()
}

// databases maps the directories passed to StartProcess to their PostgreSQL servers.
var databases sync.Map

// StartProcess starts a store with the data in dir. The store is killed when the test ends.
func StartProcess(t testing.TB, dir string) *Process {
	t.Helper()
	if OnPostgres() {
		return startDatabase(t, dir)
	}
	p := &Process{cmd: exec.Command(os.Args[0])}
	p.cmd.Env = append(os.Environ(), processVariable+"="+dir)
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	line, err := bufio.NewReader(out).ReadString('\n')
	if p.Endpoint = strings.TrimSpace(line); err != nil || !strings.HasPrefix(p.Endpoint, "http") {
		t.Fatalf("etcd printed %q (error %v), want its URL", line, err)
	}
	if p.Client, err = clientv3.New(clientv3.Config{Endpoints: []string{p.Endpoint}}); err != nil {
		t.Fatal(err)
	}
	return p
}

func startDatabase(t testing.TB, dir string) *Process {
	t.Helper()
	is, again := databases.Load(dir)
	if !again {
		is = testpostgres.New(t)
		databases.Store(dir, is)
	}
	db := is.(*testpostgres.Server)
	if again {
		if err := db.Start(); err != nil {
			t.Fatal(err)
		}
	}
	s, err := serve(pgetcd.Config{Database: db.DSN()})
	if err != nil {
		t.Fatal(err)
	}
	p := &Process{Client: s.client, Endpoint: s.endpoint, database: db, stop: sync.OnceFunc(s.stop)}
	t.Cleanup(p.Kill)
	return p
}

// Kill stops the store abruptly, to simulate a crash.
func (p *Process) Kill() {
	if p.database != nil {
		p.database.Stop(syscall.SIGQUIT)
		p.stop()
		return
	}
	if p.Client != nil {
		_ = p.Client.Close() // its error is irrelevant in a crash
	}
	_ = p.cmd.Process.Kill() // it may have ended
	_ = p.cmd.Wait()         // it was killed
}
