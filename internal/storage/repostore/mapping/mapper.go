package mapping

import (
	"socialweb.computer/infra-apiserver/internal/atproto/recordmap"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

//nolint:revive // Package recordmap documents these types.
type (
	Mapper             = recordmap.Mapper
	Indexed            = recordmap.Indexed
	Transitioner       = recordmap.Transitioner
	Concluder          = recordmap.Concluder
	Chooser            = recordmap.Chooser
	Pruner             = recordmap.Pruner
	Releaser           = recordmap.Releaser
	StatusFollower     = recordmap.StatusFollower
	Binding            = recordmap.Binding
	Sight              = recordmap.Sight
	Direction          = recordmap.Direction
	RecordStatus       = recordmap.RecordStatus
	InvalidRecordError = recordmap.InvalidRecordError
)

// The directions of a change.
const (
	Created = recordmap.Created
	Pushed  = recordmap.Pushed
	Pulled  = recordmap.Pulled
	InSync  = recordmap.InSync
)

// clipped returns a copy of e that is short enough for a condition message.
func clipped(e *InvalidRecordError) *InvalidRecordError {
	const limit = 3072
	return &InvalidRecordError{Field: printable.Truncate(e.Field, limit), Reason: printable.Truncate(e.Reason, limit)}
}
