package standalone

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/cmd/kubectlinfra"
	"socialweb.computer/infra-apiserver/internal/installation"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestFailedSetupLeavesNothing(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	password := m.pds.Accounts[0].Password
	taken, err := net.Listen("tcp4", "127.0.0.1:0")
	require.NoError(t, err)
	defer taken.Close() //nolint:errcheck // unused
	_, port, _ := net.SplitHostPort(taken.Addr().String())
	require.ErrorContains(t, m.setup("wrong", "--request"), "refused the password")
	require.ErrorContains(t, m.setup("", "--request"), "the password is empty")
	require.ErrorContains(t, m.setup(password), "specify --request-from")
	require.ErrorContains(t, m.setup(password, "--request-from=bob"), `--request-from "bob": not a handle`)
	require.ErrorContains(t, m.setup(password, "--request", "--port", port), "--port "+port)
	require.ErrorContains(t, m.setup(password, "--request", "--allow-private-addresses=false"), "add --allow-private-addresses")
	require.ErrorContains(t, m.setup(password, "--offer", "--image=missing.qcow2"), "--image")
	require.ErrorContains(t, m.setup(password, "--offer", "--image=doc.go"), "neither a qcow2 file")
	require.ErrorContains(t, m.setup(password, "--request-from=did:plc:aaaaaaaaaaaaaaaaaaaaaaaa"), "no account has this DID")
	m.fails("run infra-apiserver standalone setup")
	left, err := os.ReadDir(m.home)
	require.NoError(t, err)
	require.Empty(t, left)

	kubeconfig := filepath.Join(m.home, ".kube", "config")
	require.NoError(t, atomicfile.WritePrivate(kubeconfig, []byte("mine")))
	require.NoError(t, m.setup(password, "--request"))
	require.NoError(t, m.setup("", "--request"), "a repeated setup keeps the login")
	kept, err := os.ReadFile(kubeconfig)
	require.NoError(t, err)
	require.Equal(t, "mine", string(kept))

	require.NoError(t, os.Remove(m.config))
	require.NoError(t, atomicfile.WritePrivate(filepath.Join(m.data, credentialsDir, "identifier"), []byte("did:web:bob.example.com")))
	require.ErrorContains(t, m.setup(password, "--request"), "belongs to the account did:web:bob.example.com")
}

func TestRestoreKeepsGuestsAndTheirLogins(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.setUpWithLocalGuests("--request-from", m.did())
	m.start()
	m.request("web", nil)
	m.awaitGuest("web")
	m.plugin("ssh", "web", "--", "echo kept >file")
	backup := filepath.Join(t.TempDir(), "backup")
	m.run("backup", backup)
	m.fails("is not a backup", "backup", m.config)
	m.fails("the service is running", "restore", backup)
	m.stop()
	m.run("backup", backup)

	whole, err := os.ReadFile(backup)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(backup+".cut", whole[:len(whole)-4], 0o600))
	m.fails("is damaged", "restore", backup+".cut")

	// Simulate the loss of everything except the guests.
	for _, lost := range []string{"etcd", "credentials", "pki", "../etc", "../.kube"} {
		require.NoError(t, os.RemoveAll(filepath.Join(m.data, lost)))
	}
	m.run("restore", backup)
	require.Contains(t, m.run("restore", backup), "The previous store is in")
	m.start()
	require.Equal(t, "kept\n", m.plugin("ssh", "web", "--", "cat file"))
	require.Contains(t, m.plugin("orphans"), "No orphans")
	require.Equal(t, "new\n", m.plugin("run", "-q", "--", "echo new"))

	// The user sets the ObserveOnly policy as an emergency stop. A restart must preserve that
	// policy. The test then removes the "request" section from the configuration. The service must
	// refuse to start, because the rented guest would be deleted without heartbeats.
	_, err = m.api.AtprotoRepos().Patch(t.Context(), installation.RepoName, types.MergePatchType, []byte(`{"spec":{"execution":"ObserveOnly"}}`), metav1.PatchOptions{})
	require.NoError(t, err)
	m.stop()
	m.start()
	repo, err := m.api.AtprotoRepos().Get(t.Context(), installation.RepoName, metav1.GetOptions{})
	require.NoError(t, err)
	require.Equal(t, v1alpha1.ExecutionObserveOnly, repo.Spec.Execution)
	m.stop()
	config, err := os.ReadFile(m.config)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(m.config, regexp.MustCompile(`request:\n( {2}.*\n)+`).ReplaceAll(config, nil), 0o600))
	m.fails("has a guest that would be deleted without heartbeats")
}

func TestVouches(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.setUpWithLocalGuests("--request-from=vouched")
	require.NoError(t, atomicfile.WritePrivate(filepath.Join(m.data, "secrets", "token", "key"), []byte("secret")))
	account := m.pds.Clients()["alice"]
	vouch := func(kind string) {
		account.Put(t, market.VouchCollection, m.did(), map[string]any{"$type": market.VouchCollection, "kind": kind, "createdAt": "2026-01-01T00:00:00Z"})
	}
	vouch("denounce")
	m.start()
	_, err := m.hosting.ComputeOffers().Patch(t.Context(), name, types.MergePatchType, []byte(`{"spec":{"requesters":["vouched"]}}`), metav1.PatchOptions{})
	require.NoError(t, err)

	// The Infra named "any" lists no bidder, so it gets a guest only if the requester vouches for
	// the bidder. The Infra named "named" lists the bidder. It gets a guest as soon as the bidder
	// vouches for the requester.
	m.request("any", nil)
	m.request("named", func(s *v1alpha1.InfraSpec) { s.Contracts[0].BidderDIDs = []string{m.did()} })
	m.awaitTree("any", "no bidders are allowed")
	m.awaitTree("named", "it has not bid")
	vouch("vouch")
	m.awaitGuest("any")
	m.awaitGuest("named")

	m.request("secret", func(s *v1alpha1.InfraSpec) {
		s.Secrets = []v1alpha1.ContractSecret{{Contract: "main", SecretRef: v1alpha1.SecretReference{Name: "token"}}}
	})
	m.awaitTree("secret", "Secrets go only to bidders that are listed by DID")

	account.Delete(t, market.VouchCollection, m.did())
	testwait.Until(t, "the withdrawal", func() error {
		var out testbinary.Buffer
		args := []string{"--kubeconfig", filepath.Join(m.home, ".kube", "config"), "run", "--", "true"}
		if kubectlinfra.Run(t.Context(), args, kubectlinfra.Streams{Out: &out, Err: &out}); !strings.Contains(out.String(), "no bidders are allowed") {
			return errors.New(out.String())
		}
		return nil
	})
	require.Equal(t, "running\n", m.plugin("ssh", "any", "--", "echo running"))

	// The account is no longer allowed to rent, but the bidder must still let it release its guest.
	require.NoError(t, m.api.Infras().Delete(t.Context(), "any", metav1.DeleteOptions{}))
	m.plugin("wait", "any", "--for=delete", "--timeout="+testwait.Timeout.String())
}

func TestLocalChecksPrecedeTheStoreAndTheLogin(t *testing.T) {
	m := newMachine(t)
	m.setUpWithLocalGuests("--request")
	t.Setenv("PATH", "")
	m.fails("infra-guest")
	require.NoDirExists(t, filepath.Join(m.data, "etcd"))
}
