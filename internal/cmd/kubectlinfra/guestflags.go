package kubectlinfra

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/internal/guest/userdata"
	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/util/textfile"
	"socialweb.computer/infra-apiserver/internal/util/units"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// defaultReadyTimeout is the default of --timeout. The requester has the same default.
const defaultReadyTimeout = 10 * time.Minute

// guestFlags contains the flags that `kubectl infra run` and `kubectl infra create` share.
type guestFlags struct {
	sizeFlags
	image, userData         string
	architecture, isolation string
	bidders                 []string
	timeout                 time.Duration
	quiet                   bool
}

func (o *guestFlags) addFlags(flags *pflag.FlagSet, timeoutHelp string) {
	o.addPlacementFlags(flags)
	flags.StringVar(&o.userData, "user-data", "", "File with a cloud-config or a script that the guest applies at its first start.")
	flags.DurationVar(&o.timeout, "timeout", defaultReadyTimeout, timeoutHelp)
	flags.BoolVarP(&o.quiet, "quiet", "q", false, "Do not print progress messages.")
}

// addPlacementFlags adds the flags for the guest's size and host.
func (o *guestFlags) addPlacementFlags(flags *pflag.FlagSet) {
	flags.StringVar(&o.image, "image", "", "Name of the image in the bidder's offering. Defaults to the bidder's first image.")
	flags.StringVar(&o.architecture, "architecture", "", "Processor architecture that the guest must have: amd64 or arm64. By default, any will do.")
	flags.StringVar(&o.isolation, "isolation", "", "Set to vm to require a virtual machine with hardware virtualization. By default, a container will do.")
	o.addSizeFlags(flags, "By default, the bidder chooses.")
	flags.StringSliceVar(&o.bidders, "bidder", nil, "Accounts (handles or DIDs) that may host the guest. Defaults to those that the installation allows.")
}

// sizeFlags contains the flags for the size of a guest.
type sizeFlags struct{ cpu, memory, storage resource.QuantityValue }

func (o *sizeFlags) addSizeFlags(flags *pflag.FlagSet, defaultHelp string) {
	flags.Var(&o.cpu, "cpu", "Number of cores. "+defaultHelp)
	flags.Var(&o.memory, "memory", "Memory, such as 2Gi. "+defaultHelp)
	flags.Var(&o.storage, "storage", "Size of the disk, such as 20Gi. "+defaultHelp)
}

func (o *sizeFlags) resources(cmd *cobra.Command) v1alpha1.ComputeResources {
	given := func(flag string, value *resource.QuantityValue) *resource.Quantity {
		if !cmd.Flags().Changed(flag) {
			return nil
		}
		return &value.Quantity
	}
	return v1alpha1.ComputeResources{CPU: given("cpu", &o.cpu), Memory: given("memory", &o.memory), Storage: given("storage", &o.storage)}
}

func checkTTL(cmd *cobra.Command, ttl time.Duration) error {
	if err := provision.CheckTTL(ttl); err != nil {
		return usage(cmd, "invalid --ttl %v", err)
	}
	return nil
}

func (o *guestFlags) checkTimeout(cmd *cobra.Command) error {
	if o.timeout < time.Second || o.timeout > 24*time.Hour {
		return usage(cmd, "invalid --timeout %s: use 1s to 24h", units.FormatDuration(o.timeout))
	}
	return nil
}

func (o *guestFlags) progress(s Streams) *progress { return s.newProgress(o.quiet) }

// guest returns the guest that the flags describe.
func (o *guestFlags) guest(cmd *cobra.Command, f *factory) (provision.GuestOptions, error) {
	guest := provision.GuestOptions{Image: o.image, Architecture: o.architecture, Isolation: o.isolation, ReadyTimeout: o.timeout}
	if !slices.Contains([]string{"", v1alpha1.ArchitectureAMD64, v1alpha1.ArchitectureARM64}, o.architecture) {
		return guest, usage(cmd, "invalid --architecture %q: use amd64 or arm64", o.architecture)
	}
	if o.isolation != "" && o.isolation != v1alpha1.IsolationVM {
		return guest, usage(cmd, "invalid --isolation %q: use vm, or omit the flag to accept any kind of guest", o.isolation)
	}
	var err error
	if guest.Bidders, err = f.clusterIdentities().ResolveAccounts(cmd.Context(), o.bidders); err != nil {
		return guest, fmt.Errorf("--bidder %w", err)
	}
	if guest.UserData, err = readScript("--user-data", o.userData, "a cloud-config or a script"); err != nil {
		return guest, err
	}
	if err := userdata.Validate([]byte(guest.UserData)); err != nil {
		return guest, fmt.Errorf("--user-data %q: %w; no guest was requested, so correct the file and try again", o.userData, err)
	}
	if o.userData != "" && guest.UserData == "" {
		return guest, fmt.Errorf("--user-data %q is empty, so no guest was requested: specify a cloud-config or a script, or omit the flag", o.userData)
	}
	guest.Resources = o.resources(cmd)
	return guest, nil
}

// readScript returns the text of the file that a flag names, or "" without a name.
func readScript(flag, name, expected string) (string, error) {
	if name == "" {
		return "", nil
	}
	data, err := textfile.Read(name)
	if errors.Is(err, textfile.ErrTooLarge) || len(data) > model.MaxScriptBytes {
		return "", fmt.Errorf("%s %q is larger than %d KiB: specify %s that downloads large files instead of containing them", flag, name, model.MaxScriptBytes>>10, expected)
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w: specify a readable file", flag, err)
	}
	if !utf8.Valid(data) {
		return "", fmt.Errorf("%s %q is not UTF-8 text: specify %s, saved as UTF-8", flag, name, expected)
	}
	return string(data), nil
}

// await reports the progress until the guest is ready, and returns the deployment.
func (o *guestFlags) await(ctx context.Context, c *client.Client, g client.DeclaredGuest, p *progress) (*client.Deployment, error) {
	ctx, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	current, err := c.AwaitReady(ctx, g, &client.DataOptions{Report: p.update})
	if _, late := errors.AsType[*client.TimeoutError](err); late {
		return nil, fmt.Errorf("the guest was not ready after %s, so raise --timeout, or fix the cause: %w", o.timeout, err)
	}
	return current, err
}
