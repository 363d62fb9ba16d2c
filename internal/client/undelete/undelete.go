package undelete

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/util/find"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// unnamedContract is the name for a recreated contract whose original name is unknown.
const unnamedContract = "main"

// servicesTimeout is how long an undelete waits for the services of a project whose guest has returned.
const servicesTimeout = 5 * time.Minute

// Options selects a kept disk and the contract that receives its guest.
type Options struct {
	Target client.Target
	// EitherKind is true if the user gave no type. See Reference.
	EitherKind bool
	// MayBeMistyped is true if the target's name could be a misspelled type. A missing deployment is
	// then created only if the disk belonged to a deployment with that name.
	MayBeMistyped bool
	// Contract is the name of the contract that receives the guest. If it is empty, the contract
	// that last used the disk is chosen.
	Contract string
	// Award selects the disk. It may be empty if only one disk matches.
	Award string
	// Replace allows ending the contract's current guest.
	Replace bool
	// NoWait returns as soon as the guest has been requested.
	NoWait bool
	// Messages receives warnings and progress messages.
	Messages io.Writer
	Clock    clock.PassiveClock
}

// undeletion restores one guest from a kept disk.
type undeletion struct {
	Options
	client *client.Client
	// siblings lists the awards of the other guests that the same deletion has ended.
	siblings []string
	// replaced is the award of the guest that Replace has ended.
	replaced string
}

// Run restores a guest from a kept disk, or all guests of a deleted Infra, and waits until they are
// deployed. It returns the deployment and the contracts that received a guest, even with an error. They
// can differ from the deployment and the contract in the options.
func Run(ctx context.Context, c *client.Client, o Options) (t client.Target, contracts []string, err error) {
	u := &undeletion{Options: o, client: c}
	if err = u.run(ctx); err == nil {
		contracts = []string{u.Contract}
	} else if u.replaced != "" {
		err = fmt.Errorf("%w; %s", err, u.undoReplace(ctx))
	}
	for _, o.Award = range u.siblings {
		_, more, failed := Run(ctx, c, o)
		contracts = append(contracts, more...)
		err = errors.Join(err, failed)
	}
	return u.Target, contracts, err
}

