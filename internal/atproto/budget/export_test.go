package budget

// Emptied is a budget whose burst is used up, and its clock, which stands still.
var Emptied = emptied

// Waiting returns once so many requests wait and one of them watches the clock.
var Waiting = waiting

// Waits tells whether one request waits in a flow, in the line of upkeep or in the other.
func (b *Budget) Waits(flow string, isUpkeep bool) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	f := b.turns.flows[flow]
	return f != nil && len(f.lines[Request{Prerequisite: isUpkeep}.line()]) == 1
}
