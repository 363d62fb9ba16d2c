package setup

// Finding is a problem that prevents kcp from serving this API.
type Finding struct {
	// Fault describes the problem in one line.
	Fault string
	// Remedy describes how to fix the problem.
	Remedy string
}

// Report is the result of Init.
type Report struct {
	// Faults are the problems that prevent workspaces from using this API.
	Faults []Finding
	// Unknown lists the checks that were inconclusive. They do not necessarily indicate a problem.
	Unknown []Finding
}

func (r *Report) fault(found ...Finding) { r.Faults = append(r.Faults, found...) }

func (r *Report) unknown(found ...Finding) { r.Unknown = append(r.Unknown, found...) }
