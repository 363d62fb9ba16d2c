package kubectlinfra

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const unknownCell = "<unknown>"

// listKeptDisks runs `kubectl infra undelete` without arguments.
func (f *factory) listKeptDisks(ctx context.Context, s Streams) error {
	c, err := f.client()
	if err != nil {
		return err
	}
	disks, err := c.KeptDisks(ctx, "")
	if err != nil {
		return err
	}
	if len(disks) == 0 {
		fmt.Fprintln(s.Err, "No kept disks found.")
		return nil
	}
	var deployments []*client.Deployment
	for _, k := range []*client.Kind{client.Infras, client.EphemeralInfras} {
		if err := c.Each(ctx, k, metav1.ListOptions{}, func(o runtime.Object) { deployments = append(deployments, client.AsDeployment(o)) }); err != nil {
			return err
		}
	}
	hosts := make([]string, len(disks))
	for i := range disks {
		hosts[i] = disks[i].Bidder
	}
	return printKeptDisks(s.Out, s.Clock.Now(), disks, deployments, f.clusterIdentities().Handles(ctx, hosts))
}

func printKeptDisks(w io.Writer, now time.Time, disks []client.KeptDisk, deployments []*client.Deployment, handles map[string]string) error {
	rows := [][]string{{"AWARD", "NAME", "CONTRACT", "HOST", "SIZE", "CREATED", "ENDED", "KEPT UNTIL"}}
	for i := range disks {
		disk := &disks[i]
		name, contract, known := disk.LastUse(deployments)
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
