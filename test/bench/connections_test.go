package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	agent "socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/testutil/testpostgres"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

var connectionRows []measure.Row

// BenchmarkConnections compares a private connection with ssh -L to the same guest. Local guests share the
// machine's network, so the servers and clients run outside them.
func BenchmarkConnections(b *testing.B) {
	build(b)
	server := httptest.NewServer(&site{})
	b.Cleanup(server.Close)
	postgres := testpostgres.New(b)
	postgres.ListenTCP(b)
	database, err := pgx.ParseConfig(postgres.DSN())
	require.NoError(b, err)
	httpPort, e := netip.MustParseAddrPort(server.Listener.Addr().String()).Port(), startDev(b, "--guests=local")
	o := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "web"}}
	o.Spec.Contracts = []v1alpha1.Contract{{Name: "c0", State: v1alpha1.ContractRequested, Replace: v1alpha1.ReplaceOnChange}, {Name: "c1", State: v1alpha1.ContractRequested}}
	const forwarded = "127.0.3.1"
	args := []string{"ssh", "web/c0", "--kubeconfig", e.kubeconfig(), "-N"}
	for _, port := range []uint16{database.Port, httpPort} {
		o.Spec.Connections = append(o.Spec.Connections, v1alpha1.Connection{From: "c1", To: "c0", Port: int32(port)})
		args = append(args, "-L", fmt.Sprintf("%s:%d:127.0.0.1:%[2]d", forwarded, port))
	}
	_, err = e.client.SocialwebV1alpha1().Infras().Create(b.Context(), o, metav1.CreateOptions{})
	require.NoError(b, errors.Join(err, e.held(b.Context(), "web", 2)))
	ssh := exec.CommandContext(b.Context(), program("kubectl-infra"), args...)
	ssh.Cancel = func() error { return ssh.Process.Signal(syscall.SIGTERM) }
	require.NoError(b, ssh.Start())
	b.Cleanup(func() { _ = ssh.Wait() }) // the context stops it
	line, err := exec.Command(program("kubectl-infra"), "ssh", "web/c1", "--kubeconfig", e.kubeconfig(), "--", "grep c0.internal /etc/hosts").Output()
	require.NoError(b, err)
	private := strings.Fields(string(line))[0]

	download := func(host string) measure.Side {
		return measure.Timed(func(ctx context.Context, _ int) error {
			_, err := getterOf(host, httpPort)(ctx, downloadBytes)
			return err
		})
	}
	pgbench := func(host string, args ...string) measure.Side {
		return measure.Timed(func(ctx context.Context, _ int) error {
			address := fmt.Sprintf("host=%s port=%d user=%s dbname=%s", host, database.Port, database.User, database.Database)
			return exec.CommandContext(ctx, "pgbench", append(args, address)...).Run()
		})
	}
	testwait.Until(b, "the tables", func() error {
		_, err := pgbench(forwarded, "-i")(b.Context(), 0)
		return err
	})
	row := func(what string, ours measure.Times, baseline string, theirs time.Duration, goal, where string) {
		r := measure.Row{What: what, Ours: ours.String(), Theirs: fmt.Sprintf("%s: %s", baseline, measure.Round(theirs)), Ratio: ratio(ours.Median(), theirs), Goal: goal, Where: where}
		r.Log(b)
		connectionRows = append(connectionRows, r)
	}
	times := measure.Turns(b, 1, 7, pgbench(private, "-nSt", "2000"), pgbench(forwarded, "-nSt", "2000"))
	row("Queries", times[0], "`ssh -L`", times[1].Median(), "≤ 1.1", "waking the two agents")
	times = measure.Turns(b, 1, 7, download(private), download(forwarded))
	row("Copy", times[0], "`ssh -L`", times[1].Median(), "≤ 1.1", "encryption and copying")
	row("New target", measure.Turns(b, 1, takeovers, e.takeOver(getterOf(private, httpPort)))[0], "the budget", time.Second, "≤ 1", "the delivery of the table, and a login")
	row("New connection", measure.Turns(b, 1, 21, e.connectSlowly(b, private))[0], "one round trip", linkDelay, measure.Allowing(linkDelay, 5*time.Millisecond), "opening a channel")
}

// getterOf returns a function like entrance.get for another address.
func getterOf(host string, port uint16) func(context.Context, int) (string, error) {
	return func(_ context.Context, size int) (string, error) {
		response, err := http.Get(fmt.Sprintf("http://%s/%d", net.JoinHostPort(host, fmt.Sprint(port)), size))
		if err != nil {
			return "", err
		}
		_, err = io.CopyN(io.Discard, response.Body, int64(size))
		return response.Header.Get("Peer"), errors.Join(err, response.Body.Close())
	}
}

// connectSlowly measures the time until a server's greeting arrives over an uplink. That server is the
// target's agent. Each sample replaces the guests' tables, which the controller may have restored.
func (e *env) connectSlowly(b *testing.B, private string) measure.Side {
	b.Helper()
	ctx := b.Context()
	o, err := e.client.SocialwebV1alpha1().Infras().Get(ctx, "web", metav1.GetOptions{})
	require.NoError(b, err)
	target, err := e.reachable(ctx, o.Status.Requests[0].ComputeContract)
	require.NoError(b, err)
	caller, err := e.reachable(ctx, o.Status.Requests[1].ComputeContract)
	require.NoError(b, err)
	link, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(b, err)
	b.Cleanup(func() { _ = link.Close() })
	go new(uplink).serve(link, target.Status.Endpoint)
	port := int32(netip.MustParseAddrPort(target.Status.Endpoint).Port())
	tables := map[*v1alpha1.ComputeContract]*agent.Table{
		target: {Grants: []agent.Grant{{HostKey: caller.Status.SSHHostKeys[0], Port: port}}},
		caller: {Targets: []agent.Target{{Name: "c0", Ports: []agent.Forward{{Local: port, Remote: port}}, Endpoint: link.Addr().String(), HostKeys: target.Status.SSHHostKeys}}},
	}
	greet := measure.Timed(func(context.Context, int) error {
		conn, err := net.Dial("tcp", net.JoinHostPort(private, fmt.Sprint(port)))
		if err != nil {
			return err
		}
		_, err = conn.Read(make([]byte, 1))
		return errors.Join(err, conn.Close())
	})
	return func(ctx context.Context, i int) (time.Duration, error) {
		for c, table := range tables {
			login, err := e.loginTo(ctx, c)
			require.NoError(b, err)
			g, err := client.Dial(ctx, login)
			require.NoError(b, err)
			settings, err := g.Settings(ctx)
			require.NoError(b, err)
			_, err = g.Update(ctx, agent.Update{Revision: settings.Revision, Table: table})
			require.NoError(b, errors.Join(err, g.Close()))
		}
		return greet(ctx, i)
	}
}

func connectionsSection() *measure.Section {
	return &measure.Section{
		Title: "Private connections", Rows: connectionRows,
		Intro: fmt.Sprintf("Measured on %s:\ntwo guests of `infra-apiserver dev --guests=local`.", machine),
	}
}
