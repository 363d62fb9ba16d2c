package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	guestclient "socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/internal/market/recoverplan"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// probeTimeout limits how long a recovery waits for a guest to answer.
	probeTimeout = 5 * time.Second
	// maxProbes limits how many guests are probed at once.
	maxProbes = 32
	// maxQueries limits how many repositories are read at once.
	maxQueries = 8
)

// ErrWrongKey means that no known key opens any repository in the storage.
var ErrWrongKey = errors.New("no recovery key opens the backups")

// Rescue is one run of `kubectl infra recover`. Only Apply changes anything.
type Rescue struct {
	recoverplan.Options
	Client *Client
	// Keys are the recovery keys that the user has supplied.
	Keys [][]byte
	// From selects the backup for the new guest of the only named contract. By default, that is the newest one.
	From string
	// Location is the Secret that describes the backups' location, or the zero value for the default location.
	Location v1alpha1.SecretReference
	// CompleteProject returns the data of a Compose project's Secret, given only its archive.
	CompleteProject func(archive map[string][]byte) (map[string][]byte, error)
	// Warnings is set by Plan.
	Warnings []string

	facts       recoverplan.Facts
	repo, offer string
	// secrets has the Secrets to create.
	secrets map[recoverplan.Ref]*corev1.Secret
}

// Plan reads the storage, the account and the installation, and checks the backups that the plan uses.
func (r *Rescue) Plan(ctx context.Context) (*recoverplan.Plan, error) {
	r.facts = recoverplan.Facts{LacksSecret: map[recoverplan.Ref]bool{}}
	r.secrets, r.Warnings = map[recoverplan.Ref]*corev1.Secret{}, nil
	for _, read := range []func(context.Context) error{r.readBackups, r.readAccount, r.readObjects, r.probe} {
		if err := read(ctx); err != nil {
			return nil, err
		}
	}
	draft, err := recoverplan.New(&r.facts, r.Options)
	if err != nil {
		return nil, err
	}
	if r.From != "" && (len(draft.Items) != 1 || !draft.Items[0].State.NewGuest()) {
		return nil, errors.New("--from applies only to one contract that gets a new guest: name it as NAME or NAME/CONTRACT")
	}
	answers, errs := queryEach(draft.Items, func(item recoverplan.Item) (recovery.BackupAnswer, error) { return r.verify(ctx, &item) })
	for i, err := range errs {
		if err == nil {
			err = r.prepareSecret(ctx, &draft.Items[i], answers[i].SealedSecret)
		}
		if err != nil {
			return nil, unreadable(draft.Items[i].Ref, err)
		}
	}
	return recoverplan.New(&r.facts, r.Options)
}

// queryEach runs one query for each item concurrently, and returns the results in order.
func queryEach[T any](items []T, query func(T) (recovery.BackupAnswer, error)) ([]recovery.BackupAnswer, []error) {
	answers, errs := make([]recovery.BackupAnswer, len(items)), make([]error, len(items))
	var queries errgroup.Group
	queries.SetLimit(maxQueries)
	for i, item := range items {
		queries.Go(func() error {
			answers[i], errs[i] = query(item)
			return nil
		})
	}
	_ = queries.Wait() // Each query has its own error.
	return answers, errs
}

func unreadable(ref recoverplan.Ref, err error) error {
	return fmt.Errorf("%s: %s; to recover only some guests, name them, as in kubectl infra recover NAME", ref, err.Error())
}

// passwords returns the default passwords of the supplied keys.
func (r *Rescue) passwords() (passwords []string) {
	for _, key := range r.Keys {
		password, _ := recovery.BackupPassword(key, workspaces.Default) // The length of the result is valid.
		passwords = append(passwords, password)
	}
	return passwords
}

func (r *Rescue) request(ref recoverplan.Ref) recovery.BackupRequest {
	return recovery.BackupRequest{BackupQuery: recovery.BackupQuery{Name: ref.Name, Contract: ref.Contract, Secret: r.Location}, Passwords: r.passwords()}
}

