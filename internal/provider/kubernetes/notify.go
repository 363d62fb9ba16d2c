package kubernetes

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/dynamic/dynamicinformer"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/tools/cache"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// Notify implements provider.Provider.
func (p *Provider) Notify(changed func(provider.Ref)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	notify := func(obj any) {
		if last, ok := obj.(cache.DeletedFinalStateUnknown); ok {
			obj = last.Obj
		}
		if o, ok := obj.(metav1.Object); ok {
			if r := refOf(o); r != nil {
				changed(*r)
			}
		}
	}
	guests, anchors := p.informers(labelGuest), p.informers(labelDeployment+",!"+labelGuest+",!"+labelRoot)
	each := cache.ResourceEventHandlerFuncs{AddFunc: notify, UpdateFunc: func(_, obj any) { notify(obj) }, DeleteFunc: notify}
	for _, i := range []cache.SharedIndexInformer{guests.Core().V1().Pods().Informer(), guests.Core().V1().Services().Informer()} {
		_, _ = i.AddEventHandler(each) // This fails only if the informer has stopped.
	}
	_, _ = anchors.Core().V1().ConfigMaps().Informer().AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: func(obj any) {
		if anchor, ok := obj.(*corev1.ConfigMap); ok {
			if l, err := ledgerOf(anchor); err == nil && !l.Deleted {
				changed(l.Ref)
			}
		}
	}})
	run := dynamicinformer.NewFilteredDynamicSharedInformerFactory(p.others, 0, p.config.Namespace, func(o *metav1.ListOptions) { o.LabelSelector = labelGuest })
	_, _ = run.ForResource(machines).Informer().AddEventHandler(each)
	done := make(chan struct{})
	go func() {
		defer close(done)
		guests.StartWithContext(ctx)
		guests.WaitForCacheSyncWithContext(ctx)
		// The informers above send no event for a guest that was deleted before they started. The
		// informer for anchors makes up for that by reporting every existing deployment once.
		anchors.StartWithContext(ctx)
		select {
		case <-p.machines:
			run.Start(ctx.Done())
			<-ctx.Done()
		case <-ctx.Done():
		}
		run.Shutdown()
		guests.Shutdown()
		anchors.Shutdown()
	}()
	return func() {
		cancel()
		<-done
	}
}

// informers returns an informer factory for the objects that match a label selector. It drops their
// managed fields, which are not needed.
func (p *Provider) informers(labels string) informers.SharedInformerFactory {
	return informers.NewSharedInformerFactoryWithOptions(p.cluster, 0, informers.WithNamespace(p.config.Namespace),
		informers.WithTweakListOptions(func(o *metav1.ListOptions) { o.LabelSelector = labels }),
		informers.WithTransform(func(obj any) (any, error) {
			if o, ok := obj.(metav1.Object); ok {
				o.SetManagedFields(nil)
			}
			return obj, nil
		}))
}
