package guestdata

import (
	"context"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	hostingv1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// AnnotationBackupsOnSameDisk is "true" on the ComputeOffer of a standalone service whose default backup location is on the disk of its guests.
const AnnotationBackupsOnSameDisk = "hosting.socialweb.computer/backups-on-same-disk"

// ExportKeyAdvice is the warning for a recovery key that has never been exported.
const ExportKeyAdvice = "only this installation has its recovery key, without which nobody can read the backups. " +
	"Save it in a password manager: kubectl infra recovery-key export"

const sameDiskAdvice = "the backups are on the same disk as the guest, so they would be lost together. " +
	"Store them elsewhere: sudo infra-apiserver standalone setup --backups URL"

// KeyNeverExported returns false if the user may not export the key.
func KeyNeverExported(ctx context.Context, c *client.Client) (bool, error) {
	response, err := c.Recovery().Keys(ctx, recovery.KeyRequest{Check: true})
	if client.IsOutage(err) {
		return false, err
	}
	return response.NeverExported, nil
}

// RecoveryWarnings says why a guest's backups would not survive the loss of a machine.
func RecoveryWarnings(ctx context.Context, c *client.Client, g client.DeclaredGuest, contracts *client.Client) (warnings []string) {
	if !g.Deployment.HasData(g.Contract) || RepositoryOf(g).Secret.Name != "" {
		return nil
	}
	if p, err := c.CachedPair(ctx, g, contracts); err == nil && p.Current != nil && sharesDiskWithBackups(ctx, contracts, p.Current.Status.Winner) {
		warnings = append(warnings, sameDiskAdvice)
	}
	if never, err := KeyNeverExported(ctx, contracts); err != nil {
		warnings = append(warnings, "the server cannot tell whether you have saved the recovery key. If not, run: kubectl infra recovery-key export")
	} else if never {
		warnings = append(warnings, ExportKeyAdvice)
	}
	return warnings
}

// RecoveryReminder returns one line in place of some RecoveryWarnings, or "". It names the command that shows them all.
func RecoveryReminder(warnings []string) string {
	const reminder = "The backups would not survive the loss of the server. For the remedy, run: "
	switch {
	case slices.Contains(warnings, sameDiskAdvice):
		return reminder + "sudo infra-apiserver standalone status"
	case slices.Contains(warnings, ExportKeyAdvice):
		return reminder + "kubectl infra status"
	case len(warnings) > 0: // No other command shows this warning.
		return warnings[0]
	}
	return ""
}

func sharesDiskWithBackups(ctx context.Context, c *client.Client, host string) bool {
	offers, err := c.Hosting.ComputeOffers().List(ctx, metav1.ListOptions{ResourceVersion: "0"})
	return err == nil && slices.ContainsFunc(offers.Items, func(o hostingv1.ComputeOffer) bool {
		return o.Status.DID == host && o.Annotations[AnnotationBackupsOnSameDisk] == "true"
	})
}
