package components

import (
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/kcp/release"
	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// interrupted starts to release a workspace, and then cancels the release. It cancels
// once the output contains the given message and the given function returns true.
func (s *fixture) interrupted(message string, condition func(context.Context) (bool, error)) (string, error) {
	s.Helper()
	ctx, cancel := context.WithCancel(s.Context())
	var out testbinary.Buffer
	ended := make(chan error, 1)
	go func() { ended <- s.runIn(ctx, &out, release.Options{}) }()
	s.eventually("the point at which to interrupt the release", func(ctx context.Context) (bool, error) {
		is, err := condition(ctx)
		return is && strings.Contains(out.String(), message), err
	})
	cancel()
	err := <-ended
	return out.String(), err
}

// run releases a workspace and returns the output.
func (s *fixture) run(o release.Options) (string, error) {
	s.Helper()
	var out testbinary.Buffer
	err := s.runIn(s.Context(), &out, o)
	return out.String(), err
}

func (s *fixture) runIn(ctx context.Context, out io.Writer, o release.Options) error {
	server, err := release.NewServer(s.dev.Config)
	if err != nil {
		return err
	}
	o.Server, o.Out, o.Poll = server, out, 20*time.Millisecond
	if o.Workspace == "" {
		o.Workspace = "goes"
	}
	return release.Run(ctx, o)
}

// TestRelease releases an unbound workspace during a PDS outage, and interrupts the release several
// times. The records must remain, and other workspaces must not change.
func TestRelease(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	s.checkRefusals()
	s.populate("kept")
	if _, err := s.run(release.Options{}); !errors.Is(err, release.ErrNotGone) {
		t.Errorf("releasing a bound workspace returned %v, want ErrNotGone", err)
	}
	others, records := s.versions("default"), s.records()
	s.kcp.Shard(0).Unbind("goes")
	s.eventually("the workspace to be marked as gone", s.flagged)
	s.checkWorkspaceList()
	before := s.versions("goes")
	out, err := s.run(release.Options{DryRun: true})
	if err != nil || !strings.Contains(out, "infra/web: would release its contracts and be deleted; its record at://"+s.bob.DID) || !strings.Contains(out, "atprotorepo/bob: would be deleted last") {
		t.Errorf("the dry run did not print the expected plan: %v\n%s", err, out)
	}
	if after := s.versions("goes"); !maps.Equal(before, after) {
		t.Errorf("a dry run changed %v to %v", before, after)
	}

	s.pds.Stop()
	out, err = s.interrupted("infra/alices: marked for deletion", func(ctx context.Context) (bool, error) {
		cc, err := s.in("goes").ComputeContracts().Get(ctx, "infra-web-front", metav1.GetOptions{})
		return err == nil && cc.Spec.Release, err
	})
	if err == nil || !strings.Contains(err.Error(), "interrupted; remaining: ") || !strings.Contains(err.Error(), "rerun the command") || !strings.Contains(err.Error(), "infra-web-front (Held)") {
		t.Errorf("got %v, want an interruption that names the Held contract\n%s", err, out)
	}
	all := out
	if _, err := s.in("goes").ComputeContracts().Patch(t.Context(), "infra-web-front", types.MergePatchType, []byte(`{"status":{"phase":"Released"}}`), metav1.PatchOptions{}, "status"); err != nil {
		t.Fatal(err)
	}
	if out, err = s.interrupted("infra/web (its record must report the release", func(context.Context) (bool, error) { return true, nil }); err == nil {
		t.Errorf("the release ended although its record is outdated:\n%s", out)
	}
	if out, err = s.run(release.Options{Timeout: 2 * time.Minute, SkipPublish: true}); err != nil || !strings.Contains(out, "workspace goes is released") {
		t.Fatalf("the release did not finish: %v\n%s", err, out)
	}
	for _, want := range []string{
		"infracollection/alices: deleted; its objects are kept for now", "infra/web: marked for deletion", "infra/alices: marked for deletion",
		"computecontract/alone: marked for deletion", "waiting for ", "infra-web-front (Held)", "its status may be outdated",
	} {
		if !strings.Contains(all+out, want) {
			t.Errorf("the output lacks %q:\n%s", want, all+out)
		}
	}
	if left := s.versions("goes"); len(left) > 0 {
		t.Errorf("remaining objects = %v, want none", left)
	}
	if out, err = s.run(release.Options{}); err != nil || out != "workspace goes: no objects\n" {
		t.Errorf("a repeated release should find no objects: %v\n%s", err, out)
	}
	if after := s.versions("default"); !maps.Equal(after, others) {
		t.Errorf("objects in the default workspace = %v, want %v", after, others)
	}
	s.startPDS()
	if after := s.records(); !slices.Equal(after, records) {
		t.Errorf("records = %q, want %q", after, records)
	}
}

// checkRefusals checks that a workspace can be released without Force only if it is marked as gone.
// The default workspace and invalid names are rejected even with Force.
func (s *fixture) checkRefusals() {
	s.Helper()
	s.kcp.Shard(0).Bind("quiet", true) // Otherwise the controller would mark the workspace as gone after the grace period.
	s.credentials("quiet", "bob")
	s.repo("quiet", s.bobsRepo())
	if _, err := s.run(release.Options{Workspace: "quiet"}); !errors.Is(err, release.ErrNotGone) {
		s.Errorf("releasing an unmarked workspace returned %v, want ErrNotGone", err)
	}
	if _, err := s.in("quiet").Infras().Create(s.Context(), &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "kept"}}, metav1.CreateOptions{}); err != nil {
		s.Fatal(err)
	}
	if _, err := s.run(release.Options{Workspace: "quiet"}); !errors.Is(err, release.ErrNotGone) {
		s.Errorf("releasing a workspace with an unmarked Infra returned %v, want ErrNotGone", err)
	}
	if _, err := s.run(release.Options{Workspace: "quiet", Force: true, Timeout: 2 * time.Minute}); err != nil {
		s.Errorf("a forced release failed: %v", err)
	}
	if all := s.records(); !slices.Contains(all, s.bob.Handle+"/computer.socialweb.infra/kept") {
		s.Errorf("records = %q, want the Infra's record to remain", all)
	}
	server, err := release.NewServer(s.dev.Config)
	if err != nil {
		s.Fatal(err)
	}
	before := s.versions("*")
	for _, ws := range []string{"default", "*", "", "a/b", "A", "..", "x.y"} {
		if err := release.Run(s.Context(), release.Options{Server: server, Workspace: ws, Force: true, Out: &testbinary.Buffer{}}); err == nil {
			s.Errorf("%q was accepted", ws)
		}
	}
	if after := s.versions("*"); !maps.Equal(after, before) {
		s.Errorf("objects after the rejected releases = %v, want %v", after, before)
	}
}

