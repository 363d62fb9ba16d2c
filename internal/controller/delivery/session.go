package delivery

import (
	"context"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest"
)

const loginTimeout = 20 * time.Second

// Agent is a connection to a guest. Package guest/client documents its methods.
type Agent interface {
	Settings(ctx context.Context) (guest.Settings, error)
	Update(ctx context.Context, u guest.Update) (guest.Settings, error)
	Close() error
}

// session is the login that the items of one reconcile share. It logs in at the first use.
type session struct {
	dial  func(context.Context) (Agent, error)
	agent Agent
	err   error
}

// settings must succeed before the agent is used.
func (s *session) settings(ctx context.Context) (guest.Settings, error) {
	if s.agent == nil && s.err == nil {
		login, cancel := context.WithTimeout(ctx, loginTimeout)
		defer cancel()
		s.agent, s.err = s.dial(login)
	}
	if s.err != nil {
		return guest.Settings{}, s.err
	}
	return s.agent.Settings(ctx)
}

func (s *session) close() {
	if s.agent != nil && s.err == nil {
		_ = s.agent.Close() // every call has completed
	}
}
