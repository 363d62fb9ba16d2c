//go:build linux

package runner

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"time"

	"socialweb.computer/infra-apiserver/internal/compose/docker"
	"socialweb.computer/infra-apiserver/internal/compose/statedir"
	"socialweb.computer/infra-apiserver/internal/compose/verdict"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/model/projectreport"
)

// switchTo makes a staged revision the active one, and creates its containers. It returns warnings that last.
func (r *Runner) switchTo(ctx context.Context, a *verdict.Attempt, log io.Writer) (warnings []string, _ error) {
	// Docker completes a stop that its caller has abandoned, so the next attempt would misjudge that container.
	ctx, cancel := linger(ctx, project.StopTimeout)
	defer cancel()
	w, err := r.look(ctx, false)
	if err == nil {
		err = r.adoptVolumes(w)
	}
	if err != nil {
		return nil, err
	}
	old := w.revision
	if old.id != a.Revision && len(w.Containers) > 0 {
		r.keepLogs(ctx, old)
	}
	v, err := r.revision(a.Revision)
	if err != nil {
		return nil, err
	}
	if err := r.createDirectories(v); err != nil {
		return nil, err
	}
	stuck := w.StuckContainers()
	if pending := r.store().Pending(); pending != nil { // Many programs exit with an error when they are stopped.
		maps.DeleteFunc(stuck, func(id, service string) bool {
			return slices.Contains(pending.Paused, service) && !w.Crashes[id].Repeated
		})
	}
	if err := r.replaceData(ctx, old, v, log); err != nil {
		return nil, err
	}
	if warnings, err = r.updateUploads(ctx, old, v); err != nil {
		return nil, err
	}
	if a.Requested() && v.lastUpdate().Kind != project.Revert {
		_ = r.noteMissedEdits(old, v) // A full disk must not prevent a rollback, and this deploy learns of the edits anyway.
	}
	unapplied, err := r.applyTransfers(ctx, old, v)
	if err != nil {
		return nil, err
	}
	warnings = append(warnings, unapplied...)
	if err := r.writeLock(ctx, v); err != nil {
		return nil, err
	}
	if err := r.removeOutdated(ctx, old, v, log); err != nil {
		return nil, err
	}
	if err := r.activate(old, v); err != nil {
		return nil, err
	}
	if err := r.create(ctx, v, log); err != nil {
		return nil, err
	}
	if u := v.lastUpdate(); u.StartsAll(a) {
		err = r.recreate(ctx, v, stuck, log)
	}
	return warnings, err
}

