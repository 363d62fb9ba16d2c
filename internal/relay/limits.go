package relay

const (
	// fileBudget is the number of listeners and connections that one session may use on the relay.
	// Each of them requires a file descriptor in the session's sshd process. That process is
	// usually limited to 1024 descriptors. The remaining descriptors are for sshd itself, and for
	// accepted connections that are about to be rejected.
	fileBudget = 900
	// maxGuaranteed is the number of connections that each port may always have, even if the other
	// ports are busy.
	maxGuaranteed = 8
	// shareFactor limits one guest's share of the connections. A guest may have at most shareFactor
	// times as many connections as are still free. It can therefore use at most three quarters of
	// the capacity that other guests leave unused.
	shareFactor = 3
)

// admits reports whether a forwarded port may accept another connection. Anyone on the internet can
// open connections. Traffic to one port must therefore never block other guests, and must never
// block the same guest's SSH port. The caller must hold s.mu.
func (s *session) admits(f *forward) bool {
	ports := max(1, len(s.forwards))
	guaranteed := min(max(fileBudget/(3*ports), 1), maxGuaranteed)
	if s.total+ports >= fileBudget {
		return f.connections == 0 // The limit is only an estimate, and the port would be unusable otherwise.
	}
	if f.connections < guaranteed {
		return true
	}
	free, owned := fileBudget-ports-s.total, 0
	for _, other := range s.forwards {
		free -= max(0, guaranteed-other.connections)
		if other.owner == f.owner {
			owned += other.connections
		}
	}
	return owned < shareFactor*free
}

// acquire counts a new connection to a forwarded port. It returns false instead if the port has too
// many connections.
func (s *session) acquire(f *forward) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.admits(f) {
		f.rejected++
		return false
	}
	f.connections++
	s.total++
	return true
}

func (s *session) release(f *forward) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f.connections--
	s.total--
}

// takeRejections returns how many connections each port has rejected since the previous call.
func (s *session) takeRejections() map[int]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	counts := map[int]int{}
	for port, f := range s.forwards {
		if f.rejected > 0 {
			counts[port], f.rejected = f.rejected, 0
		}
	}
	return counts
}
