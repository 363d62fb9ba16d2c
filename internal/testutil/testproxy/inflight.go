package testproxy

// AwaitAnswers waits until no request for the methods (NSIDs) is in flight. Call it after Set to be
// sure that all later responses are subject to the fault, because a request that arrived before Set
// can still be forwarded.
func (p *Proxy) AwaitAnswers(methods ...string) {
	for {
		p.mu.Lock()
		open, answered := 0, p.answered
		for _, m := range methods {
			open += p.open[m]
		}
		p.mu.Unlock()
		if open == 0 {
			return
		}
		<-answered
	}
}

// end marks a request that take has counted as finished.
func (p *Proxy) end(method string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open[method]--
	close(p.answered)
	p.answered = make(chan struct{})
}
