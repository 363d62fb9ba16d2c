package hosting

import (
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// PricePeriod is the period that a price covers.
type PricePeriod string

const (
	// PerHour is an hourly price.
	PerHour PricePeriod = "Hour"
	// PerDay is a daily price.
	PerDay PricePeriod = "Day"
	// PerMonth is a monthly price.
	PerMonth PricePeriod = "Month"
)

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// ComputeOffer describes the guests that an account offers and who can request them. The bidder
// publishes the offer, bids on matching requests, and creates a ManagedDeployment for each awarded
// bid.
type ComputeOffer struct {
	metav1.TypeMeta
	// Standard object's metadata.
	metav1.ObjectMeta
	// spec defines the offer.
	Spec ComputeOfferSpec
	// status is the observed state of the offer. The bidder writes it.
	Status ComputeOfferStatus
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// ComputeOfferList is a list of ComputeOffers.
type ComputeOfferList struct {
	metav1.TypeMeta
	// Standard list's metadata.
	metav1.ListMeta
	// items is the list of objects.
	Items []ComputeOffer
}

// ComputeOfferSpec defines an offer.
type ComputeOfferSpec struct {
	// repoRef names the AtprotoRepo whose account makes the offer. It is immutable.
	RepoRef RepoReference
	// provider is the name of the provider that runs the guests, a DNS-1123 label.
	Provider string
	// region is the provider's region, a DNS-1123 label. If the provider has no regions, as with the
	// built-in providers, it only describes the location.
	Region string
	// images lists the available guest images, 1 to 64, with unique names. The first is the default.
	Images []OfferedImage
	// capacity limits the total resources of all guests of the offer. An omitted resource is unlimited.
	Capacity *OfferedCapacity
	// largestGuest limits the resources of a single guest. An omitted resource is limited only by
	// capacity.
	LargestGuest *GuestSize
	// price is the price of one guest. If omitted, guests are free.
	Price *Price
	// address is the host name or IP address at which guests are reachable. Defaults to the provider's
	// address.
	Address string
	// requesters lists up to 1024 accounts (DIDs) that can request guests. The entry "*" allows any
	// account. The entry "vouched" allows every account that the offer's account has vouched for.
	// If the list is empty, no account is allowed.
	Requesters []string
	// guestsPerRequester is the maximum number of concurrent guests per account, 1 to 10000.
	GuestsPerRequester *int32
	// keepUnreachableSeconds is how many seconds a guest is kept while its requester is
	// unreachable. The range is 604800 (7 days) to 315360000, and the default is 2592000 (30 days).
	KeepUnreachableSeconds *int32
	// keepEndedSeconds is how many seconds the disk of an ended guest is kept, so that the
	// requester can undelete the guest. The range is 0 to 2592000 (30 days), and the default is
	// 86400 (one day). If the guest ended because its requester was gone, the period is at least
	// keepUnreachableSeconds. A value of 0 deletes disks at once. A change applies to new guests.
	KeepEndedSeconds *int32
	// drain closes the offer to new guests, and schedules the deletion of existing guests. The
	// requesters of those guests are notified in advance. If this field is omitted, guests keep
	// running.
	Drain *Drain
	// warmPool lists the guests that the provider boots in advance. A request for the same image
	// and size gets one of these guests. The pool uses only the capacity that rented guests leave
	// free. The list has at most 16 entries, and earlier entries take precedence. If this field is
	// omitted, each guest boots when it is requested.
	WarmPool []WarmGuests
}

// Drain schedules the deletion of all guests of an offer.
type Drain struct {
	// at is the time at which the guests are deleted.
	At metav1.Time
	// reason explains the drain to requesters, at most 256 bytes. It is published in public records.
	Reason string
}

// RepoReference names an AtprotoRepo.
type RepoReference struct {
	// name of the AtprotoRepo.
	Name string
}

// OfferedImage is an image that guests can start from.
type OfferedImage struct {
	// name is the value that selects this image in a contract's image field, at most 253 bytes without
	// spaces.
	Name string
	// source is the provider-specific image reference, at most 2048 bytes. If empty, the provider uses its
	// default image.
	Source string
	// description is a human-readable description, at most 1024 bytes.
	Description string
}

// GuestSize describes the resources of one guest.
type GuestSize struct {
	// cpu is the number of CPU cores, 1m to 4096.
	CPU *resource.Quantity
	// memory in bytes, 1Mi to 64Ti.
	Memory *resource.Quantity
	// storage in bytes, 1Mi to 1Pi.
	Storage *resource.Quantity
}

// OfferedCapacity limits the total resources of all guests of an offer.
type OfferedCapacity struct {
	// cpu is the total number of CPU cores, 1m to 1M.
	CPU *resource.Quantity
	// memory in bytes, 1Mi to 1Ei.
	Memory *resource.Quantity
	// storage in bytes, 1Mi to 1Ei.
	Storage *resource.Quantity
	// guests is the maximum number of guests, 0 to 100000. Set it to 0 to refuse new guests and keep
	// existing ones.
	Guests *int32
}

// Price is the price of one guest.
type Price struct {
	// amount is a decimal number such as "0.05", with at most 12 digits before the point and 9 after it.
	Amount string
	// currency is a three-letter ISO 4217 code, such as EUR.
	Currency string
	// per is the period that the amount covers: Hour, Day or Month.
	Per PricePeriod
}

// ComputeOfferStatus is the observed state of an offer.
type ComputeOfferStatus struct {
	// observedGeneration is the metadata.generation that was most recently published.
	ObservedGeneration int64
	// did is the DID of the account that makes the offer.
	DID string
	// offering is the record in which the offer is published.
	Offering *RecordReference
	// guests is the current number of guests of the offer.
	Guests int32
	// warmPool is the state of the warm pool. The hosting controller writes it.
	WarmPool *WarmPoolStatus
	// keptDisks describes the disks of ended guests. The hosting controller writes it. It is absent if the
	// provider cannot keep disks.
	KeptDisks *KeptDisksStatus
	// conditions of the offer: Ready, ProviderReady, ImagesReady, TenantsReachable, RecoveryNeeded, Isolated and WarmPoolReady.
	Conditions []metav1.Condition
	// reportedBy maps the conditions ProviderReady and ImagesReady to the host that has set them. The
	// name is empty if the provider's disks are on no particular host.
	ReportedBy map[string]string
	// freeStorage maps the name of each host to the space that guests can still use there, rounded up to whole GiB. It
	// includes the space of kept disks. It is absent unless a full disk would pause the guests.
	FreeStorage map[string]resource.Quantity
	// platforms describes what the guests of each image run on. The hosting controller writes it.
	Platforms []ImagePlatform
}

// RecordReference identifies a specific version of a record.
type RecordReference struct {
	// uri is the record's at-uri.
	URI string
	// cid is the content identifier of the record.
	CID string
}

// ImagePlatform describes what the guests of an offered image run on.
type ImagePlatform struct {
	// image is a name in spec.images.
	Image string
	// architecture is the processor architecture, such as amd64 or arm64. It is omitted if it is unknown,
	// or if the hosts of the offer differ in it.
	Architecture string
	// isolation is vm, emulated, container or process. It is omitted in the same cases.
	Isolation string
	// host is the host that has reported the platform. It is omitted if hosts disagree, or if the
	// provider's disks are on no particular host.
	Host string
	// observedGeneration is the metadata.generation for which the platform was reported.
	ObservedGeneration int64
}
