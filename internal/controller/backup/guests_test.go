package backup

import (
	"context"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// The controller moves a directory between two sandboxed guests. The user data of the second guest must
// find what the first guest wrote after its last scheduled backup.
func TestMoveBetweenRealGuests(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	guests := map[string]*testguest.Guest{"old": testguest.Start(t, nil), "new": testguest.Start(t, nil)}
	w.r.Guests = SSHGuests(func(_ context.Context, c *v1alpha1.ComputeContract) (*client.Client, error) {
		return guests[c.Name].Dial(t), nil
	})
	runUserData := func(name, script string) string {
		t.Helper()
		conn, log := guests[name].Dial(t), &strings.Builder{}
		_, err := conn.Configure(t.Context(), guest.Configuration{InstanceID: name, Hostname: name, UserData: "#!/bin/sh\n" + script})
		if err == nil {
			_, err = conn.Wait(t.Context())
		}
		if err == nil {
			err = conn.Log(t.Context(), log)
		}
		if err != nil {
			t.Fatal(err)
		}
		w.configure(name)
		return log.String()
	}
	w.rent("old")
	w.settle()
	runUserData("old", "mkdir -p /srv/db && echo early >/srv/db/rows")
	w.settle()
	w.want("old", backedUp, v1alpha1.ReasonBackedUp)
	w.rent("new", role(v1alpha1.DataStandby))
	w.settle()
	w.want("new", restored, v1alpha1.ReasonStandby)
	if out, err := guests["old"].OpenSSH(t, "root", nil).Command("ssh", "guest", "echo late >>/srv/db/rows").CombinedOutput(); err != nil {
		t.Fatalf("ssh: %v: %s", err, out)
	}
	w.change("old", role(v1alpha1.DataFenced))
	w.want("old", backedUp, v1alpha1.ReasonFenced)
	w.change("new", succeed("old"))
	w.want("new", restored, v1alpha1.ReasonRestored)
	if log := runUserData("new", "cat /srv/db/rows"); !strings.Contains(log, "early\nlate\n") {
		t.Errorf("log = %q, want both rows", log)
	}
	w.change("old", release)
	w.want("old", backedUp, v1alpha1.ReasonFenced)
	w.equal("finished", w.data("old").Finished, true)
}
