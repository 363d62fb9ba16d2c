package objectdb

import (
	"errors"
	"fmt"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// The sentinels of this package.
var (
	// ErrMoved: a transaction's compares did not hold. The view, the intent, the fence or
	// the horizon moved, and the caller must look again.
	ErrMoved = errors.New("the view was modified concurrently")
	// ErrOverLimit: what is to be written, an object or an intent with it, is over etcd's
	// limit of a request (1.5 MiB by default).
	ErrOverLimit = fmt.Errorf("the object exceeds etcd's size limit: %w", atproto.ErrTooLarge)

	errNoStamp = errors.New("the stored value has no stamp")
)
