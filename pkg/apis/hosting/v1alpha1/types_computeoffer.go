package v1alpha1

import (
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// PricePeriod is the period that a price covers.
// +enum
type PricePeriod string

const (
	// PerHour is an hourly price.
	PerHour PricePeriod = "Hour"
	// PerDay is a daily price.
	PerDay PricePeriod = "Day"
	// PerMonth is a monthly price.
	PerMonth PricePeriod = "Month"
)

// +genclient
// +genclient:nonNamespaced
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// ComputeOffer describes the guests that an account offers and who can request them. The bidder
// publishes the offer, bids on matching requests, and creates a ManagedDeployment for each awarded
// bid.
type ComputeOffer struct {
	metav1.TypeMeta `json:",inline"`
	// Standard object's metadata.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty"`
	// spec defines the offer.
	// +optional
	Spec ComputeOfferSpec `json:"spec,omitempty"`
	// status is the observed state of the offer. The bidder writes it.
	// +optional
	Status ComputeOfferStatus `json:"status,omitempty"`
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// ComputeOfferList is a list of ComputeOffers.
type ComputeOfferList struct {
	metav1.TypeMeta `json:",inline"`
	// Standard list's metadata.
	// +optional
	metav1.ListMeta `json:"metadata,omitempty"`
	// items is the list of objects.
	Items []ComputeOffer `json:"items"`
}

// ComputeOfferSpec defines an offer.
type ComputeOfferSpec struct {
	// repoRef names the AtprotoRepo whose account makes the offer. It is immutable.
	// +required
	RepoRef RepoReference `json:"repoRef"`
	// provider is the name of the provider that runs the guests, a DNS-1123 label.
	// +required
	Provider string `json:"provider"`
	// region is the provider's region, a DNS-1123 label. If the provider has no regions, as with the
	// built-in providers, it only describes the location.
	// +optional
	Region string `json:"region,omitempty"`
	// images lists the available guest images, 1 to 64, with unique names. The first is the default.
	// +required
	// +patchMergeKey=name
	// +patchStrategy=merge
	// +listType=map
	// +listMapKey=name
	Images []OfferedImage `json:"images" patchStrategy:"merge" patchMergeKey:"name"`
	// capacity limits the total resources of all guests of the offer. An omitted resource is unlimited.
	// +optional
	Capacity *OfferedCapacity `json:"capacity,omitempty"`
	// largestGuest limits the resources of a single guest. An omitted resource is limited only by
	// capacity.
	// +optional
	LargestGuest *GuestSize `json:"largestGuest,omitempty"`
	// price is the price of one guest. If omitted, guests are free.
	// +optional
	Price *Price `json:"price,omitempty"`
	// address is the host name or IP address at which guests are reachable. Defaults to the provider's
	// address.
	// +optional
	Address string `json:"address,omitempty"`
	// requesters lists up to 1024 accounts (DIDs) that can request guests. The entry "*" allows any
	// account. The entry "vouched" allows every account that the offer's account has vouched for.
	// If the list is empty, no account is allowed.
	// +optional
	// +listType=atomic
	Requesters []string `json:"requesters,omitempty"`
	// guestsPerRequester is the maximum number of concurrent guests per account, 1 to 10000.
	// +optional
	// +default=10
	GuestsPerRequester *int32 `json:"guestsPerRequester,omitempty"`
	// keepUnreachableSeconds is how many seconds a guest is kept while its requester is
	// unreachable. The range is 604800 (7 days) to 315360000, and the default is 2592000 (30 days).
	// +optional
	// +default=2592000
	KeepUnreachableSeconds *int32 `json:"keepUnreachableSeconds,omitempty"`
	// keepEndedSeconds is how many seconds the disk of an ended guest is kept, so that the
	// requester can undelete the guest. The range is 0 to 2592000 (30 days), and the default is
	// 86400 (one day). If the guest ended because its requester was gone, the period is at least
	// keepUnreachableSeconds. A value of 0 deletes disks at once. A change applies to new guests.
	// +optional
	// +default=86400
	KeepEndedSeconds *int32 `json:"keepEndedSeconds,omitempty"`
	// drain closes the offer to new guests, and schedules the deletion of existing guests. The
	// requesters of those guests are notified in advance. If this field is omitted, guests keep
	// running.
	// +optional
	Drain *Drain `json:"drain,omitempty"`
	// warmPool lists the guests that the provider boots in advance. A request for the same image
	// and size gets one of these guests. The pool uses only the capacity that rented guests leave
	// free. The list has at most 16 entries, and earlier entries take precedence. If this field is
	// omitted, each guest boots when it is requested.
	// +optional
	// +listType=atomic
	WarmPool []WarmGuests `json:"warmPool,omitempty"`
}

// Drain schedules the deletion of all guests of an offer.
type Drain struct {
	// at is the time at which the guests are deleted.
	// +required
	At metav1.Time `json:"at"`
	// reason explains the drain to requesters, at most 256 bytes. It is published in public records.
	// +optional
	Reason string `json:"reason,omitempty"`
}

// RepoReference names an AtprotoRepo.
type RepoReference struct {
	// name of the AtprotoRepo.
	// +required
	Name string `json:"name"`
}

// OfferedImage is an image that guests can start from.
type OfferedImage struct {
	// name is the value that selects this image in a contract's image field, at most 253 bytes without
	// spaces.
	// +required
	Name string `json:"name"`
	// source is the provider-specific image reference, at most 2048 bytes. If empty, the provider uses its
	// default image.
	// +optional
	Source string `json:"source,omitempty"`
	// description is a human-readable description, at most 1024 bytes.
	// +optional
	Description string `json:"description,omitempty"`
}

// GuestSize describes the resources of one guest.
type GuestSize struct {
	// cpu is the number of CPU cores, 1m to 4096.
	// +optional
	CPU *resource.Quantity `json:"cpu,omitempty"`
	// memory in bytes, 1Mi to 64Ti.
	// +optional
	Memory *resource.Quantity `json:"memory,omitempty"`
	// storage in bytes, 1Mi to 1Pi.
	// +optional
	Storage *resource.Quantity `json:"storage,omitempty"`
}

// OfferedCapacity limits the total resources of all guests of an offer.
type OfferedCapacity struct {
	// cpu is the total number of CPU cores, 1m to 1M.
	// +optional
	CPU *resource.Quantity `json:"cpu,omitempty"`
	// memory in bytes, 1Mi to 1Ei.
	// +optional
	Memory *resource.Quantity `json:"memory,omitempty"`
	// storage in bytes, 1Mi to 1Ei.
	// +optional
	Storage *resource.Quantity `json:"storage,omitempty"`
	// guests is the maximum number of guests, 0 to 100000. Set it to 0 to refuse new guests and keep
	// existing ones.
	// +optional
	Guests *int32 `json:"guests,omitempty"`
}

// Price is the price of one guest.
type Price struct {
	// amount is a decimal number such as "0.05", with at most 12 digits before the point and 9 after it.
	// +required
	Amount string `json:"amount"`
	// currency is a three-letter ISO 4217 code, such as EUR.
	// +required
	Currency string `json:"currency"`
	// per is the period that the amount covers: Hour, Day or Month.
	// +required
	Per PricePeriod `json:"per"`
}

// ComputeOfferStatus is the observed state of an offer.
type ComputeOfferStatus struct {
	// observedGeneration is the metadata.generation that was most recently published.
	// +optional
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// did is the DID of the account that makes the offer.
	// +optional
	DID string `json:"did,omitempty"`
	// offering is the record in which the offer is published.
	// +optional
	Offering *RecordReference `json:"offering,omitempty"`
	// guests is the current number of guests of the offer.
	// +optional
	Guests int32 `json:"guests,omitempty"`
	// warmPool is the state of the warm pool. The hosting controller writes it.
	// +optional
	WarmPool *WarmPoolStatus `json:"warmPool,omitempty"`
	// keptDisks describes the disks of ended guests. The hosting controller writes it. It is absent if the
	// provider cannot keep disks.
	// +optional
	KeptDisks *KeptDisksStatus `json:"keptDisks,omitempty"`
	// conditions of the offer: Ready, ProviderReady, ImagesReady, TenantsReachable, RecoveryNeeded, Isolated and WarmPoolReady.
	// +optional
	// +patchMergeKey=type
	// +patchStrategy=merge
	// +listType=map
	// +listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty" patchStrategy:"merge" patchMergeKey:"type"`
	// reportedBy maps the conditions ProviderReady and ImagesReady to the host that has set them. The
	// name is empty if the provider's disks are on no particular host.
	// +optional
	ReportedBy map[string]string `json:"reportedBy,omitempty"`
	// freeStorage maps the name of each host to the space that guests can still use there, rounded up to whole GiB. It
	// includes the space of kept disks. It is absent unless a full disk would pause the guests.
	// +optional
	FreeStorage map[string]resource.Quantity `json:"freeStorage,omitempty"`
	// platforms describes what the guests of each image run on. The hosting controller writes it.
	// +optional
	// +listType=map
	// +listMapKey=image
	Platforms []ImagePlatform `json:"platforms,omitempty"`
}

// RecordReference identifies a specific version of a record.
type RecordReference struct {
	// uri is the record's at-uri.
	// +required
	URI string `json:"uri"`
	// cid is the content identifier of the record.
	// +optional
	CID string `json:"cid,omitempty"`
}

// ImagePlatform describes what the guests of an offered image run on.
type ImagePlatform struct {
	// image is a name in spec.images.
	// +required
	Image string `json:"image"`
	// architecture is the processor architecture, such as amd64 or arm64. It is omitted if it is unknown,
	// or if the hosts of the offer differ in it.
	// +optional
	Architecture string `json:"architecture,omitempty"`
	// isolation is vm, emulated, container or process. It is omitted in the same cases.
	// +optional
	Isolation string `json:"isolation,omitempty"`
	// host is the host that has reported the platform. It is omitted if hosts disagree, or if the
	// provider's disks are on no particular host.
	// +optional
	Host string `json:"host,omitempty"`
	// observedGeneration is the metadata.generation for which the platform was reported.
	// +optional
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
}
