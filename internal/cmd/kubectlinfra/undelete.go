package kubectlinfra

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"k8s.io/utils/clock"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// unnamedContract is the name for a recreated contract whose original name is unknown.
const unnamedContract = "main"

// undeleteOptions selects a kept disk and the contract that receives its guest.
type undeleteOptions struct {
	target target
	// contract may be empty. The contract that last used the disk is then chosen.
	contract string
	// award selects the disk. It may be empty if only one disk matches.
	award string
	// replace allows ending the contract's current guest.
	replace bool
	// messages receives warnings and progress messages.
	messages io.Writer
	clock    clock.PassiveClock
}

// undeletion restores one guest from a kept disk.
type undeletion struct {
	undeleteOptions
	client *client
}

// undelete restores a guest from a kept disk, and waits until it is deployed. It returns the
// deployment and the contract that received the guest, which can differ from the options.
func (c *client) undelete(ctx context.Context, o undeleteOptions) (t target, contract string, err error) {
	u := &undeletion{undeleteOptions: o, client: c}
	err = u.run(ctx)
	return u.target, u.contract, err
}

// ambiguousDiskError means that several kept disks match an undelete.
type ambiguousDiskError struct {
	disks []keptDisk
	// deployment is nil if the deployment does not exist.
	deployment *deployment
	selection  string
}

// Error implements error.
func (e *ambiguousDiskError) Error() string {
	return fmt.Sprintf("%d kept disks match %s: choose one with --award", len(e.disks), e.selection)
}

// runUndelete restores a guest and prints the result. If several disks match, it lists them.
func runUndelete(ctx context.Context, c *client, o undeleteOptions, s Streams) error {
	t, contract, err := c.undelete(ctx, o)
	if ambiguous, ok := errors.AsType[*ambiguousDiskError](err); ok {
		return cmp.Or(printKeptDisks(s.Err, s.Clock.Now(), ambiguous.disks, []*deployment{ambiguous.deployment}, nil), err)
	}
	if err == nil {
		_, err = fmt.Fprintf(s.Out, "%s contract/%s undeleted\n", t, contract)
	}
	return err
}

// newUndelete returns `kubectl infra undelete`.
func newUndelete(f *factory, s Streams) *cobra.Command {
	u := undeleteOptions{messages: s.Err, clock: s.Clock}
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "undelete [(NAME | TYPE/NAME) [CONTRACT]]",
		Short: "List kept disks, or bring an ended guest back",
		Long: "Bring an ended guest back from the disk that its host has kept. Without arguments, list the kept disks.\n\n" +
			"The guest has its old files, host key, image, size and ports, but may get other addresses. Its user data does not run again. " +
			"A missing contract is created with onPowerOff: Stop, and a missing deployment is created as a private Infra. " +
			"The guest of an EphemeralInfra that has ended also returns in an Infra.",
		Example: "  kubectl infra undelete\n  kubectl infra undelete web front\n  kubectl infra undelete web front --award AWARD --replace",
		Args:    cobra.MaximumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			switch {
			case len(args) == 0 && (u.award != "" || u.replace):
				return usage(cmd, "specify the deployment that gets the guest, as in `kubectl infra undelete NAME --award AWARD`")
			case len(args) == 0:
				return f.listKeptDisks(cmd.Context(), s)
			case timeout <= 0:
				return usage(cmd, "--timeout must be positive, got %s", timeout)
			case len(args) == 2 && len(validation.IsDNS1123Label(args[1])) > 0:
				return usage(cmd, "contract %q is not a valid name: use at most 63 lower case letters, digits and '-'", args[1])
			case len(args) == 2:
				u.contract = args[1]
			}
			var c *client
			if c, u.target, err = f.open(args[0]); err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
			defer cancel()
			return runUndelete(ctx, c, u, s)
		},
		ValidArgsFunction: f.completeContracts(infras, ephemeralInfras),
	}
	cmd.Flags().StringVar(&u.award, "award", "", "The disk's award, as the list shows it. It is required if several disks match, or if the disk's name is lost.")
	cmd.Flags().BoolVar(&u.replace, "replace", false, "If the contract has a guest, end that guest first. This requires that its host keeps its disk too.")
	cmd.Flags().DurationVar(&timeout, "timeout", 15*time.Minute, "How long to wait until you can log in to the guest.")
	return cmd
}

