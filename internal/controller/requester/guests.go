package requester

import (
	"context"
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/internal/controller/guestlogin"
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// guestTimeout limits the duration of one exchange with a guest.
	guestTimeout = 20 * time.Second
	// lastLogTimeout limits how long the attempt to store a log delays a release.
	lastLogTimeout = 10 * time.Second
	// maxLog is the number of bytes that are kept from the end of a guest's log.
	maxLog = 1_000_000
)

// sshGuests implements Guests over SSH.
type sshGuests struct {
	api     *apiClient
	pool    *guestlogin.Guests
	secrets Secrets
}

// Check implements Guests.
func (v sshGuests) Check(ctx context.Context, c *v1alpha1.ComputeContract) error {
	ctx, cancel := context.WithTimeout(ctx, guestTimeout)
	defer cancel()
	g, release, err := v.pool.Borrow(ctx, c)
	if err != nil {
		return err
	}
	defer release()
	if _, err := g.Status(ctx); err != nil {
		return err
	}
	return checkNewGuest(ctx, c, g)
}

// Sync implements Guests.
func (v sshGuests) Sync(ctx context.Context, k Key, c *v1alpha1.ComputeContract) (*guest.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, guestTimeout)
	defer cancel()
	var secrets map[string][]byte
	if c.Status.Phase == v1alpha1.ComputeRequesting {
		var err error
		if secrets, err = secretOf(ctx, v.secrets, k.Workspace, c); err != nil {
			return nil, err
		}
	}
	g, release, err := v.pool.Borrow(ctx, c)
	if err != nil {
		return nil, err
	}
	defer release()
	var status *guest.Status
	if compute.Adopted(c) {
		status, err = g.Status(ctx)
	} else {
		status, err = g.Configure(ctx, guest.Configuration{
			InstanceID: recovery.KeyOf(c.Status.Attempt), Hostname: hostname(c), UserData: c.Spec.UserData, SSHAuthorizedKeys: c.Spec.SSHAuthorizedKeys,
			Secrets: secrets,
		})
	}
	if err != nil {
		return nil, err
	}
	hasLog := c.Spec.UserData != "" || c.Spec.Prepare != "" || compute.Adopted(c)
	if !status.Finished() || !hasLog {
		return status, nil
	}
	// Save the log before sending the acknowledgment. If the guest has powered itself off, it is
	// deleted after the acknowledgment.
	if err := v.keepLog(ctx, c, g); err != nil {
		return nil, err
	}
	return status, g.Acknowledge(ctx)
}

// KeepLog implements Guests.
func (v sshGuests) KeepLog(ctx context.Context, c *v1alpha1.ComputeContract) error {
	ctx, cancel := context.WithTimeout(ctx, lastLogTimeout)
	defer cancel()
	g, release, err := v.pool.Borrow(ctx, c)
	if err != nil {
		return err
	}
	defer release()
	return v.keepLog(ctx, c, g)
}

// interruptsJob reports whether a new status starts to release the guest of an EphemeralInfra while its user data runs.
// Only the log can then show how far the user data had come.
func interruptsJob(c *v1alpha1.ComputeContract, next *v1alpha1.ComputeContractStatus) bool {
	owner := v1alpha1.ControllerOf(c)
	runs := compute.Held(c) && compute.Reason(c, v1alpha1.ConditionConfigured) == v1alpha1.ReasonUserDataRuns
	return runs && c.Spec.Release && next.Phase == v1alpha1.ComputeReleasing && owner != nil && owner.Kind == "EphemeralInfra"
}

// keepLog stores the guest's log with the contract, so that the log outlives the guest.
func (v sshGuests) keepLog(ctx context.Context, c *v1alpha1.ComputeContract, g *client.Client) error {
	reading, cancel := context.WithTimeout(ctx, guestTimeout/2) // leaves time to store the log
	defer cancel()
	kept, err := g.LogTail(reading, maxLog)
	if err != nil {
		return err
	}
	return v.api.keepLog(ctx, c, kept)
}

// hostname returns spec.vmName, or a name derived from the contract.
func hostname(c *v1alpha1.ComputeContract) string {
	if c.Spec.VMName != "" {
		return c.Spec.VMName
	}
	name := c.Labels[v1alpha1.LabelContract]
	if name == "" {
		name = c.Name
	}
	return strings.TrimRight(name[:min(len(name), 63)], "-.")
}
