// Package rescue performs the I/O of `kubectl infra recover` in the plugin. It gathers the facts for
// internal/market/recoverplan, checks what could stop that plan, and then either applies the plan or reports on it
// as a rehearsal.
package rescue

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"socialweb.computer/infra-apiserver/internal/market/recoverplan"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// ErrWrongKey means that no known key opens any repository in the storage.
var ErrWrongKey = errors.New("no recovery key opens the backups")

// Installation is what a recovery reads and changes.
type Installation interface {
	// Observe adds the account and the objects to the facts. It returns the account's offer, or nil.
	Observe(ctx context.Context, f *recoverplan.Facts) (*Offer, error)
	Contracts(ctx context.Context) ([]v1alpha1.ComputeContract, error)
	// Secret returns nil if the Secret does not exist. CreateSecret never replaces one.
	Secret(ctx context.Context, ref v1alpha1.SecretReference) (*corev1.Secret, error)
	CreateSecret(ctx context.Context, secret *corev1.Secret, dryRun bool) error
	// Run runs any other step. A request restores the backup from, unless that is empty.
	Run(ctx context.Context, step recoverplan.Step, from string) error
	// Await waits until a contract's guest passes its checks, and returns the ID of the backup that it has received.
	Await(ctx context.Context, ref recoverplan.Ref) (string, error)
}

// Storage provides the backups and their keys. [recovery.Client] implements and documents it.
type Storage interface {
	RequestBackups(ctx context.Context, q recovery.BackupRequest) (recovery.BackupAnswer, error)
	BackupPasswords(ctx context.Context) ([]string, error)
	Keys(ctx context.Context, request recovery.KeyRequest) (recovery.KeyResponse, error)
}

// Rescue contains the instructions for one run of `kubectl infra recover`.
type Rescue struct {
	recoverplan.Options
	Installation Installation
	Storage      Storage
	// Keys are the recovery keys that the user has supplied. With NewKey, new guests use none of them.
	Keys   [][]byte
	NewKey bool
	// From selects the backup for the new guest of the only named contract.
	From string
	// Location is the Secret that describes the backups' location, or the zero value for the default location.
	Location v1alpha1.SecretReference
	// Rehearsal verifies the backups of all guests as if the installation were lost, and writes nothing.
	Rehearsal bool
	// IgnoreCapacity leaves the guests that do not fit on this machine to other hosts.
	IgnoreCapacity bool
	// CompleteProject returns the data of a Compose project's Secret, given only its archive.
	CompleteProject func(archive map[string][]byte) (map[string][]byte, error)
}

// Plan is a plan whose backups and requirements have been checked. Only Apply changes the installation.
type Plan struct {
	*recoverplan.Plan
	Warnings []string
	// Obstacles must be removed before the plan can run. Each can end with commands on further lines.
	Obstacles []string

	rescue *Rescue
	facts  recoverplan.Facts
	// stored has an entry for each of facts.Backups.
	stored map[recoverplan.Ref]*stored
	// failed has the error of each Infra for which Apply has skipped steps.
	failed map[string]error
	// lacksCurrentKey is true if the user has supplied keys, but not the one that the installation gives to new guests.
	lacksCurrentKey bool
	// keysSuffice is true if Apply has found that nothing needs other keys than the supplied ones.
	keysSuffice bool
}

// stored is what the plan has learned about a repository.
type stored struct {
	// key is the supplied key that opens the repository, or nil.
	key []byte
	// report is nil until the backup has been inspected.
	report *recovery.BackupReport
	// keysTested is true if a rehearsal has shown whether the supplied keys open the repository.
	keysTested bool
	// secret is the Secret in the backup, or nil.
	secret *corev1.Secret
}

// Plan reads the storage, the account and the installation, and checks the backups that the plan uses.
func (r *Rescue) Plan(ctx context.Context) (*Plan, error) {
	p := &Plan{rescue: r, stored: map[recoverplan.Ref]*stored{}}
	p.facts = recoverplan.Facts{Location: r.Location, LacksSecret: map[recoverplan.Ref]bool{}, SecretInBackup: map[recoverplan.Ref]bool{}}
	if err := p.readBackups(ctx); err != nil {
		return nil, err
	}
	offer, err := r.Installation.Observe(ctx, &p.facts)
	if err != nil {
		return nil, err
	}
	if err := p.requireBackups(); err != nil {
		return nil, err
	}
	draft, err := recoverplan.New(&p.facts, r.Options)
	if running, ok := errors.AsType[*recoverplan.RunningError](err); ok {
		return nil, explainRunning(running, offer)
	}
	if err != nil {
		return nil, err
	}
	if r.From != "" && (len(draft.Items) != 1 || !r.Rehearsal && !draft.Items[0].State.NewGuest() && draft.Items[0].State != recoverplan.Unusable) {
		return nil, errors.New("--from applies only to one contract that gets a new guest: name it as NAME or NAME/CONTRACT")
	}
	if err := p.inspect(ctx, draft.Items); err != nil {
		return nil, err
	}
	if p.Plan, err = recoverplan.New(&p.facts, r.Options); err != nil {
		return nil, err
	}
	p.checkOffer(offer)
	if r.Rehearsal {
		p.warnOfRisks(offer)
	} else {
		p.warnOfGaps()
	}
	if err := p.checkSecrets(ctx); err != nil {
		return nil, err
	}
	return p, nil
}

func (p *Plan) requireBackups() error {
	switch {
	case p.rescue.Rehearsal && len(p.facts.Contracts) > 0: // The rehearsal names each guest instead.
		return nil
	case len(p.facts.Backups) == 0:
		return errors.New("the backup storage has no backups: give this installation the bucket or directory of the earlier one " +
			"(standalone: setup --backups), or add --secret if a Secret describes their location")
	case !slices.ContainsFunc(p.facts.Backups, func(b recoverplan.Backup) bool { return !b.Locked }):
		return ErrWrongKey
	}
	return nil
}

// Has reports whether a contract of the plan is in the given state.
func (p *Plan) Has(state recoverplan.State) bool {
	return slices.ContainsFunc(p.Items, func(item recoverplan.Item) bool { return item.State == state })
}

// Refusal returns the reason why the plan must not run, or nil.
func (p *Plan) Refusal() error {
	switch {
	case len(p.Obstacles) > 0:
		return errors.New(strings.Join(p.Obstacles, "\n"))
	case p.Has(recoverplan.Unusable) && !slices.ContainsFunc(p.Items, func(item recoverplan.Item) bool { return item.State.Recovered() }):
		return errors.New("no guest can return: see the plan above")
	}
	return p.requireNames()
}

func (p *Plan) warnf(format string, args ...any) {
	p.Warnings = append(p.Warnings, printable.Line(fmt.Sprintf(format, args...)))
}
