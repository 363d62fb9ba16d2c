//go:build linux

package agent_test

import (
	"net"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
)

// While a guest is in maintenance mode, it reports that mode to probes and to users who log in. It
// runs its user data only after the maintenance has ended.
func TestMaintenance(t *testing.T) {
	t.Parallel()
	g := testguest.Start(t, nil)
	c := g.Dial(t)
	expect := func(want guest.Maintenance) {
		t.Helper()
		if got, err := client.Probe(t.Context(), new(net.Dialer).DialContext, g.Address); got != want || err != nil {
			t.Errorf("probe = %q, %v, want %q", got, err, want)
		}
		login := g.OpenSSH(t, "root", nil).Command("ssh", "-tt", "guest")
		login.Stdin = strings.NewReader("exit\n")
		out, err := login.CombinedOutput()
		if err != nil || strings.Contains(string(out), "This guest is in "+string(want)) != (want != "") {
			t.Errorf("login in mode %q: %v: %s", want, err, out)
		}
	}
	run(t, g, "root", "mkdir "+guest.Emergency.Marker())
	if _, err := c.Configure(t.Context(), guest.Configuration{InstanceID: "i-1", UserData: "#!/bin/sh\ncat /root/repaired\n"}); err != nil {
		t.Fatal(err)
	}
	expect(guest.Emergency)
	run(t, g, "root", "mv "+guest.Emergency.Marker()+" "+guest.Rescue.Marker())
	expect(guest.Rescue)
	run(t, g, "root", "echo yes >/root/repaired; rmdir "+guest.Rescue.Marker())
	expect("")
	if status, log := result(t, c); status.Phase != guest.Done || log != "yes\n" {
		t.Errorf("got %+v and the log %q, want user data that ran after the repair", status, log)
	}
}