func (r *Rescue) readBackups(ctx context.Context) error {
	stored, err := r.Client.storedRepositories(ctx, recovery.BackupQuery{Secret: r.Location})
	if err != nil {
		return err
	}
	var refs []recoverplan.Ref
	for _, name := range slices.Sorted(maps.Keys(stored)) {
		refs = append(refs, recoverplan.Ref{Name: stored[name].Name, Contract: stored[name].Contract})
	}
	answers, errs := queryEach(refs, func(ref recoverplan.Ref) (recovery.BackupAnswer, error) {
		return r.Client.Recovery().RequestBackups(ctx, r.request(ref))
	})
	for i, ref := range refs {
		switch answer, err := answers[i], errs[i]; {
		case apierrors.HasStatusCause(err, recovery.CauseWrongPassword):
			r.facts.Backups = append(r.facts.Backups, recoverplan.Backup{Ref: ref, Locked: true})
		case err != nil && r.Selects(ref):
			return unreadable(ref, err)
		case len(answer.Backups) > 0:
			chosen := answer.Backups[max(0, slices.IndexFunc(answer.Backups, func(b v1alpha1.Backup) bool { return strings.HasPrefix(b.ID, r.From) }))]
			r.facts.Backups = append(r.facts.Backups, recoverplan.Backup{Ref: ref, Time: chosen.Time.Time, Award: answer.Award, Manifest: answer.Manifest})
		}
	}
	if len(r.facts.Backups) == 0 {
		return errors.New("the backup storage has no backups: give this installation the bucket or directory of the earlier one " +
			"(standalone: setup --backups), or add --secret if a Secret describes their location")
	}
	if !slices.ContainsFunc(r.facts.Backups, func(b recoverplan.Backup) bool { return !b.Locked }) {
		return ErrWrongKey
	}
	return nil
}

func (r *Rescue) readAccount(ctx context.Context) error {
	c := r.Client
	repo, err := c.DefaultRepo(ctx)
	if err != nil {
		return err
	}
	if repo.Status.DID == "" || repo.Status.PDS == "" {
		return fmt.Errorf("atprotorepo/%s is not connected yet: check its conditions", repo.Name)
	}
	r.repo, r.facts.DID = repo.Name, repo.Status.DID
	if r.facts.History, err = c.Recovery().History(ctx, repo.Name); err != nil {
		return err
	}
	offers, err := c.hosting.ComputeOffers().List(ctx, metav1.ListOptions{})
	if err != nil && !IsNotServed(err) {
		return err
	}
	for i := 0; err == nil && i < len(offers.Items); i++ {
		if o := &offers.Items[i]; o.Spec.RepoRef.Name == repo.Name {
			r.offer, r.facts.Offer = o.Name, string(o.UID)
		}
	}
	held, err := HeldReceipts(ctx, repo.Status.DID, repo.Status.PDS)
	for _, receipt := range held {
		r.facts.Hosted = append(r.facts.Hosted, recovery.SummarizeReceipt(receipt))
	}
	return err
}

// DefaultRepo returns the default AtprotoRepo.
func (c *Client) DefaultRepo(ctx context.Context) (*v1alpha1.AtprotoRepo, error) {
	repos, err := c.API.AtprotoRepos().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(repos.Items, func(r v1alpha1.AtprotoRepo) bool { return r.Spec.Default })
	if i < 0 {
		return nil, errors.New("there is no default AtprotoRepo: set spec.default on the one of your account")
	}
	return &repos.Items[i], nil
}

// readObjects waits for the controller, because a request that has no ComputeContract yet looks like a finished one.
func (r *Rescue) readObjects(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, stageTimeout)
	defer cancel()
	err := poll(limited, 100*time.Millisecond, func(ctx context.Context) (bool, error) {
		infras, err := r.Client.API.Infras().List(ctx, metav1.ListOptions{})
		if err != nil {
			return false, err
		}
		r.facts.Infras = infras.Items
		return !slices.ContainsFunc(infras.Items, func(i v1alpha1.Infra) bool { return i.Status.ObservedGeneration < i.Generation }), nil
	})
	if err != nil {
		return fmt.Errorf("the Infras are unreadable or not reconciled: check that the controller runs (%w)", err)
	}
	contracts, err := r.Client.API.ComputeContracts().List(ctx, metav1.ListOptions{})
	if err == nil {
		r.facts.Contracts = contracts.Items
	}
	return err
}

// probe finds the guests that present their host keys. It offers them only a new key, which they refuse.
func (r *Rescue) probe(ctx context.Context) error {
	private, _, err := GenerateSSHKey()
	if err != nil {
		return err
	}
	signer, err := ssh.ParsePrivateKey(private)
	if err != nil {
		return err
	}
	receipts := r.facts.ToProbe()
	answers := make([]bool, len(receipts))
	var probes errgroup.Group
	probes.SetLimit(maxProbes)
	for i, receipt := range receipts {
		probes.Go(func() error {
			limited, cancel := context.WithTimeout(ctx, probeTimeout)
			defer cancel()
			conn, err := guestclient.Dial(limited, guestclient.Config{Endpoint: receipt.Endpoint, HostKeys: receipt.HostKeys, Signer: signer})
			if answers[i] = err == nil || errors.Is(err, guestclient.ErrLogin); err == nil {
				_ = conn.Close() // It has served its purpose.
			}
			return ctx.Err()
		})
	}
	err = probes.Wait()
	r.facts.Answering = map[string]bool{}
	for i, receipt := range receipts {
		r.facts.Answering[receipt.Key] = answers[i]
	}
	return err
}
