package standalone

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/diagnosis"
	"socialweb.computer/infra-apiserver/internal/client/guestdata"
	"socialweb.computer/infra-apiserver/internal/installation"
	"socialweb.computer/infra-apiserver/internal/problem"
	"socialweb.computer/infra-apiserver/internal/storage/pgetcd"
	"socialweb.computer/infra-apiserver/internal/util/freespace"
	"socialweb.computer/infra-apiserver/internal/util/units"
	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// writable is W_OK in access(2).
const writable = 2

// serviceState is what the service's API reports. If err is set, the objects are nil.
type serviceState struct {
	// server is the URL at which the service last listened.
	server          string
	err             error
	repo            *v1alpha1.AtprotoRepo
	problems, notes []problem.Problem
	// unusedKeyNotExported is true if only the store has the recovery key, and no backup depends on the key yet.
	unusedKeyNotExported bool
	// offer is nil if the service has no offer.
	offer  *hosting.ComputeOffer
	guests []hosting.ManagedDeployment
}

// stopped reports whether the service has never started, or no longer listens.
func (s *serviceState) stopped() bool {
	return errors.Is(s.err, fs.ErrNotExist) || errors.Is(s.err, syscall.ECONNREFUSED)
}

// queryService reads the service's objects. None of these requests depends on the PDS. The function
// does not test the data directory's lock, because that could make a start of the service fail.
func (s *status) queryService(ctx context.Context) *serviceState {
	// The service writes this file at each start, so the file has the port that is in effect.
	data, err := os.ReadFile(s.config.path(adminKubeconfig))
	if err != nil {
		return &serviceState{err: err}
	}
	server, err := clientcmd.RESTConfigFromKubeConfig(data)
	if err != nil {
		return &serviceState{err: fmt.Errorf("%s is damaged", s.config.path(adminKubeconfig))}
	}
	state := &serviceState{server: server.Host}
	if err := state.read(ctx, server); err != nil {
		return &serviceState{server: server.Host, err: err}
	}
	return state
}

func (s *serviceState) read(ctx context.Context, server *rest.Config) error {
	c, err := client.New(server)
	if err != nil {
		return err
	}
	// Unlike the cache, this read fails if the store does.
	if s.repo, err = c.API.AtprotoRepos().Get(ctx, installation.RepoName, metav1.GetOptions{}); err != nil {
		return err
	}
	neverExported, err := guestdata.KeyNeverExported(ctx, c)
	if err != nil {
		return err
	}
	w := diagnosis.ReadWorkspace(ctx, c, c)
	s.unusedKeyNotExported = neverExported && !w.UsesRecoveryKey()
	s.problems, s.notes = problem.List(w, time.Now()), problem.Notes(w, time.Now())
	if i := slices.IndexFunc(w.Offers, func(o hosting.ComputeOffer) bool { return o.Name == name }); i >= 0 {
		s.offer = &w.Offers[i]
		s.guests = slices.DeleteFunc(w.Hosted, func(d hosting.ManagedDeployment) bool { return d.Labels[hosting.LabelOffer] != name })
	}
	return cmp.Or(w.Unread[client.ComputeOffers], w.Unread[client.ManagedDeployments])
}

// reportProblems prints the problems of the service's objects.
func (s *status) reportProblems(r *report) {
	label := "Objects"
	for _, p := range s.service().problems {
		r.problem(label, "%s", p.Text("kubectl-infra", ""))
		if offer := s.config.Offer; offer != nil && p.Reason == provider.CodeLedgerMissing {
			r.line("", "  A backup contains no disks. After a restore, stop the service and copy the previous data directory's %s to %s.",
				offer.provider(), s.config.path(offer.provider()))
		}
		label = ""
	}
	for _, note := range s.service().notes {
		r.line("Note", "%s", note.Text("kubectl-infra", ""))
	}
}

func (s *status) reportService(ctx context.Context, r *report) {
	state := s.service()
	switch {
	case state.err == nil:
		r.line("Service", "is running at %s", state.server)
		return
	case state.stopped():
		r.problem("Service", "the service is not running. Start it with: %s", s.serviceCommand("enable --now"))
		if conn, err := (&net.Dialer{}).DialContext(ctx, "tcp4", s.config.listenAddress()); err == nil {
			_ = conn.Close() // it has no data
			r.problem("", "another program uses port %d: stop that program, or change port in %s", s.config.port(), s.configPath())
		}
	default:
		r.problem("Service", "the service does not answer: %v\nIt may still be starting, or another program may use its port. If this lasts, restart it with: %s",
			state.err, s.serviceCommand("restart"))
	}
	if command := s.logCommand(); command != "" {
		r.line("", "If it does not start, this command shows the reason: %s", command)
	}
}

// reportLingering warns if systemd stops the user's service at logout. The argument dir is lingerDir.
func (s *status) reportLingering(r *report, dir string) {
	u, err := user.Current()
	if err != nil || !s.hasUserUnit() {
		return
	}
	if _, err := os.Stat(filepath.Join(dir, u.Username)); errors.Is(err, fs.ErrNotExist) {
		r.line("", "Warning: %s", strings.TrimSpace(lingerAdvice))
	}
}

func (s *status) reportConfig(r *report) {
	r.line("Config", "%s is valid", s.configPath())
	// A service of an earlier version has not written the file.
	if applied, err := os.ReadFile(s.config.path(appliedFile)); err == nil && s.service().err == nil && string(applied) != s.config.digest() {
		r.problem("", "the file has changes that require a restart of the service: %s", s.serviceCommand("restart"))
		if s.service().server != "https://"+s.config.listenAddress() {
			r.line("", "The port has changed, so also run: %s", s.command("kubeconfig"))
		}
	}
}

func (s *status) reportDatabase(ctx context.Context, r *report) {
	if database := s.config.Database; database != "" {
		r.line("Database", "%s", pgetcd.Location(database))
		r.check("", pgetcd.Check(ctx, pgetcd.Config{Database: database}))
	}
}

func (s *status) reportDisk(r *report) {
	dir := s.config.DataDir
	space, err := freespace.Of(dir)
	if err != nil {
		r.problem("Disk", "dataDir %q: %v: mount its volume, or correct %s", dir, err, s.configPath())
		return
	}
	r.line("Disk", "%s of %s is free in %s", units.FormatSize(space.Free), units.FormatSize(space.Total), dir)
	switch err := syscall.Access(dir, writable); {
	case err != nil:
		r.problem("", "the directory is not writable (%v): check its owner, and that its disk is mounted read-write", err)
	case space.Usable() <= 0 || space.Inodes > 0 && space.FreeInodes == 0:
		r.problem("", "the disk is full: delete files until more than %s is free", units.FormatSize(space.Floor()))
	case s.config.Offer != nil && space.Free < defaultGuestDisk:
		r.line("", "Warning: one guest's disk can grow to %s by default, and guests pause when the disk is full", units.FormatSize(defaultGuestDisk))
	}
}
