package delivery

import (
	"context"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// Agent is a connection to a guest. Package guest/client documents its methods.
type Agent interface {
	Settings(ctx context.Context) (guest.Settings, error)
	Update(ctx context.Context, u guest.Update) (guest.Settings, error)
	WritePeers(ctx context.Context, list []byte) error
}

// session is the connection that the items of one reconcile share. It borrows one at the first use.
type session struct {
	// secretChanged is true if the guest has received a new version of its Secret.
	secretChanged bool
	borrow        func(context.Context) (Agent, func(), error)
	agent         Agent
	release       func()
	err           error
}

// open must succeed before the agent is used.
func (s *session) open(ctx context.Context) error {
	if s.release == nil && s.err == nil {
		s.agent, s.release, s.err = s.borrow(ctx)
	}
	return s.err
}

// settings calls open.
func (s *session) settings(ctx context.Context) (guest.Settings, error) {
	if err := s.open(ctx); err != nil {
		return guest.Settings{}, err
	}
	return s.agent.Settings(ctx)
}

func (s *session) close() {
	if s.release != nil {
		s.release()
	}
}
