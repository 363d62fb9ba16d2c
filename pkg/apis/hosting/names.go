package hosting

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

// FinalizerGuests blocks the deletion of a ManagedDeployment until its provider reports that all
// guests are deleted. It also blocks the deletion of a ComputeOffer until the offer has no guests.
const FinalizerGuests = "hosting.socialweb.computer/guests"

// AnnotationDeleteGeneration allows a protected ManagedDeployment to be deleted if the annotation's
// value equals the object's metadata.generation.
const AnnotationDeleteGeneration = "hosting.socialweb.computer/delete-generation"

// EndpointSSH is the name of the endpoint that every guest has.
const EndpointSSH = "ssh"

// ConditionReady is True on a ManagedDeployment that matches its spec, and on a ComputeOffer that
// is published.
const ConditionReady = "Ready"
