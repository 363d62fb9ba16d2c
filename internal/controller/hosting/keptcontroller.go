package hosting

import (
	"context"
	"fmt"
	"time"

	"k8s.io/client-go/tools/cache"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// keptDelay is the delay before the kept disks are listed again, so that a burst of deletions
// causes only one call to the provider.
const keptDelay = time.Second

// keptController connects a KeptReconciler to the informers.
type keptController struct {
	offers     cache.SharedIndexInformer
	queue      *framework.Queue[KeptKey]
	reconciler *KeptReconciler
}

func newKeptController(c *Config, clients *framework.Clients, offers cache.SharedIndexInformer) (*keptController, error) {
	k := &keptController{offers: offers, queue: framework.NewQueue[KeptKey]("infra_hosting_kept_disks", c.Clock)}
	k.reconciler = &KeptReconciler{
		Providers: c.Providers, Host: c.Host, Clock: c.Clock, UpdateOffer: (&apiClient{clients}).updateOffer,
		Offers: func() (out []*v1alpha1.ComputeOffer) {
			for _, o := range offers.GetStore().List() {
				out = append(out, o.(*v1alpha1.ComputeOffer))
			}
			return out
		},
	}
	if _, err := offers.AddEventHandler(framework.OnChange(offers, k.offerChanged).Handler); err != nil {
		return nil, fmt.Errorf("add event handler: %w", err)
	}
	return k, nil
}

// offerChanged enqueues an offer's provider in two cases: the list of kept disks in the offer's
// status is not current, or the offer marks disks for deletion.
func (k *keptController) offerChanged(was, is any) {
	o, ok := is.(*v1alpha1.ComputeOffer)
	if !ok {
		return
	}
	const annotation = v1alpha1.AnnotationDeleteKeptDisks
	before, ok := was.(*v1alpha1.ComputeOffer)
	if !ok || o.Status.KeptDisks == nil || before.Generation != o.Generation || before.Annotations[annotation] != o.Annotations[annotation] {
		k.queue.Add(KeptKey(o.Spec.Provider))
	}
}

// deploymentChanged enqueues a deployment's provider if the deployment has given up its disk or has
// taken over a kept disk.
func (k *keptController) deploymentChanged(was, is any) {
	before, ok := was.(*v1alpha1.ManagedDeployment)
	if !ok {
		return
	}
	if d, ok := is.(*v1alpha1.ManagedDeployment); !ok || d.UID != before.UID || d.Spec.KeptDisk != "" && d.Status.Phase != before.Status.Phase {
		k.queue.AddWithin(KeptKey(before.Spec.Provider), keptDelay)
	}
}

// run reconciles kept disks until ctx is canceled.
func (k *keptController) run(ctx context.Context) {
	if !cache.WaitFor(ctx, "", k.offers.HasSyncedChecker()) {
		return
	}
	for name := range k.reconciler.Providers { // Disks expire even if their offer was deleted.
		k.queue.Add(KeptKey(name))
	}
	k.queue.Run(ctx, 1, k.reconciler.Reconcile)
}
