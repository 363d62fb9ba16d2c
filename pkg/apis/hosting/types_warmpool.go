package hosting

// WarmGuests describes guests of one image and size that are booted before they are requested.
type WarmGuests struct {
	// guests is the number of guests to keep ready, 1 to 100.
	Guests int32
	// image is the name of one of the offer's images. Defaults to the first.
	Image string
	// size is the size of each guest. An omitted resource has the same default as in a request: 1 core,
	// 1Gi of memory and 10Gi of storage.
	Size *GuestSize
}

// WarmPoolStatus is the observed state of an offer's warm pool.
type WarmPoolStatus struct {
	// host is the machine that runs the pool. It is set only if the provider stores its guests on
	// one machine.
	Host string
	// desired is the number of guests in spec.warmPool that fit in the offer's free capacity.
	Desired int32
	// ready is the number of guests that have booted and are waiting for a request.
	Ready int32
}