// recreate replaces the stuck containers that Compose has kept. Compose gives their volumes to the new ones.
func (r *Runner) recreate(ctx context.Context, v *revision, stuck map[string]string, log io.Writer) error {
	if len(stuck) == 0 {
		return nil
	}
	containers, err := r.docker.Containers(ctx, v.name)
	if err != nil {
		return err
	}
	var names []string
	for _, s := range v.services {
		if slices.ContainsFunc(verdict.ContainersOf(s.name, containers), func(c docker.Container) bool { return stuck[c.ID] != "" }) {
			fmt.Fprintf(log, "Recreating %s with its volumes, because its container has crashed\n", s.name)
			names = append(names, s.name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	dependents := slices.Sorted(maps.Keys(v.dependents(names))) // They may share the network of a container.
	return r.create(ctx, v, log, slices.Concat([]string{"--force-recreate", "--"}, names, dependents)...)
}

// storedGuard can be among the directories of a stored revision. It is only a marker, and cannot be created.
const storedGuard = "/proc/this project requires a newer infra-controller"

func (r *Runner) createDirectories(v *revision) error {
	for _, dir := range v.lines("directories") {
		if _, err := os.Lstat(r.Path(dir)); err == nil || dir == storedGuard { // A service can also mount a file.
			continue
		}
		if err := os.MkdirAll(r.Path(dir), 0o755); err != nil { //nolint:gosec // Docker would create it with this mode
			return err
		}
	}
	return nil
}

// linger returns a context that ends some time after its parent.
func linger(parent context.Context, delay time.Duration) (context.Context, func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(parent))
	stop := context.AfterFunc(parent, func() { time.AfterFunc(delay, cancel) })
	return ctx, func() {
		stop()
		cancel()
	}
}

func (r *Runner) observe(ctx context.Context, v *revision) (o observed, err error) {
	if o.containers, err = r.docker.Containers(ctx, v.name); err != nil {
		return o, err
	}
	if o.volumes, err = r.docker.Volumes(ctx); err != nil {
		return o, err
	}
	o.networks, err = r.docker.Networks(ctx, v.name)
	return o, err
}

// stop stops containers in the reverse order of their dependencies.
func (r *Runner) stop(ctx context.Context, v *revision, containers []docker.Container) (err error) {
	for _, group := range stopOrder(v, containers) {
		var stops sync.WaitGroup
		errs := make([]error, len(group))
		for i := range group {
			stops.Go(func() { errs[i] = r.docker.Stop(ctx, group[i].ID) })
		}
		stops.Wait()
		err = errors.Join(err, errors.Join(errs...))
	}
	return err
}

func (r *Runner) removeOutdated(ctx context.Context, old, v *revision, log io.Writer) error {
	o, err := r.observe(ctx, v)
	if err != nil {
		return err
	}
	plan := planSwitch(old, v, o)
	if err := r.stop(ctx, old, slices.Concat(plan.containers, verdict.Detached(old.verdictServices(), o.containers))); err != nil {
		return err
	}
	for i := range plan.containers {
		if err := r.docker.Remove(ctx, plan.containers[i].ID); err != nil {
			return err
		}
	}
	for _, name := range plan.volumes {
		if err := r.docker.RemoveVolume(ctx, name); err != nil {
			return fmt.Errorf("the volume %s cannot get its new options: %w", name, err)
		}
	}
	for _, name := range plan.networks {
		if err := r.docker.RemoveNetwork(ctx, name); err != nil && v.network(name) != nil {
			return fmt.Errorf("the network %s cannot get its new options: %w", name, err)
		} else if err != nil {
			fmt.Fprintf(log, "Warning: the unused network %s remains: %v\n", name, err)
		}
	}
	return nil
}

// activate links a revision. If it was not active, the kind of its update decides which migrations run.
func (r *Runner) activate(old, v *revision) error {
	if r.revisionOf(active) != v.id {
		if err := r.Remove(v.file("backup")); err != nil {
			return err
		}
		kept, err := keptMigrations(old, v, r.now())
		if err != nil {
			return err
		}
		if err := r.WriteJSON(v.file(migrationsFile), kept); err != nil {
			return err
		}
		if old.id != "" && old.lastUpdate().State != projectreport.RollingBack { // A retry can overtake a rollback.
			if err := r.Remove(old.file(updateFile)); err != nil {
				return err
			}
		}
		if statedir.Exists(r.Local(inheritedFile)) && old.id != "" && old.hasOtherImages(v) {
			if err := r.Write(r.Volatile(restoredFile), []byte(v.id)); err != nil {
				return err
			}
		}
		r.retireToken()
		if err := r.Link(r.State(active), v.id); err != nil {
			return err
		}
	}
	return r.Remove(v.file(stagedFile))
}

// routineOutput matches Compose's progress, and its advice against the volumes that a clone has received.
var routineOutput = regexp.MustCompile(`(?m)^( (Container|Network|Volume) \S+  \w+|.*but was created for project.*)\n`)

// create lets Compose create the containers, and adjusts them in ways that Compose does not notice.
func (r *Runner) create(ctx context.Context, v *revision, log io.Writer, args ...string) error {
	var output bytes.Buffer
	err := r.docker.Compose(ctx, &output, append(v.composeArgs("create", "--pull", "never"), args...)...)
	fmt.Fprint(log, routineOutput.ReplaceAllString(output.String(), ""))
	if err != nil {
		return err
	}
	containers, err := r.docker.Containers(ctx, v.name)
	if err != nil {
		return err
	}
	// The value is "max" or absent unless the guest is a container on a host with cgroup v2.
	memory, _ := strconv.ParseInt(statedir.Text(r.Path("/sys/fs/cgroup/memory.max")), 10, 64)
	for _, c := range slices.DeleteFunc(containers, func(c docker.Container) bool { return c.OneOff() }) {
		if c.HostConfig.RestartPolicy.Name == "always" { // Docker would start it at boot, before its dependencies.
			if err := r.docker.Update(ctx, c.ID, docker.Update{RestartPolicy: docker.RestartPolicy{Name: "unless-stopped"}}); err != nil {
				return err
			}
		}
		if c.State.Status == docker.Created && c.HostConfig.Memory == 0 && memory > 0 { // Runtimes size their heaps from it.
			if err := r.docker.Update(ctx, c.ID, docker.Update{Memory: memory, MemorySwap: -1}); err != nil {
				fmt.Fprintf(log, "Warning: the service %s does not learn the size of the guest's memory: %v\n", c.Service(), err)
			}
		}
	}
	return nil
}