func (u *undeletion) run(ctx context.Context) error {
	d, disk, err := u.findDisk(ctx)
	if err != nil {
		return err
	}
	if u.contract, err = u.contractFor(d, disk); err != nil {
		return err
	}
	if name := u.holder(ctx, d, disk); name != "" {
		return u.finish(ctx, name) // An earlier run has undeleted the disk, or has begun to.
	}
	if u.target.kind == ephemeralInfras && (d == nil || hasEnded(d)) {
		u.target.kind = infras
		fmt.Fprintf(u.messages, "Warning: ephemeralinfra %s has ended, so the guest returns in %s, which has no deadline\n", u.target.name, u.target.plain())
		if d, err = u.settled(ctx); err != nil {
			return err
		}
	}
	request := recovery.AdoptRequest{Award: disk.Key, Kind: u.target.kind.name, Name: u.target.name, Contract: u.contract, DryRun: true}
	if _, err := u.client.recovery().Undelete(ctx, disk.repo, request); err != nil { // A dry run comes first, so that a refusal leaves the deployment unchanged.
		return err
	}
	if err := u.prepareContract(ctx, d, disk); err != nil {
		return err
	}
	request.DryRun = false
	name, err := u.client.recovery().Undelete(ctx, disk.repo, request)
	if err != nil {
		return err
	}
	return u.finish(ctx, name)
}

// holder returns the name of the contract's ComputeContract if an earlier undelete has already
// assigned the disk to it. Otherwise it returns an empty string.
func (u *undeletion) holder(ctx context.Context, d *deployment, disk *keptDisk) string {
	if d == nil || disk.State != recovery.DiskInUse {
		return ""
	}
	list, err := u.client.api.ComputeContracts().List(ctx, metav1.ListOptions{LabelSelector: v1alpha1.LabelContract + "=" + u.contract})
	if err != nil {
		return "" // The undelete then fails with an error that names the ComputeContract.
	}
	if cc := recovery.Manager(list.Items, disk.Key); cc != nil && metav1.IsControlledBy(cc, d.meta) && cc.Status.Attempt.Undelete != nil {
		return cc.Name
	}
	return ""
}

// finish requests the contract and waits for the guest of its ComputeContract. Requesting the contract any earlier
// would rent a new guest.
func (u *undeletion) finish(ctx context.Context, name string) error {
	if err := u.setContract(ctx, v1alpha1.Contract{Name: u.contract, State: v1alpha1.ContractRequested}); err != nil {
		return fmt.Errorf("the guest is being undeleted, but you must still run `kubectl infra request %s %s`: %w", u.target.arg(), u.contract, err)
	}
	return u.awaitGuest(ctx, name)
}

func hasEnded(d *deployment) bool {
	job, ok := d.object.(*v1alpha1.EphemeralInfra)
	return ok && job.Status.EndedAt != nil
}

// findDisk returns the deployment, which is nil if it does not exist, and the one disk that the arguments select.
func (u *undeletion) findDisk(ctx context.Context) (d *deployment, disk *keptDisk, err error) {
	if d, err = u.settled(ctx); err != nil {
		return nil, nil, err
	}
	if err := u.settleOwner(ctx); err != nil {
		return nil, nil, err
	}
	var matches []keptDisk
	err = u.poll(ctx, "the host to confirm that the guest has ended", func(ctx context.Context) (bool, error) {
		if matches, err = u.client.keptDisks(ctx, u.award); err != nil {
			return false, err
		}
		matches = slices.DeleteFunc(matches, func(disk keptDisk) bool {
			contract := disk.contractIn(u.target, d, u.contract)
			return u.award == "" && (contract == "" || u.contract != "" && contract != u.contract)
		})
		return len(matches) != 1 || matches[0].State != recovery.DiskEnding, nil
	})
	what := strings.TrimSuffix(u.target.arg()+" "+u.contract, " ")
	switch {
	case err != nil:
		return nil, nil, err
	case len(matches) == 1:
		return d, &matches[0], nil
	case len(matches) > 1:
		return nil, nil, &ambiguousDiskError{disks: matches, deployment: d, selection: what}
	case u.award != "":
		return nil, nil, fmt.Errorf("--award %q is not the award of a guest: run `kubectl infra undelete` to list the kept disks", u.award)
	}
	return nil, nil, fmt.Errorf("no kept disk matches %s: run `kubectl infra undelete` to list the kept disks, and choose one with --award", what)
}

