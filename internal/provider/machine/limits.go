package machine

// Limits restrict what one machine can use of its host. Zero means no limit.
type Limits struct {
	// Connections is the maximum number of outbound TCP connections. It is also the maximum number
	// of inbound connections to each port. The maximum number of UDP flows is a quarter of this
	// value.
	Connections int `json:"connections,omitempty"`
	// Bandwidth is the network throughput in each direction, in bytes per second.
	Bandwidth int64 `json:"bandwidth,omitempty"`
	// DiskBandwidth is the sum of reads and writes, in bytes per second.
	DiskBandwidth int64 `json:"diskBandwidth,omitempty"`
	// DiskOperations is the number of reads and writes per second.
	DiskOperations int64 `json:"diskOperations,omitempty"`
	// BlockedPorts are TCP and UDP ports on the internet that the machine cannot connect to.
	BlockedPorts []uint16 `json:"blockedPorts,omitempty"`
}