// undoReplace undeletes the guest that a failed undelete has ended, and describes the outcome.
func (u *undeletion) undoReplace(ctx context.Context) string {
	remedy := fmt.Sprintf("to bring the replaced guest back, run `kubectl infra undelete %s %s --award %s --replace`", u.Target.Arg(), u.Contract, u.replaced)
	if errors.Is(ctx.Err(), context.Canceled) {
		return remedy
	}
	if ctx.Err() != nil { // The failure was a timeout.
		ctx = context.WithoutCancel(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, 15*time.Minute)
	defer cancel()
	fmt.Fprintln(u.Messages, "The undelete has failed, so the guest that it ended is being undeleted")
	undo := &undeletion{Options: u.Options, client: u.client}
	undo.Award = u.replaced
	if err := undo.run(ctx); err != nil {
		return fmt.Sprintf("%s, which has just failed: %v", remedy, err)
	}
	return "the contract has its previous guest again"
}

// AmbiguousDiskError means that an undelete requires --award to choose among kept disks.
type AmbiguousDiskError struct {
	Disks []KeptDisk
	// Deployment is nil if the deployment does not exist.
	Deployment *client.Deployment
	selection  string
	// nameless is true if the disks belonged to private deployments, whose names are not recorded.
	nameless bool
}

// Error implements error.
func (e *AmbiguousDiskError) Error() string {
	if e.nameless {
		award := "AWARD"
		if len(e.Disks) == 1 {
			award = e.Disks[0].Key
		}
		return fmt.Sprintf("no kept disk matches %s, but some disks have lost their names: "+
			"check the list, and choose one with --award, as in `kubectl infra undelete %[1]s --award %s`", e.selection, award)
	}
	return fmt.Sprintf("%d kept disks match %s: choose one with --award", len(e.Disks), e.selection)
}

// chooseKind changes the target to the EphemeralInfra if the name refers only to that kind. A
// deleted Infra keeps its name for as long as one of its disks is kept.
func (u *undeletion) chooseKind(ctx context.Context) error {
	if !u.EitherKind {
		return nil
	}
	d, err := u.client.Find(ctx, client.Reference{Target: u.Target, EitherKind: true})
	if err != nil && !client.IsAbsent(err) || d != nil && d.Kind == client.Infras {
		return err
	}
	disks, err := KeptDisks(ctx, u.client, u.Award)
	if err != nil {
		return err
	}
	hasDisk := func(t client.Target, d *client.Deployment) bool {
		return slices.ContainsFunc(disks, func(disk KeptDisk) bool { return disk.contractIn(t, d, u.Contract) != "" })
	}
	if job := (client.Target{Kind: client.EphemeralInfras, Name: u.Target.Name}); !hasDisk(u.Target, nil) && (hasDisk(job, d) || d != nil && u.Award == "") {
		u.Target = job
	}
	return nil
}

func (u *undeletion) run(ctx context.Context) error {
	if err := u.chooseKind(ctx); err != nil {
		return err
	}
	d, err := u.settled(ctx)
	if err != nil {
		return err
	}
	if name := u.interrupted(ctx, d); name != "" {
		return u.finish(ctx, name)
	}
	disk, err := u.findDisk(ctx, d)
	if err != nil {
		return err
	}
	if d == nil && u.MayBeMistyped && disk.contractIn(u.Target, nil, u.Contract) == "" {
		return fmt.Errorf("%q is neither a deployment nor a supported resource type: to create a deployment with that name, "+
			"run `kubectl infra undelete %[1]s %s --award %s`", u.Target.Name, u.Contract, disk.Key)
	}
	if u.Contract, err = u.contractFor(d, disk); err != nil {
		return err
	}
	if name := u.holder(ctx, d, disk); name != "" {
		return u.finish(ctx, name) // An earlier run has undeleted the disk, or has begun to.
	}
	if u.Target.Kind == client.EphemeralInfras && (d == nil || view.HasEnded(d)) {
		u.Target.Kind = client.Infras
		fmt.Fprintf(u.Messages, "Warning: ephemeralinfra %s has ended, so the guest returns in %s, which has no deadline\n", u.Target.Name, u.Target.Describe())
		if d, err = u.settled(ctx); err != nil {
			return err
		}
	}
	return u.bind(ctx, d, disk)
}

// bind gives the disk to the contract. A dry run comes first, so that a refusal leaves the deployment unchanged.
func (u *undeletion) bind(ctx context.Context, d *client.Deployment, disk *KeptDisk) error {
	api, subresource := u.client.Recovery(), recovery.SubresourceUndelete
	request := recovery.AdoptRequest{Award: disk.Key, Kind: u.Target.Kind.Name, Name: u.Target.Name, Contract: u.Contract, DryRun: true}
	response, err := api.Undelete(ctx, disk.repo, subresource, request)
	if refusal := err; client.IsRefused(refusal) { // An administrator requires no tombstone.
		subresource = recovery.SubresourceAdopt
		if response, err = api.Undelete(ctx, disk.repo, subresource, request); client.IsRefused(err) && !client.IsNotServed(refusal) {
			return refusal
		}
	}
	switch {
	case err != nil:
	case response.Manifest != nil && d == nil:
		err = u.restoreInfra(ctx, response.Manifest)
	case response.Manifest != nil && d.Declared(u.Contract) == nil:
		err = u.restoreContract(ctx, &response.Manifest.Spec)
	default:
		err = u.prepareContract(ctx, d, disk)
	}
	if err != nil {
		return err
	}
	request.DryRun = false
	if response, err = api.Undelete(ctx, disk.repo, subresource, request); err != nil {
		return err
	}
	return u.finish(ctx, response.ComputeContract)
}

// interrupted returns the ComputeContract of a guest that an earlier command has undeleted without
// requesting its contract. The list of kept disks cannot tell, because the new award may be unpublished.
func (u *undeletion) interrupted(ctx context.Context, d *client.Deployment) string {
	if d == nil || u.Award != "" {
		return ""
	}
	list, err := u.client.API.ComputeContracts().List(ctx, metav1.ListOptions{})
	if err != nil {
		return "" // The search for the disk reports an outage.
	}
	for i := range list.Items {
		cc := &list.Items[i]
		c := d.Declared(cc.Labels[v1alpha1.LabelContract])
		waits := c != nil && c.State == v1alpha1.ContractStaged && c.Name == cmp.Or(u.Contract, c.Name)
		undeleted := compute.AttemptOpen(cc) && cc.Status.Attempt.Undelete != nil && !cc.Spec.Release
		if waits && undeleted && metav1.IsControlledBy(cc, d.Meta) {
			u.Contract = c.Name
			return cc.Name
		}
	}
	return ""
}

// holder checks whether an earlier undelete has already assigned the disk to the contract's
// ComputeContract. If so, it returns the name of that ComputeContract. Otherwise it returns an
// empty string.
func (u *undeletion) holder(ctx context.Context, d *client.Deployment, disk *KeptDisk) string {
	if d == nil || disk.State != recovery.DiskInUse {
		return ""
	}
	list, err := u.client.API.ComputeContracts().List(ctx, metav1.ListOptions{LabelSelector: v1alpha1.LabelContract + "=" + u.Contract})
	if err != nil {
		return "" // The undelete then fails with an error that names the ComputeContract.
	}
	if cc := recovery.Manager(list.Items, disk.Key); cc != nil && metav1.IsControlledBy(cc, d.Meta) && cc.Status.Attempt.Undelete != nil {
		return cc.Name
	}
	return ""
}

// finish sets the contract's state to Requested, and waits for the guest of the named
// ComputeContract. That ComputeContract must already exist. Otherwise the state change would rent a
// new guest.
func (u *undeletion) finish(ctx context.Context, name string) error {
	if err := u.setContract(ctx, v1alpha1.Contract{Name: u.Contract, State: v1alpha1.ContractRequested}); err != nil {
		return fmt.Errorf("the guest is being undeleted, but you must still run `kubectl infra request %s %s`: %w", u.Target.Arg(), u.Contract, err)
	}
	if u.NoWait {
		return nil
	}
	d, err := u.awaitGuest(ctx, name)
	if err != nil {
		return err
	}
	if d.IsProject() {
		fmt.Fprintln(u.Messages, "Waiting for the project's services")
		limited, cancel := context.WithTimeout(ctx, servicesTimeout)
		defer cancel()
		if err := provision.AwaitServices(limited, u.client, client.DeclaredGuest{Deployment: d, Contract: u.Contract}); err != nil { // An error would end the guest that has just returned.
			fmt.Fprintf(u.Messages, "Warning: %v\n", err)
		}
	}
	if d.HasData(u.Contract) {
		fmt.Fprintf(u.Messages, "Warning: the guest has the files of its kept disk, and no backup was restored. If another guest has had the contract since, "+
			"backups are refused until you run: kubectl infra backup %s %s --claim\n", u.Target.Arg(), u.Contract)
	}
	return nil
}

// findDisk returns the single disk that the options select. The deployment is nil if it does not exist.
func (u *undeletion) findDisk(ctx context.Context, d *client.Deployment) (disk *KeptDisk, err error) {
	if err := u.settleOwner(ctx); err != nil {
		return nil, err
	}
	var matches, private []KeptDisk
	err = u.poll(ctx, "the host to confirm that the guest has ended", func(ctx context.Context) (bool, error) {
		if matches, err = KeptDisks(ctx, u.client, u.Award); err != nil {
			return false, err
		}
		private = slices.DeleteFunc(slices.Clone(matches), func(disk KeptDisk) bool {
			_, public := disk.recordTarget()
			return public || disk.Tombstone.Name != ""
		})
		matches = slices.DeleteFunc(matches, func(disk KeptDisk) bool {
			contract := disk.contractIn(u.Target, d, u.Contract)
			return u.Award == "" && (contract == "" || u.Contract != "" && contract != u.Contract)
		})
		matches, u.siblings = lastDeletion(d, matches)
		return len(matches) != 1 || matches[0].State != recovery.DiskEnding, nil
	})
	what := strings.TrimSuffix(u.Target.Arg()+" "+u.Contract, " ")
	switch {
	case err != nil:
		return nil, err
	case len(matches) == 1:
		return &matches[0], nil
	case len(matches) > 1:
		return nil, &AmbiguousDiskError{Disks: matches, Deployment: d, selection: what}
	case u.Award != "":
		return nil, fmt.Errorf("--award %q is not the award of a guest: run `kubectl infra undelete` to list the kept disks", u.Award)
	case d == nil && len(private) > 0:
		return nil, &AmbiguousDiskError{Disks: private, selection: what, nameless: true}
	}
	return nil, fmt.Errorf("no kept disk matches %s: run `kubectl infra undelete` to list the kept disks, and choose one with --award", what)
}

// contractFor returns the name of the contract that gets the disk.
func (u *undeletion) contractFor(d *client.Deployment, disk *KeptDisk) (string, error) {
	name := cmp.Or(u.Contract, disk.contractIn(u.Target, d, ""))
	if s := disk.Subject; name == "" && s != nil && s.Record != "" {
		name = s.Contract
	}
	if name == "" && d != nil {
		return "", fmt.Errorf("the name of the disk's contract is not known: specify one, as in `kubectl infra undelete %s CONTRACT --award %s`", u.Target.Arg(), disk.Key)
	}
	return cmp.Or(name, unnamedContract), nil
}

// prepareContract ensures that the contract exists, has no guest and is not requesting a guest.
func (u *undeletion) prepareContract(ctx context.Context, d *client.Deployment, disk *KeptDisk) error {
	contract := disk.Contract
	contract.Name, contract.State = u.Contract, v1alpha1.ContractStaged
	if d == nil {
		infra := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: u.Target.Name}, Spec: v1alpha1.InfraSpec{Private: new(true), Contracts: []v1alpha1.Contract{contract}}}
		if _, err := u.client.API.Infras().Create(ctx, infra, metav1.CreateOptions{FieldManager: "kubectl-infra"}); err != nil {
			return err
		}
		u.warnCreated("a private " + u.Target.Describe() + " with the contract " + u.Contract)
		return nil
	}
	i := slices.Index(d.ContractNames(), u.Contract)
	if i < 0 {
		if err := u.setContract(ctx, contract); err != nil {
			return err
		}
		u.warnCreated("the contract " + u.Contract + " in " + u.Target.Describe())
		return nil
	}
	switch state := d.Spec.Contracts[i].State; {
	case state == v1alpha1.ContractStaged, state == v1alpha1.ContractRequested && view.IsFinal(d.PhaseOf(u.Contract)):
		return nil
	case state == v1alpha1.ContractRequested && slices.ContainsFunc(d.Status.Guests, func(g v1alpha1.ContractGuest) bool {
		return g.Contract == u.Contract && ptr.Deref(g.KeepSeconds, 0) == 0
	}):
		return fmt.Errorf("contract %s of %s has a guest whose disk its host has not promised to keep: stage the contract if you want to delete that disk, or specify another contract with `kubectl infra undelete %s CONTRACT --award %s`",
			u.Contract, u.Target.Describe(), u.Target.Arg(), disk.Key)
	case state == v1alpha1.ContractRequested && !u.Replace:
		return fmt.Errorf("contract %s of %s has a guest or is requesting one: use --replace to end that guest, or specify another contract with `kubectl infra undelete %s CONTRACT --award %s`",
			u.Contract, u.Target.Describe(), u.Target.Arg(), disk.Key)
	}
	if err := u.setContract(ctx, v1alpha1.Contract{Name: u.Contract, State: v1alpha1.ContractStaged}); err != nil {
		return err
	}
	u.replaced = find.First(d.Status.Guests, func(g v1alpha1.ContractGuest) bool { return g.Contract == u.Contract }).Award
	_, err := u.settled(ctx)
	return err
}

func (u *undeletion) warnCreated(what string) {
	fmt.Fprintf(u.Messages, "Warning: created %s, with onPowerOff: Stop. Add the contract to your manifest, because a manifest without it can end the guest again. "+
		"The guest is not backed up until the contract declares data\n", what)
}

// setContract merges the given fields into a contract. It adds the contract to the deployment if
// the contract is missing.
func (u *undeletion) setContract(ctx context.Context, fields v1alpha1.Contract) error {
	patch, err := json.Marshal(map[string]any{"spec": map[string]any{"contracts": []v1alpha1.Contract{fields}}})
	if err == nil {
		_, err = u.client.Patch(ctx, u.Target, patch, metav1.PatchOptions{FieldManager: "kubectl-infra"})
	}
	return err
}
