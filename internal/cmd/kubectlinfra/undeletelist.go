package kubectlinfra

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const unknownCell = "<unknown>"

// keptDisk is a disk that a host keeps for the account of an AtprotoRepo.
type keptDisk struct {
	recovery.KeptDisk
	repo string
}

// keptDisks lists the kept disks of the workspace's accounts. If award is not empty, it returns that award's disk.
func (c *client) keptDisks(ctx context.Context, award string) ([]keptDisk, error) {
	repos, err := c.ownRepos(ctx)
	if err != nil {
		return nil, err
	}
	var all []keptDisk
	for _, repo := range repos {
		disks, err := c.recovery().KeptDisks(ctx, repo, award)
		if err != nil {
			return nil, err
		}
		for i := range disks {
			if !slices.ContainsFunc(all, func(d keptDisk) bool { return d.Key == disks[i].Key }) {
				all = append(all, keptDisk{disks[i], repo})
			}
		}
	}
	return all, nil
}

// recordTarget returns the deployment whose record the disk's award refers to. ok is false for a
// private deployment, which has no record.
func (k *keptDisk) recordTarget() (t target, ok bool) {
	if k.Subject == nil || k.Subject.Record == "" {
		return target{}, false
	}
	_, key := market.SplitURI(k.Subject.Record)
	if key.Collection == lexicons.EphemeralInfra {
		return target{ephemeralInfras, key.RKey}, true
	}
	return target{infras, key.RKey}, true
}

// contractIn returns the contract of the deployment t that last used the disk, or an empty string.
// d is nil if the deployment no longer exists. The award of a private deployment contains only a
// digest of the contract's name, which is compared with the declared contracts and with candidate.
func (k *keptDisk) contractIn(t target, d *deployment, candidate string) string {
	named, public := k.recordTarget()
	switch {
	case public && (named == t || d != nil && d.status.Record != nil && d.status.Record.URI == k.Subject.Record):
		return k.Subject.Contract
	case public || d == nil:
		return ""
	}
	for _, name := range append(d.declared(), candidate) {
		if d.requestedPrivately(k.Award, name) {
			return name
		}
	}
	return ""
}

// names returns the deployment and the contract that last used the disk, in the form of command-line
// arguments. known is false if the disk belonged to a private deployment that is not in deployments.
func (k *keptDisk) names(deployments []*deployment) (name, contract string, known bool) {
	for _, d := range deployments {
		if d != nil && k.contractIn(d.target, d, "") != "" {
			return d.arg(), k.contractIn(d.target, d, ""), true
		}
	}
	if t, ok := k.recordTarget(); ok {
		return t.arg(), k.Subject.Contract, true
	}
	return "", "", false
}

// listKeptDisks runs `kubectl infra undelete` without arguments.
func (f *factory) listKeptDisks(ctx context.Context, s Streams) error {
	c, err := f.client()
	if err != nil {
		return err
	}
	disks, err := c.keptDisks(ctx, "")
	if err != nil {
		return err
	}
	if len(disks) == 0 {
		fmt.Fprintln(s.Err, "No kept disks found.")
		return nil
	}
	var deployments []*deployment
	for _, k := range []*kind{infras, ephemeralInfras} {
		if err := c.each(ctx, k, metav1.ListOptions{}, func(o runtime.Object) { deployments = append(deployments, asDeployment(o)) }); err != nil {
			return err
		}
	}
	hosts := make([]string, len(disks))
	for i := range disks {
		hosts[i] = disks[i].Bidder
	}
	return printKeptDisks(s.Out, s.Clock.Now(), disks, deployments, f.clusterIdentities().handles(ctx, hosts))
}

func printKeptDisks(w io.Writer, now time.Time, disks []keptDisk, deployments []*deployment, handles map[string]string) error {
	rows := [][]string{{"AWARD", "NAME", "CONTRACT", "HOST", "SIZE", "CREATED", "ENDED", "KEPT UNTIL"}}
	for i := range disks {
		disk := &disks[i]
		name, contract, known := disk.names(deployments)
		if !known {
			name, contract = unknownCell, unknownCell
		}
		until := "<the host's PDS is unavailable>"
		switch disk.State {
		case recovery.DiskKept:
			until = keptUntilCell(now, disk.KeptUntil)
		case recovery.DiskEnding:
			until = "<the host has not answered>"
		}
		size := ptr.Deref(disk.Contract.Resources, v1alpha1.ComputeResources{})
		rows = append(rows, []string{
			plain(disk.Key), plain(name), plain(contract), plain(cmp.Or(handles[disk.Bidder], disk.Bidder)),
			sizeCell(size.CPU, size.Memory, size.Storage), agoCell(now, disk.DiskCreatedAt), agoCell(now, disk.EndedAt), until,
		})
	}
	return table(w, rows)
}

func sizeCell(cpu, memory, storage *resource.Quantity) string {
	var parts []string
	for i, q := range []*resource.Quantity{cpu, memory, storage} {
		if q != nil {
			parts = append(parts, []string{"cpu=", "memory=", "storage="}[i]+q.String())
		}
	}
	return cmp.Or(strings.Join(parts, ","), "default")
}

func agoCell(now, at time.Time) string {
	if at.IsZero() {
		return unknownCell
	}
	return duration.HumanDuration(max(now.Sub(at), 0)) + " ago"
}

func keptUntilCell(now, until time.Time) string {
	return fmt.Sprintf("%s (%s left)", until.UTC().Format(time.RFC3339), duration.HumanDuration(max(until.Sub(now), 0)))
}
