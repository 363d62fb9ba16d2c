package requester

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/retry"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/controller/guestlogin"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
)

// fieldManager is the field manager for this controller's writes.
const fieldManager = "infra-requester"

// apiClient implements API with the generated clients and informers.
type apiClient struct {
	repos            *framework.Clients // for Infras and AtprotoRepos
	contracts        *framework.Clients
	repoInformer     cache.SharedIndexInformer
	contractInformer cache.SharedIndexInformer
	written          *writeTracker
	bindings         *bindingCache
	// enqueue is called for a contract that another writer has changed.
	enqueue func(Key)
}

// cached makes a Get request read from the server's cache, which avoids a call to the PDS.
var cached = metav1.GetOptions{ResourceVersion: "0"}

// Contract implements API. It returns the cached contract in two cases:
//   - The cache contains this controller's last write.
//   - The contract has no attempt yet. A stale object is harmless here, because the first status
//     write would fail with a Conflict.
func (c *apiClient) Contract(ctx context.Context, k Key) (*v1alpha1.ComputeContract, error) {
	if seen := framework.Get[*v1alpha1.ComputeContract](c.contractInformer, k.Workspace+"/"+k.Name); seen != nil && (seen.Status.Attempt == nil || c.written.is(k, seen.ResourceVersion)) {
		out := *seen
		out.ObjectMeta = framework.WithoutNamespace(out.ObjectMeta)
		return &out, nil
	}
	client, err := c.contracts.Socialweb(k.Workspace)
	if err != nil {
		return nil, err
	}
	return client.ComputeContracts().Get(ctx, k.Name, metav1.GetOptions{})
}

// Contracts implements API.
func (c *apiClient) Contracts(ctx context.Context, workspace string) ([]v1alpha1.ComputeContract, error) {
	client, err := c.contracts.Socialweb(workspace)
	if err != nil {
		return nil, err
	}
	all, err := client.ComputeContracts().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	return all.Items, nil
}

// UpdateStatus implements API.
func (c *apiClient) UpdateStatus(ctx context.Context, cc *v1alpha1.ComputeContract) (*v1alpha1.ComputeContract, error) {
	client, err := c.contracts.Socialweb(framework.WorkspaceOf(cc))
	if err != nil {
		return nil, err
	}
	k, version := keyOfContract(cc), ""
	c.written.begin(k)
	written, err := client.ComputeContracts().UpdateStatus(ctx, cc, metav1.UpdateOptions{FieldManager: fieldManager})
	if err == nil {
		version = written.ResourceVersion
	}
	if c.written.end(k, version) {
		c.enqueue(k)
	}
	return written, err
}

// Account implements API. It returns the account that stores the deployment's record. If there is
// no record, or the record belongs to another party, it returns the account of the workspace's
// default AtprotoRepo.
func (c *apiClient) Account(ctx context.Context, cc *v1alpha1.ComputeContract) (*Account, string, error) {
	client, err := c.repos.Socialweb(framework.WorkspaceOf(cc))
	if err != nil {
		return nil, "", err
	}
	name := ""
	if owner := v1alpha1.ControllerOf(cc); owner != nil && owner.APIVersion == v1alpha1.SchemeGroupVersion.String() {
		name, err = c.bindings.of(owner.UID, func() (string, error) { return repoOf(ctx, client, owner) })
	}
	switch gone := errors.Is(err, errOwnerGone); {
	case gone && cc.Status.Attempt == nil:
		return nil, err.Error(), nil
	case !gone && err != nil:
		return nil, "", err
	}
	repos := framework.ByIndex[any](c.repoInformer, cache.NamespaceIndex, framework.WorkspaceOf(cc))
	by, found := requestingRepo(repos, name)
	switch {
	case !found:
		return nil, fmt.Sprintf("there is no AtprotoRepo %q to publish the request", name), nil
	case by == nil:
		return nil, "the workspace has no default AtprotoRepo: set spec.default on one, or bind the deployment to a writable record", nil
	case by.Status.Access != v1alpha1.AccessReadWrite || by.DeletionTimestamp != nil:
		return nil, fmt.Sprintf("cannot publish the request because AtprotoRepo %q is not writable; check its conditions", by.Name), nil
	}
	return accountOf(by), "", nil
}

// requestingRepo returns the named AtprotoRepo if that AtprotoRepo is configured for writing.
// Otherwise, it returns the default AtprotoRepo, or nil if there is no default. The second result
// is true if the name is empty or the named AtprotoRepo exists.
func requestingRepo(repos []any, name string) (by *v1alpha1.AtprotoRepo, found bool) {
	found = name == ""
	for _, o := range repos {
		r := o.(*v1alpha1.AtprotoRepo)
		found = found || r.Name == name
		if r.Name == name && ours(r) || r.Spec.Default && by == nil {
			by = r
		}
	}
	return by, found
}

// ours reports whether an AtprotoRepo is configured for writing, even if it is
// currently unavailable.
func ours(r *v1alpha1.AtprotoRepo) bool {
	return r.Spec.CredentialsRef != nil && r.Spec.Access != v1alpha1.AccessRead && r.Spec.Access != v1alpha1.AccessNone
}

