package bench

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http/httptest"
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

	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/provider/local"
	"socialweb.computer/infra-apiserver/internal/testutil/testrestic"
	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// Guests listen at guestAddress. The host advertises uplinkAddress, so the requester uses the uplink.
	guestAddress, uplinkAddress = "127.0.2.1", "127.0.2.2"
	// The local provider chooses the guests' ports from this range.
	firstGuestPort, endGuestPort = 31000, 32768

	dataPath       = "/srv/data"
	resticPassword = "benchmark"
	// dataUserData records when it starts.
	dataUserData = "#!/bin/sh\ndate +%s%N >/root/started\nmkdir -p " + dataPath + "\n"
	// digestScript prints a hash of the names and contents of the files below the working directory.
	digestScript = "find . -type f -print0 | LC_ALL=C sort -z | xargs -0 sha256sum | sha256sum"
	// dataTimeout limits the wait for a guest, a backup or a move.
	dataTimeout = 5 * time.Minute
)

// backupSetup consists of a requester, a host with local guests, and a server for restic.
type backupSetup struct {
	*twoInstallations
	// guestLink connects the requester to the guests, and resticLink connects the guests to testrestic.Server.
	guestLink, resticLink uplink
	// The addresses resticNear and resticFar reach the server with and without resticLink.
	resticNear, resticFar string
	backupDir             string
}

func startBackupSetup(b *testing.B, requesterFlags ...string) *backupSetup {
	b.Helper()
	s := &backupSetup{backupDir: b.TempDir()}
	for port := firstGuestPort; port < endGuestPort; port++ {
		listener, err := net.Listen("tcp", net.JoinHostPort(uplinkAddress, strconv.Itoa(port)))
		if err != nil {
			continue // A program that uses the port on all addresses also keeps guests from using it.
		}
		b.Cleanup(func() { _ = listener.Close() })
		go s.guestLink.serve(listener, net.JoinHostPort(guestAddress, strconv.Itoa(port)))
	}
	server, listener := httptest.NewServer(testrestic.Server(b.TempDir())), listenLocal(b)
	b.Cleanup(func() {
		_ = listener.Close()
		server.Close()
	})
	s.resticNear, s.resticFar = listener.Addr().String(), server.Listener.Addr().String()
	go s.resticLink.serve(listener, s.resticFar)

	dir := localGuestsDir(b)
	offer := &hosting.ComputeOfferSpec{Provider: local.Name, Images: []hosting.OfferedImage{{Name: local.Image}}, Address: uplinkAddress, GuestsPerRequester: new(int32(10))}
	s.twoInstallations = startTwoInstallations(b, offer, func(tenant string) []string {
		return []string{"--local-guests-dir", dir, "--local-guests-for", tenant, "--local-guests-address", guestAddress}
	}, append(requesterFlags, "--backup-dir", s.backupDir)...)
	return s
}

// dataGuest is a guest whose dataPath is backed up. The benchmark's own commands bypass the uplink.
type dataGuest struct {
	*backupSetup
	infra    string
	contract *v1alpha1.ComputeContract
	ssh      *ssh.Client
}

// rent creates an Infra with one contract, and waits for its guest.
func (s *backupSetup) rent(b *testing.B, infra string) *dataGuest {
	b.Helper()
	o := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: infra}}
	o.Spec.Private, o.Spec.Backups = new(false), []v1alpha1.ContractBackup{{Contract: "db"}}
	o.Spec.Contracts = []v1alpha1.Contract{{
		Name: "db", State: v1alpha1.ContractRequested, Replace: v1alpha1.ReplaceOnChange, BidderDIDs: []string{s.host.did()},
		UserData: dataUserData, Data: &v1alpha1.ContractData{Paths: []string{dataPath}},
	}}
	_, err := s.requester.client.SocialwebV1alpha1().Infras().Create(b.Context(), o, metav1.CreateOptions{})
	require.NoError(b, err)
	return s.awaitGuest(b, infra, "")
}

// awaitGuest waits until an Infra has a configured guest other than the previous one, and logs in.
func (s *backupSetup) awaitGuest(b *testing.B, infra string, previous types.UID) *dataGuest {
	b.Helper()
	c, err := s.awaitContract(b.Context(), infra, func(c *v1alpha1.ComputeContract) bool {
		return c.UID != previous && meta.IsStatusConditionTrue(c.Status.Conditions, v1alpha1.ConditionConfigured)
	})
	require.NoError(b, err)
	login, err := s.requester.loginTo(b.Context(), c)
	require.NoError(b, err)
	conn, err := ssh.Dial("tcp", strings.Replace(login.Endpoint, uplinkAddress, guestAddress, 1), &ssh.ClientConfig{
		User: "root", Auth: []ssh.AuthMethod{ssh.PublicKeys(login.Signer)}, HostKeyCallback: ssh.InsecureIgnoreHostKey(),
	})
	require.NoError(b, err)
	b.Cleanup(func() { _ = conn.Close() })
	return &dataGuest{backupSetup: s, infra: infra, contract: c, ssh: conn}
}