// contractFor returns the name of the contract that gets the disk.
func (u *undeletion) contractFor(d *deployment, disk *keptDisk) (string, error) {
	name := cmp.Or(u.contract, disk.contractIn(u.target, d, ""))
	if s := disk.Subject; name == "" && s != nil && s.Record != "" {
		name = s.Contract
	}
	if name == "" && d != nil {
		return "", fmt.Errorf("the name of the disk's contract is not known: specify one, as in `kubectl infra undelete %s CONTRACT --award %s`", u.target.arg(), disk.Key)
	}
	return cmp.Or(name, unnamedContract), nil
}

// prepareContract makes sure that the contract exists, and that it has no guest and does not request one.
func (u *undeletion) prepareContract(ctx context.Context, d *deployment, disk *keptDisk) error {
	contract := disk.Contract
	contract.Name, contract.State = u.contract, v1alpha1.ContractStaged
	if d == nil {
		infra := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: u.target.name}, Spec: v1alpha1.InfraSpec{Private: new(true), Contracts: []v1alpha1.Contract{contract}}}
		if _, err := u.client.api.Infras().Create(ctx, infra, metav1.CreateOptions{FieldManager: "kubectl-infra"}); err != nil {
			return err
		}
		u.warnCreated("a private " + u.target.plain() + " with the contract " + u.contract)
		return nil
	}
	i := slices.Index(d.declared(), u.contract)
	if i < 0 {
		if err := u.setContract(ctx, contract); err != nil {
			return err
		}
		u.warnCreated("the contract " + u.contract + " in " + u.target.plain())
		return nil
	}
	switch state := d.spec.Contracts[i].State; {
	case state == v1alpha1.ContractStaged, state == v1alpha1.ContractRequested && isFinal(d.phaseOf(u.contract)):
		return nil
	case state == v1alpha1.ContractRequested && slices.ContainsFunc(d.status.Guests, func(g v1alpha1.ContractGuest) bool {
		return g.Contract == u.contract && ptr.Deref(g.KeepSeconds, 0) == 0
	}):
		return fmt.Errorf("contract %s of %s has a guest whose disk its host has not promised to keep: stage the contract if you want to delete that disk, or specify another contract with `kubectl infra undelete %s CONTRACT --award %s`",
			u.contract, u.target.plain(), u.target.arg(), disk.Key)
	case state == v1alpha1.ContractRequested && !u.replace:
		return fmt.Errorf("contract %s of %s has a guest or is requesting one: use --replace to end that guest, or specify another contract with `kubectl infra undelete %s CONTRACT --award %s`",
			u.contract, u.target.plain(), u.target.arg(), disk.Key)
	}
	if err := u.setContract(ctx, v1alpha1.Contract{Name: u.contract, State: v1alpha1.ContractStaged}); err != nil {
		return err
	}
	_, err := u.settled(ctx)
	return err
}

func (u *undeletion) warnCreated(what string) {
	fmt.Fprintf(u.messages, "Warning: created %s, with onPowerOff: Stop. Add the contract to your manifest, because a manifest without it can end the guest again\n", what)
}

// setContract merges fields into a contract, which is added if it is missing.
func (u *undeletion) setContract(ctx context.Context, fields v1alpha1.Contract) error {
	patch, err := json.Marshal(map[string]any{"spec": map[string]any{"contracts": []v1alpha1.Contract{fields}}})
	if err == nil {
		_, err = u.client.patch(ctx, u.target, patch, metav1.PatchOptions{FieldManager: "kubectl-infra"})
	}
	return err
}