func accountOf(r *v1alpha1.AtprotoRepo) *Account {
	return &Account{Repo: r.Name, DID: r.Status.DID, Holder: string(r.UID), HasExecutor: r.Status.Executor != nil}
}

// AccountOf implements API.
func (c *apiClient) AccountOf(workspace, repo string) *Account {
	r := framework.Get[*v1alpha1.AtprotoRepo](c.repoInformer, workspace+"/"+repo)
	if r == nil || r.Status.Access != v1alpha1.AccessReadWrite {
		return nil
	}
	return accountOf(r)
}

// errOwnerGone means that a contract's deployment was deleted, or was restored with another UID.
var errOwnerGone = errors.New("the deployment that created this ComputeContract no longer exists")

// repoOf returns the name of a deployment's AtprotoRepo, or "" if the deployment is not bound to
// one. It returns errOwnerGone only if an uncached read confirms that the deployment is gone.
func repoOf(ctx context.Context, client typed.SocialwebV1alpha1Interface, owner *metav1.OwnerReference) (string, error) {
	for _, options := range []metav1.GetOptions{cached, {}} {
		var uid types.UID
		var binding *v1alpha1.RecordBinding
		switch owner.Kind {
		case "Infra":
			o, err := client.Infras().Get(ctx, owner.Name, options)
			if err == nil {
				uid, binding = o.UID, o.Spec.Record
			} else if !framework.IsGone(err) {
				return "", err
			}
		case "EphemeralInfra":
			o, err := client.EphemeralInfras().Get(ctx, owner.Name, options)
			if err == nil {
				uid, binding = o.UID, o.Spec.Record
			} else if !framework.IsGone(err) {
				return "", err
			}
		default:
			return "", nil
		}
		if uid == owner.UID {
			return ptr.Deref(binding, v1alpha1.RecordBinding{}).RepoRef.Name, nil
		}
	}
	return "", errOwnerGone
}

// Authority implements API.
func (c *apiClient) Authority(ctx context.Context, cc *v1alpha1.ComputeContract) (string, error) {
	return guestlogin.Login{Contracts: c.contracts}.Authority(ctx, cc)
}

// keepLog stores the guest's log with the contract, so that the log outlives the guest.
func (c *apiClient) keepLog(ctx context.Context, cc *v1alpha1.ComputeContract, log []byte) error {
	client, err := c.contracts.Socialweb(framework.WorkspaceOf(cc))
	if err != nil {
		return err
	}
	return client.RESTClient().Put().Resource("computecontracts").Name(cc.Name).SubResource("log").
		SetHeader("Content-Type", "text/plain").Body(log).Do(ctx).Error()
}

// Own implements API.
func (c *apiClient) Own(workspace, repo string) (market.Own, error) {
	client, err := c.repos.Socialweb(workspace)
	if err != nil {
		return nil, err
	}
	return market.Account{API: client.RESTClient(), Repo: repo}, nil
}

// Evidence implements API.
func (c *apiClient) Evidence(ctx context.Context, workspace, repo string, query recovery.Query) (*recovery.Evidence, error) {
	client, err := c.repos.Socialweb(workspace)
	if err != nil {
		return nil, err
	}
	return recovery.Client{API: client.RESTClient()}.Evidence(ctx, repo, query)
}

// SetOrphansCondition implements API.
func (c *apiClient) SetOrphansCondition(ctx context.Context, workspace, repo string, next *metav1.Condition) error {
	client, err := c.repos.Socialweb(workspace)
	if err != nil {
		return err
	}
	return framework.IgnoreGone(retry.RetryOnConflict(retry.DefaultRetry, func() error {
		object, err := client.AtprotoRepos().Get(ctx, repo, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if next != nil {
			next.ObservedGeneration = object.Generation
		}
		conditions := &object.Status.Conditions
		if next == nil && meta.RemoveStatusCondition(conditions, v1alpha1.ConditionOrphans) || next != nil && meta.SetStatusCondition(conditions, *next) {
			_, err = client.AtprotoRepos().UpdateStatus(ctx, object, metav1.UpdateOptions{FieldManager: fieldManager})
		}
		return err
	}))
}

// predecessor implements Environment.Predecessor.
func (c *apiClient) predecessor(cc *v1alpha1.ComputeContract) string {
	for _, s := range framework.Siblings(c.contractInformer, framework.WorkspaceOf(cc), cc) {
		if compute.IsPeer(s) && s.Status.Receipt != nil && s.Labels[v1alpha1.LabelContract] == cc.Labels[v1alpha1.LabelContract] {
			return path.Base(s.Status.Receipt.URI)
		}
	}
	return ""
}

// hasPeers implements Environment.HasPeers.
func (c *apiClient) hasPeers(k Key, cc *v1alpha1.ComputeContract) bool {
	return compute.IsPeer(cc) && slices.ContainsFunc(framework.Siblings(c.contractInformer, k.Workspace, cc), func(s *v1alpha1.ComputeContract) bool {
		return compute.IsPeer(s) && s.Labels[v1alpha1.LabelContract] != cc.Labels[v1alpha1.LabelContract]
	})
}