// checkWorkspaceList checks the object counts that Server.Workspaces returns.
func (s *fixture) checkWorkspaceList() {
	s.Helper()
	server, err := release.NewServer(s.dev.Config)
	if err != nil {
		s.Fatal(err)
	}
	all, err := server.Workspaces(s.Context())
	if err != nil || len(all) != 2 || all[0].Name != "default" || all[1].Name != "goes" {
		s.Fatalf("Workspaces = %+v, %v; want default and goes", all, err)
	}
	own, goes := all[0], all[1]
	if own.Gone() || own.Flagged != 0 || own.Objects["infras"] != 1 || own.Objects["atprotorepos"] != 1 {
		s.Errorf("default workspace = %+v, want one Infra and one AtprotoRepo, not gone", own)
	}
	if !goes.Gone() || goes.Reporting != 6 || goes.Objects["infras"] != 3 || goes.Objects["ephemeralinfras"] != 1 ||
		goes.Objects["infracollections"] != 1 || goes.Objects["computecontracts"] != 2 || goes.Objects["atprotorepos"] != 2 {
		s.Errorf("unbound workspace = %+v, want it to be gone, with all populated objects", goes)
	}
}

// credentials stores bob's credentials in a workspace, under the given name.
func (s *fixture) credentials(ws, name string) {
	s.Helper()
	dir := filepath.Join(s.data, "credentials", ws, name)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		s.Fatal(err)
	}
	for file, text := range map[string]string{"identifier": s.bob.DID, "password": s.bob.Password, "pds": s.pds.URL} {
		if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
			s.Fatal(err)
		}
	}
}
