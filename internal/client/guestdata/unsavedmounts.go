package guestdata

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/guestaccess"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// unsavedMountsTimeout limits how long a guest that does not answer can delay its end.
	unsavedMountsTimeout = 10 * time.Second
	maxNamedMounts       = 10
)

// WarnOfUnsavedMounts names the mounts of a Compose project whose files end with the guests of the given contracts.
// The client must serve the ComputeContracts.
func WarnOfUnsavedMounts(ctx context.Context, c *client.Client, d *client.Deployment, contracts []string, warn func(string)) {
	switch names, err := nameUnsavedMounts(ctx, c, d, contracts); {
	case err != nil:
		warn(fmt.Sprintf("the guest of %s has not listed its mounts; if a service mounts an absolute path outside data.paths, the files there end with the guest", d.Name))
	case names != "":
		warn(fmt.Sprintf("%s loses the files in %s with its guest, because they are not backed up; "+
			"to keep them, first add their directories to data.paths: kubectl edit infra %[1]s", d.Name, names))
	}
}

// nameUnsavedMounts returns the names of those mounts, or "".
func nameUnsavedMounts(ctx context.Context, c *client.Client, d *client.Deployment, contracts []string) (string, error) {
	if !d.IsProject() || !d.HasData(client.GuestContract) || !slices.Contains(contracts, client.GuestContract) {
		return "", nil
	}
	ctx, cancel := context.WithTimeout(ctx, unsavedMountsTimeout)
	defer cancel()
	p, err := c.DeclaredPair(ctx, client.DeclaredGuest{Deployment: d, Contract: client.GuestContract})
	switch {
	case err != nil || !p.Running():
		return "", err
	case compute.StopBackup(p.Current) != "" && !compute.Data(p.Current).MountsUnknown:
		return nameUserMounts(compute.Data(p.Current).UnsavedMounts), nil
	case compute.Unreachable(p.Current) || compute.Stopped(p.Current):
		return "", client.ErrGuestUnreachable
	}
	conn, err := guestaccess.Dial(ctx, c, client.DirectGuest{ComputeContract: p.Current})
	if err != nil {
		return "", err
	}
	defer conn.Close() //nolint:errcheck // the result is known
	paths, err := conn.UnsavedMounts(ctx, p.Spec.Data.Paths)
	return nameUserMounts(paths), err
}

// nameUserMounts lists paths. They come from the guest, so it omits invalid ones.
func nameUserMounts(paths []string) string {
	var names []string
	for _, path := range paths {
		if v1alpha1.CheckDataPath(path) == nil {
			names = append(names, strconv.Quote(path))
		}
	}
	if len(names) > maxNamedMounts {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNamedMounts], ", "), len(names)-maxNamedMounts)
	}
	return strings.Join(names, ", ")
}

// confirmReplacement is like ConfirmChange, for a change that replaces a running guest. Its warning also appears if nobody is asked.
func confirmReplacement(ctx context.Context, o *client.DataOptions, p *client.GuestPair, format string, args ...any) error {
	WarnOfUnsavedMounts(ctx, o.Contracts, p.Deployment, []string{p.Contract}, o.Warn)
	return o.ConfirmChange(ctx, format, args...)
}

// confirmHandover is like confirmReplacement, for a move or a resize. The user expects such a change to keep the
// project's files, so it is refused if it would lose some. If the guest does not tell, the move itself waits until it does.
func confirmHandover(ctx context.Context, o *client.DataOptions, p *client.GuestPair, format string, args ...any) error {
	if o.Force || compute.Notice(p.Current) != nil {
		return confirmReplacement(ctx, o, p, format, args...)
	}
	switch names, err := nameUnsavedMounts(ctx, o.Contracts, p.Deployment, []string{p.Contract}); {
	case err != nil:
		o.Warn("the guest of " + p.Deployment.Name + " has not listed its mounts, so the move waits until it shows that all of them are backed up")
	case names != "":
		return fmt.Errorf("nothing was changed, because %s would lose the files in %s, which are not backed up: "+
			"add their directories to data.paths with `kubectl edit infra %[1]s`, or deploy the project without these mounts", p.Deployment.Name, names)
	}
	return o.ConfirmChange(ctx, format, args...)
}
