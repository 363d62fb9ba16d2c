package v1alpha1

// WarmGuests describes guests of one image and size that are booted before they are requested.
type WarmGuests struct {
	// guests is the number of guests to keep ready, 1 to 100.
	// +required
	Guests int32 `json:"guests"`
	// image is the name of one of the offer's images. Defaults to the first.
	// +optional
	Image string `json:"image,omitempty"`
	// size is the size of each guest. An omitted resource has the same default as in a request: 1 core,
	// 1Gi of memory and 10Gi of storage.
	// +optional
	Size *GuestSize `json:"size,omitempty"`
}

// WarmPoolStatus is the observed state of an offer's warm pool.
type WarmPoolStatus struct {
	// host is the machine that runs the pool. It is set only if the provider stores its guests on
	// one machine.
	// +optional
	Host string `json:"host,omitempty"`
	// desired is the number of guests in spec.warmPool that fit in the offer's free capacity.
	// +optional
	Desired int32 `json:"desired"`
	// ready is the number of guests that have booted and are waiting for a request.
	// +optional
	Ready int32 `json:"ready"`
}
