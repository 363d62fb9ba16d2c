package testproxy

// AwaitAnswers waits until no request for the given methods (NSIDs) is in flight. A request that
// arrived before Set can still be forwarded without the fault. Call AwaitAnswers after Set to be
// sure that the fault applies to all later responses.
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

// end marks a request as no longer in flight. It is the counterpart of the take method.
func (p *Proxy) end(method string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open[method]--
	close(p.answered)
	p.answered = make(chan struct{})
}
