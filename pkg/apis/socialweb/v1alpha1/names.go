package v1alpha1

const (
	// CategorySocialweb is the category of every resource of the group.
	CategorySocialweb = "socialweb"
	// ShortNameInfra is the short name of infras.
	ShortNameInfra = "inf"
	// ShortNameEphemeralInfra is the short name of ephemeralinfras.
	ShortNameEphemeralInfra = "einf"
	// ShortNameInfraCollection is the short name of infracollections.
	ShortNameInfraCollection = "infcol"
	// ShortNameEphemeralInfraCollection is the short name of
	// ephemeralinfracollections.
	ShortNameEphemeralInfraCollection = "einfcol"
	// ShortNameComputeContract is the short name of computecontracts.
	ShortNameComputeContract = "cc"
	// ShortNameAtprotoRepo is the short name of atprotorepos.
	ShortNameAtprotoRepo = "arepo"
)

const (
	// FinalizerRelease blocks the deletion of a deployment until its contracts are released. It
	// also blocks the deletion of a ComputeContract. That block ends when the ComputeContract is
	// Released or Failed, and its deployment has recorded the result.
	FinalizerRelease = "infra.socialweb.computer/release"
	// FinalizerInUse blocks the deletion of an AtprotoRepo while objects are bound to it.
	FinalizerInUse = "infra.socialweb.computer/in-use"
	// FinalizerChildren blocks the deletion of a collection until its children are deleted or orphaned.
	FinalizerChildren = "infra.socialweb.computer/children"
	// LabelContract names the contract that a ComputeContract was created for.
	LabelContract = "infra.socialweb.computer/contract"
	// LabelCollection names the collection that serves an object.
	LabelCollection = "infra.socialweb.computer/collection"
	// LabelKind names the kind of the deployment that owns an object.
	LabelKind = "infra.socialweb.computer/kind"
	// LabelName names the deployment that owns an object.
	LabelName = "infra.socialweb.computer/name"
	// AnnotationRequested on a deployment's ComputeContract is a fingerprint of the contract's declaration
	// at the time of the request.
	AnnotationRequested = "infra.socialweb.computer/requested"
	// AnnotationBaseline is an annotation on a deployment's ComputeContract. Its value is a
	// fingerprint of the contract in the deployment's spec; see the Baseline method. The annotation
	// is set only if the ComputeContract's own spec may differ from that contract. An adopted guest
	// is an example.
	AnnotationBaseline = "infra.socialweb.computer/baseline"
	// AnnotationReleasing marks the AtprotoRepos of a workspace that is being released, so that an
	// interrupted release can be detected. On a ComputeContract, it limits the wait for the final backup.
	AnnotationReleasing = "infra.socialweb.computer/releasing"
)
