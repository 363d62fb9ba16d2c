package budget

// Emptied returns a budget and its fake clock. The budget has used up its burst, so the next
// request must wait.
var Emptied = emptied

// Waiting blocks until the queue holds the given number of requests. If that number is not zero, it
// also waits for the dispatch timer to start.
var Waiting = waiting

// Waits reports whether the given flow has exactly one queued request of a class. The argument
// isPrerequisite selects the class.
func (b *Budget) Waits(flow string, isPrerequisite bool) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	f := b.queue.flows[flow]
	return f != nil && len(f.lines[Request{Prerequisite: isPrerequisite}.line()]) == 1
}
