package quota

import "fmt"

// Limits contains the quota of each workspace. Zero means no limit.
type Limits struct {
	// Objects is the maximum number of objects of all kinds.
	Objects int
	// Bytes is the maximum total size of the encoded objects in etcd.
	Bytes int64
}

func (l Limits) any() bool { return l.Objects > 0 || l.Bytes > 0 }

// The names of the limits.
const (
	Objects = "objects"
	Bytes   = "bytes"
)

// ExceededError means that a write would exceed its workspace's quota.
type ExceededError struct {
	// Workspace is the name of the workspace.
	Workspace string
	// Limit is Objects or Bytes.
	Limit string
	// Requested is the amount that the write would add, Used is the current usage, and Max is the
	// limit.
	Requested, Used, Max int64
}

// Error returns a message in the format of Kubernetes quota errors.
func (e *ExceededError) Error() string {
	return fmt.Sprintf("exceeded quota: workspace %s, requested: %[2]s=%[3]d, used: %[2]s=%[4]d, limited: %[2]s=%[5]d", e.Workspace, e.Limit, e.Requested, e.Used, e.Max)
}
