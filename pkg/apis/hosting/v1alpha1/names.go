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

// AnnotationRebuild asks the hosting controller to restore a ManagedDeployment from the provider's
// ledger. The controller replaces the workloads and sshAuthorizedKeys with the ledger's values, and
// then removes the annotation. No guest is created or changed while the annotation is set. The
// annotation's value is "true" or RebuildAndResume.
const AnnotationRebuild = "hosting.socialweb.computer/rebuild"

// RebuildAndResume is the value of AnnotationRebuild that also clears spec.paused.
const RebuildAndResume = "resume"

// AnnotationKeepSeconds overrides spec.keepSeconds when a ManagedDeployment is deleted. Set the
// annotation to "0" to delete the disk at once.
const AnnotationKeepSeconds = "hosting.socialweb.computer/keep-seconds"

// AnnotationHost names the machine that stores the disk in a ManagedDeployment's spec.keptDisk. The
// controllers on other machines ignore the deployment.
const AnnotationHost = "hosting.socialweb.computer/host"

// AnnotationDeleteKeptDisks on a ComputeOffer is a comma-separated list of names from
// status.keptDisks. The hosting controller deletes these disks. A name is never reused, so you do
// not need to remove names from the list.
const AnnotationDeleteKeptDisks = "hosting.socialweb.computer/delete-kept-disks"

// AnnotationLostGuests on a ComputeOffer is a comma-separated list of the record keys of receipts that an earlier
// offer of the account wrote. If this installation has no ledger for such a guest, the bidder publishes that the guest
// is lost. That also ends the guest if its machine returns.
const AnnotationLostGuests = "hosting.socialweb.computer/lost-guests"

// LabelOffer names the ComputeOffer that a ManagedDeployment belongs to.
const LabelOffer = "hosting.socialweb.computer/offer"

// ConditionTenantsReachable is False on a ComputeOffer while the bidder has been unable to read an
// account for two minutes. Otherwise the offer does not have the condition.
const ConditionTenantsReachable = "TenantsReachable"

// ConditionRecoveryNeeded is True on a ComputeOffer while the account's receipts disagree with the
// store. The bidder keeps the guests. The condition's message explains the remedy.
const ConditionRecoveryNeeded = "RecoveryNeeded"

// ConditionBooted is False while the first boot of a ManagedDeployment's guest is slow or failing.
// The message contains the end of the guest's console output. Otherwise the condition is absent.
const ConditionBooted = "Booted"

// ConditionIsolated is False while the provider of a ManagedDeployment or ComputeOffer lacks an
// isolation mechanism, such as KVM. Otherwise the condition is absent.
const ConditionIsolated = "Isolated"

// ProviderContainer is the name of the provider whose guests are system containers. They share the host's
// kernel, so an offer with this provider must list each requester by its DID.
const ProviderContainer = "container"

// ConditionWarmPoolReady is True while all guests in the spec.warmPool of a ComputeOffer are ready. It is
// absent if the offer has no pool.
const ConditionWarmPoolReady = "WarmPoolReady"

// ConditionProviderReady is False while the provider of a ComputeOffer cannot start any guest. No
// bids are made for the offer during that time. Otherwise the condition is absent.
const ConditionProviderReady = "ProviderReady"

// ConditionImagesReady is False while the provider of a ComputeOffer cannot load some of its images, but can
// start guests from the others. Otherwise the condition is absent.
const ConditionImagesReady = "ImagesReady"
