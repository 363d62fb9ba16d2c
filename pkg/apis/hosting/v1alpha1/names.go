package v1alpha1

const (
	// CategorySocialweb is the category of every resource of the group.
	CategorySocialweb = "socialweb"
	// ShortNameManagedDeployment is the short name of manageddeployments.
	ShortNameManagedDeployment = "mdep"
	// ShortNameComputeOffer is the short name of computeoffers.
	ShortNameComputeOffer = "offer"
	// ShortNameTenantQuota is the short name of tenantquotas.
	ShortNameTenantQuota = "tquota"
)

// FinalizerGuests keeps a ManagedDeployment until its provider says that nothing of its
// guests is left, and a ComputeOffer until it has none.
const FinalizerGuests = "hosting.socialweb.computer/guests"

// AnnotationDeleteGeneration names the generation of a protected ManagedDeployment that may be
// deleted all the same.
const AnnotationDeleteGeneration = "hosting.socialweb.computer/delete-generation"

// EndpointSSH is the name of the endpoint that every guest has.
const EndpointSSH = "ssh"

// ConditionReady is True while a ManagedDeployment is what its spec asks for, and while a
// ComputeOffer is published.
const ConditionReady = "Ready"

// AnnotationRebuild asks the hosting controller to replace the workloads and sshAuthorizedKeys of
// a ManagedDeployment with those in the provider's ledger, and then to remove the annotation. No
// guest is created or changed while it is set. Its value is "true" or RebuildAndResume.
const AnnotationRebuild = "hosting.socialweb.computer/rebuild"

// RebuildAndResume is the value of AnnotationRebuild that also clears spec.paused.
const RebuildAndResume = "resume"

// LabelOffer names the ComputeOffer that a ManagedDeployment belongs to.
const LabelOffer = "hosting.socialweb.computer/offer"

// ConditionRecoveryNeeded is True while the receipts of a ComputeOffer's account disagree with
// the store. The bidder keeps the guests, and the message names the remedy.
const ConditionRecoveryNeeded = "RecoveryNeeded"
