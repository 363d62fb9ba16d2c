package socialweb

// EffectiveExecution returns spec.execution, which defaults to Follow if access is ReadWrite and to
// ObserveOnly otherwise. The server's account pays for guests, so the contracts of a read-only
// repository run only if explicitly enabled.
func (s *AtprotoRepoSpec) EffectiveExecution() ExecutionPolicy {
	switch {
	case s.Execution != "":
		return s.Execution
	case s.Access == AccessReadWrite:
		return ExecutionFollow
	default:
		return ExecutionObserveOnly
	}
}
