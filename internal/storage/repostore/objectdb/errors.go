package objectdb

import (
	"errors"
	"fmt"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// Sentinel errors.
var (
	// ErrMoved means that a transaction's conditions failed because the view, intent, fence or
	// watermark changed. The caller must read them again.
	ErrMoved = errors.New("the view was modified concurrently")
	// ErrOverLimit means that an object exceeds etcd's request size limit, either alone or as part
	// of an intent. The limit is 1.5 MiB by default.
	ErrOverLimit = fmt.Errorf("the object exceeds the store's size limit: %w", atproto.ErrTooLarge)

	errNoStamp = errors.New("the stored value has no stamp")
)
