package budget

// Emptied returns a budget whose burst is exhausted, and its fake clock.
var Emptied = emptied

// Waiting blocks until the given number of requests are queued and one of the waiters has started
// the dispatch timer.
var Waiting = waiting

// Waits reports whether exactly one request is queued in a flow and class.
func (b *Budget) Waits(flow string, isPrerequisite bool) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	f := b.queue.flows[flow]
	return f != nil && len(f.lines[Request{Prerequisite: isPrerequisite}.line()]) == 1
}