// awaitContract waits until one of an Infra's ComputeContracts satisfies a condition.
func (s *backupSetup) awaitContract(ctx context.Context, infra string, ok func(*v1alpha1.ComputeContract) bool) (*v1alpha1.ComputeContract, error) {
	ctx, cancel := context.WithTimeout(ctx, dataTimeout)
	defer cancel()
	w, err := s.requester.client.SocialwebV1alpha1().ComputeContracts().Watch(ctx, metav1.ListOptions{ResourceVersion: "0"})
	if err != nil {
		return nil, err
	}
	defer w.Stop()
	conditions := map[string][]metav1.Condition{}
	for event := range w.ResultChan() {
		if c, is := event.Object.(*v1alpha1.ComputeContract); is && c.Spec.Backup != nil && c.Spec.Backup.Repository == infra+"/db" {
			if ok(c) {
				return c, nil
			}
			conditions[c.Name] = c.Status.Conditions
		}
	}
	return nil, fmt.Errorf("the watch of %s has ended with the conditions %+v", infra, conditions)
}

// try runs a script in the guest's dataPath. It returns the standard output even if the script fails.
func (g *dataGuest) try(script string) (string, error) {
	session, err := g.ssh.NewSession()
	if err != nil {
		return "", err
	}
	defer session.Close() //nolint:errcheck // the script has its own result
	var stderr bytes.Buffer
	session.Stdin, session.Stderr = strings.NewReader("cd "+dataPath+"\n"+script), &stderr
	out, err := session.Output("bash -e")
	if err != nil {
		return string(out), fmt.Errorf("%s: %w: %s", script, err, &stderr)
	}
	return string(out), nil
}

func (g *dataGuest) run(b *testing.B, script string) string {
	b.Helper()
	out, err := g.try(script)
	require.NoError(b, err)
	return out
}

// start runs a script in the background. The returned function waits for the result of try.
func (g *dataGuest) start(script string) (wait func() (string, error)) {
	var out string
	done := make(chan error, 1)
	go func() {
		var err error
		out, err = g.try(script)
		done <- err
	}()
	return func() (string, error) {
		err := <-done
		return out, err
	}
}

// fill writes directories with files of random bytes to the disk.
func (g *dataGuest) fill(b *testing.B, dirs, filesPerDir, fileSize int) {
	b.Helper()
	g.run(b, fmt.Sprintf("for d in $(seq %d); do mkdir $d; head -c %d /dev/urandom | split -a 4 -b %d - $d/; done; sync -f .",
		dirs, filesPerDir*fileSize, fileSize))
}

// backUp requests a backup as `kubectl infra backup` does, and waits until the status reports it.
func (g *dataGuest) backUp(ctx context.Context) error {
	token := rand.Text()
	patch := fmt.Appendf(nil, `{"metadata":{"annotations":{%q:%q}}}`, v1alpha1.AnnotationBackup, token)
	if _, err := g.requester.client.SocialwebV1alpha1().ComputeContracts().Patch(ctx, g.contract.Name, types.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
		return err
	}
	c, err := g.awaitContract(ctx, g.infra, func(c *v1alpha1.ComputeContract) bool {
		return c.Status.Data != nil && c.Status.Data.LastRequest != nil && c.Status.Data.LastRequest.Token == token
	})
	if err != nil {
		return err
	}
	if problem := c.Status.Data.LastRequest.Error; problem != "" {
		return errors.New(problem)
	}
	if !meta.IsStatusConditionTrue(c.Status.Conditions, v1alpha1.ConditionBackedUp) {
		return fmt.Errorf("conditions = %+v, want BackedUp", c.Status.Conditions)
	}
	g.contract = c
	return nil
}

// restic runs restic in the guest.
func (g *dataGuest) restic(args string) error {
	_, err := g.try(fmt.Sprintf("RESTIC_PASSWORD=%s restic --quiet --repo rest:http://%s/%s/ %s", resticPassword, g.resticNear, g.infra, args))
	return err
}

func (g *dataGuest) backUpWithRestic(context.Context) error { return g.restic("backup " + dataPath) }

// restore restores the guest's last manual backup with restic, and returns the copy of dataPath.
func (g *dataGuest) restore(b *testing.B) string {
	b.Helper()
	passwords, err := recovery.Client{API: g.requester.client.SocialwebV1alpha1().RESTClient()}.BackupPasswords(b.Context())
	require.NoError(b, err)
	repository := testrestic.Repository{Location: filepath.Join(g.backupDir, "default", g.infra, "db"), Password: passwords[0]}
	return repository.Restore(b, g.contract.Status.Data.LastRequest.BackupID) + dataPath
}

// restoreBaseline is like restore, for the last backup that restic has made in the guest.
func (g *dataGuest) restoreBaseline(b *testing.B) string {
	b.Helper()
	return testrestic.Repository{Location: "rest:http://" + g.resticFar + "/" + g.infra + "/", Password: resticPassword}.Restore(b, "latest") + dataPath
}

// verify fails the benchmark unless the last manual backup contains exactly the guest's files.
func (g *dataGuest) verify(b *testing.B) {
	b.Helper()
	wait := g.start(digestScript)
	cmd := exec.CommandContext(b.Context(), "sh", "-c", digestScript)
	cmd.Dir = g.restore(b)
	got, err := cmd.Output()
	require.NoError(b, err)
	want, err := wait()
	require.NoError(b, err)
	require.Equal(b, want, string(got), "the digest of the restored files of %s", g.infra)
}
