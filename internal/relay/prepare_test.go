package relay

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"
)

// The fake relay grants a forwarding request, but does not listen. The check must return a script
// that has the real user, key and ports.
func TestUnpublishedPortsComeWithAScript(t *testing.T) {
	t.Parallel()
	config, _ := fakeRelay(t)
	config.Server.User, config.FirstPort, config.LastPort = "guests", 2, 3
	_, err := Check(t.Context(), config)
	var unprepared *UnpreparedError
	require.ErrorAs(t, err, &unprepared)
	require.Contains(t, unprepared.Script, "\nuser=guests first=2 last=3\n")
	require.Contains(t, unprepared.Script, "<<'KEY'\n"+string(ssh.MarshalAuthorizedKey(config.Key.PublicKey()))+"KEY\n")
	_, body, _ := strings.Cut(strings.TrimSuffix(unprepared.Script, "END\n"), "\n")
	out, err := exec.Command("sh", "-n", "-c", body).CombinedOutput()
	require.NoError(t, err, "%s", out)
}

func TestUnusualUserGetsNoScript(t *testing.T) {
	t.Parallel()
	for _, user := range []string{"a b", "a;b", "$a", "a\nb", "../a", "-a", "*"} {
		var unprepared *UnpreparedError
		require.ErrorAs(t, (&Config{Server: Server{User: user}, Key: newSigner(t)}).unprepared("refused"), &unprepared)
		require.Empty(t, unprepared.Script, user)
	}
}

func TestCheckLeavesUsedPortsAlone(t *testing.T) {
	t.Parallel()
	config, forwarded := fakeRelay(t)
	_, err := Check(t.Context(), config, config.FirstPort)
	require.NoError(t, err)
	require.Empty(t, forwarded)
}
