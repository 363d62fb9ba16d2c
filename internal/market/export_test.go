package market

// OpenStreams returns the number of PDSes to which the Network subscribes for events.
func (n *Network) OpenStreams() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.streams.running)
}
