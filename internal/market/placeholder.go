package market

import (
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// Placeholder returns a ManagedDeployment that has the rebuild annotation. That annotation asks the
// hosting controller to fill in the object from the provider's ledger. The placeholder is also
// paused, because a controller that does not support the annotation would otherwise create a new
// guest. The placeholder's workload has the minimum size, because a quota rejects a workload
// without a size.
func Placeholder(name, identity, tenant, provider, region string) *v1alpha1.ManagedDeployment {
	return &v1alpha1.ManagedDeployment{
		ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{v1alpha1.AnnotationRebuild: v1alpha1.RebuildAndResume}},
		Spec: v1alpha1.ManagedDeploymentSpec{
			Identity: identity, Tenant: tenant, Provider: provider, Region: region, Paused: true,
			Workloads: []v1alpha1.Workload{{
				Name: "placeholder", CPU: new(resource.MustParse("1m")), Memory: new(resource.MustParse("1Mi")), Storage: new(resource.MustParse("1Mi")),
			}},
		},
	}
}

// The bidder sets these annotations on each ManagedDeployment that it creates. They contain the
// references that are required to write the guest's receipt again.
const (
	AnnotationRFP    = "hosting.socialweb.computer/rfp"
	AnnotationRFPCID = "hosting.socialweb.computer/rfp-cid"
	AnnotationBidCID = "hosting.socialweb.computer/bid-cid"
)

// Link sets the label and the annotations that tie a ManagedDeployment to an offer and an award.
func Link(d *v1alpha1.ManagedDeployment, offer string, rfp, bid *Ref) {
	metav1.SetMetaDataLabel(&d.ObjectMeta, v1alpha1.LabelOffer, offer)
	metav1.SetMetaDataAnnotation(&d.ObjectMeta, AnnotationRFP, rfp.Uri)
	metav1.SetMetaDataAnnotation(&d.ObjectMeta, AnnotationRFPCID, rfp.Cid)
	metav1.SetMetaDataAnnotation(&d.ObjectMeta, AnnotationBidCID, bid.Cid)
}

// PlaceholderFor returns the Placeholder for the guest of a receipt.
func PlaceholderFor(o *v1alpha1.ComputeOffer, r *socialweb.MarketReceipt) *v1alpha1.ManagedDeployment {
	id := BidKey(r.Rfp.Uri)
	tenant, _ := SplitURI(r.Rfp.Uri)
	d := Placeholder(id, id, tenant, o.Spec.Provider, o.Spec.Region)
	Link(d, o.Name, r.Rfp, r.Bid)
	return d
}
