//go:build linux

package prepare_test

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testtransfer"
)

func TestMain(m *testing.M) {
	testguest.RunAgent()
	os.Exit(m.Run())
}

func login(t *testing.T, g *testguest.Guest) *testtransfer.Guest {
	t.Helper()
	return testtransfer.Dial(t, client.Config{Endpoint: g.Address, HostKeys: []string{g.HostKey(t)}, Signer: g.Certify(t, testguest.NewKey(t), nil)})
}

var prepared = guest.Preparation{State: guest.Prepared}

// A script from Windows outlives its connection and leaves a daemon. Only that daemon must end, and one
// log must show the script's output and then the user data's.
func TestPrepare(t *testing.T) {
	t.Parallel()
	script := "\ufeff" + strings.ReplaceAll(`#!/bin/sh
echo installing
(env -i setsid sleep 1000 & echo $! >/root/daemon)
until [ -e /root/continue ]; do sleep 0.05; done
`, "\n", "\r\n")
	box := testguest.Start(t, nil)
	g, first := login(t, box), box.Dial(t)
	p, err := first.Prepare(t.Context(), script)
	require.NoError(t, err)
	require.Equal(t, guest.Preparing, p.State)
	require.NoError(t, first.Close())
	g.Run(guest.PrepareProgram + " log --follow >/root/followed 2>&1 &")
	g.Await("cat /root/followed 2>&1 || true", "installing")

	g.Run("touch /root/continue")
	require.Equal(t, prepared, g.Prepare(script))
	g.Expect("test ! -e /proc/$(cat /root/daemon); infra-guest status", `{"phase":"Unconfigured"}`)
	g.ConfigurePrepared("#!/bin/sh\necho serving")
	g.Expect("infra-guest log", "installing\nserving")
	g.Await("cat /root/followed", "installing\nserving")
}

func TestAFailureIsReportedAndNotRepeated(t *testing.T) {
	t.Parallel()
	for script, message := range map[string]string{
		"#!/bin/sh\necho $$; printf 'no\\033package\\n' >&2; exit 3": "data.prepare failed with exit code 3: no package",
		"#!/bin/missing\n":              "data.prepare names an interpreter that is not installed",
		"#cloud-config\nruncmd: [date]": "data.prepare is not a script: start it with a line such as #!/bin/sh",
	} {
		t.Run(message, func(t *testing.T) {
			t.Parallel()
			g := login(t, testguest.Start(t, nil))
			for range 2 {
				require.Equal(t, guest.Preparation{State: guest.PrepareFailed, Message: message}, g.Prepare(script))
			}
			g.Expect("infra-guest log | grep -c ^infra-guest:", "1")
		})
	}
}

func TestOnlyAnInterruptedScriptRunsAgain(t *testing.T) {
	t.Parallel()
	const script = "#!/bin/sh\nprintf x >>/root/runs; grep -q xxx /root/runs || exec sleep 1000"
	box := testguest.Start(t, nil)
	for i, interrupt := range []func(){box.Stop, box.Kill} {
		g := login(t, box)
		_, err := g.Client.Prepare(t.Context(), script)
		require.NoError(t, err)
		g.Await("cat /root/runs || true", strings.Repeat("x", i+1))
		interrupt()
		box.Start(t)
	}
	require.Equal(t, prepared, login(t, box).Prepare(script))
	box.Stop()
	box.Start(t)
	g := login(t, box)
	require.Equal(t, prepared, g.Prepare(script))
	g.ConfigurePrepared("")
	g.Expect("cat /root/runs", "xxx")
}

func TestAScriptThatNeverFinishesFails(t *testing.T) {
	t.Parallel()
	p := login(t, testguest.Start(t, nil)).Prepare("#!/bin/sh\nkill -KILL $PPID")
	require.Equal(t, guest.PrepareFailed, p.State)
	require.Contains(t, p.Message, "interrupted 5 times")
}

func TestAConfiguredGuestRunsNothing(t *testing.T) {
	t.Parallel()
	g := login(t, testguest.Start(t, nil))
	g.ConfigurePrepared("")
	require.Equal(t, prepared, g.Prepare("#!/bin/sh\nexit 1"))
}

// Neither the log nor the message shows the Secret, and no file remains.
func TestSecrets(t *testing.T) {
	t.Parallel()
	g := login(t, testguest.Start(t, nil))
	require.NoError(t, g.Client.SendPreparationSecrets(t.Context(), map[string][]byte{"key": []byte("first\nthe-password")}))
	p := g.Prepare("#!/bin/sh\ncat $INFRA_SECRETS/key\nexit 1")
	require.Equal(t, guest.Preparation{State: guest.PrepareFailed, Message: "data.prepare failed with exit code 1: ***"}, p)
	g.Expect(guest.PrepareProgram+" log | head -n 1; ! grep -rl the-password /var/lib/infra-guest/state; ls /run/infra-guest | grep -c secrets || true", "first\n0")
}
