package market

// OpenStreams returns the number of PDSes whose events are followed.
func (n *Network) OpenStreams() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.streams.running)
}
