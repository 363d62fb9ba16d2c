package project

// TargetState says whether a target holds its project back, and whether a transfer may change it.
type TargetState string

// These are the states.
const (
	// TargetLacking has no files, and no service starts until a transfer has brought them.
	TargetLacking TargetState = "Lacking"
	// TargetPartial has a part of a transfer, and no service starts until it has the rest.
	TargetPartial TargetState = "Partial"
	// TargetEmpty has no files, and needs none.
	TargetEmpty TargetState = "Empty"
	// TargetCopy is a mount that has exactly the files that deploys have sent.
	TargetCopy TargetState = "Copy"
	// TargetData has what a service has written or an import has brought. Only a replacement changes it.
	TargetData TargetState = "Data"
)

// HoldsBack reports whether the project's services must not start.
func (s TargetState) HoldsBack() bool { return s == TargetLacking || s == TargetPartial }

// Coarse returns TargetLacking for each state in which a transfer overwrites nothing. The protocol and stored seals have no finer states.
func (s TargetState) Coarse() TargetState {
	if s == TargetPartial || s == TargetEmpty {
		return TargetLacking
	}
	return s
}

// TargetFacts is what a guest knows about a target.
type TargetFacts struct {
	Import bool
	// Listed is true if the revision to start lists the target. Served is true if the active one does, so that services have used it.
	Listed, Served bool
	// Begun is true while a transfer has a spool, and Unfinished while its files are being put in place. Sent is true once one has finished.
	Begun, Unfinished, Sent bool
	// Exists is true if the volume or the path exists. HasFiles ignores directories.
	Exists, HasFiles bool
	// Unchanged is true if a mount has exactly the files that deploys have sent. It only chooses between TargetCopy and TargetData.
	Unchanged bool
}

// State returns the state of the target.
func (f TargetFacts) State() TargetState {
	used := f.Sent || f.Served
	emptied := !f.Import && used && f.Exists // Deleting its files is a write.
	switch {
	case f.Unfinished:
		return TargetPartial
	case (f.HasFiles || emptied) && f.Unchanged:
		return TargetCopy
	case f.HasFiles || emptied:
		return TargetData
	case f.Listed && (!f.Import || !used):
		return TargetLacking
	case f.Import && f.Begun && !f.Exists: // Compose would create the volume, and a service would fill it.
		return TargetLacking
	}
	return TargetEmpty
}
