package devpds

import (
	"context"
	"fmt"
	"time"

	"github.com/bluesky-social/indigo/atproto/atcrypto"

	"socialweb.computer/infra-apiserver/internal/atproto/devpds/firehose"
	"socialweb.computer/infra-apiserver/internal/atproto/devpds/repository"
)

// findAccount returns the account with this handle or DID, even if it is inactive. It returns nil
// if there is none.
func (s *Server) findAccount(handleOrDID string) *account {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.accounts.find(handleOrDID)
}

// repository returns the repository of an account, or nil if the DID is unknown.
func (s *Server) repository(did string) *repository.Repository {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.repos[did]
}

// createAccount creates an account with an empty repository.
func (s *Server) createAccount(ctx context.Context, handle, email string, password passwordHash) (*account, error) {
	s.accountMu.Lock()
	defer s.accountMu.Unlock()
	if s.findAccount(handle) != nil {
		return nil, invalidRequest("Handle already taken: %s", handle)
	}
	key, err := atcrypto.GeneratePrivateKeyK256()
	if err != nil {
		return nil, fmt.Errorf("make signing key: %w", err)
	}
	pub, err := key.PublicKey()
	if err != nil {
		return nil, fmt.Errorf("make signing key: %w", err)
	}
	a := &account{
		Handle: handle, Email: email, DID: newDID(pub.DIDKey(), handle),
		CreatedAt: s.nextCreatedAt(), SigningKey: key.Bytes(), Password: password,
	}
	s.mu.RLock()
	clockID := uint(len(s.repos))
	s.mu.RUnlock()
	r, err := repository.New(key, repository.NewSnapshot(a.DID), clockID)
	if err != nil {
		return nil, err
	}
	r.Lock()
	defer r.Unlock()
	return a, s.publishInitial(ctx, r, a)
}

// nextCreatedAt returns the creation time for a new account. The result is at least a millisecond
// later than the newest account's creation time. This ensures that listRepos returns accounts in
// creation order. The caller must hold accountMu.
func (s *Server) nextCreatedAt() time.Time {
	s.mu.RLock()
	defer s.mu.RUnlock()
	at := s.clock.Now().Truncate(time.Millisecond)
	for _, a := range s.accounts.byDID {
		if !at.After(a.CreatedAt) {
			at = a.CreatedAt.Add(time.Millisecond)
		}
	}
	return at
}

// publishInitial makes the first commit of a new account. It publishes the events in the same order
// as the reference PDS: #identity, #account, #commit, #sync.
func (s *Server) publishInitial(ctx context.Context, r *repository.Repository, a *account) error {
	first, err := r.Commit(ctx, s.clock.Now(), nil)
	if err != nil {
		return err
	}
	commit, err := firehose.Commit(first)
	if err != nil {
		return err
	}
	sync, err := firehose.Sync(first.Next)
	if err != nil {
		return err
	}
	messages := []firehose.Message{firehose.Identity(a.DID, a.Handle), firehose.Account(a.DID, ""), commit, sync}
	return s.publish(ctx, change{accounts: []*account{a}, repo: &first.Change}, messages, func() {
		r.Accept(first)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.accounts.put(a)
		s.repos[a.DID] = r
	})
}

// updateAccount calls edit with a copy of an account, and then stores the modified copy. It
// publishes the events that edit returns.
func (s *Server) updateAccount(ctx context.Context, did string, edit func(*account) ([]firehose.Message, error)) (*account, error) {
	return s.updateAccountAndRevoke(ctx, did, false, edit)
}

// updateAccountAndRevoke is like updateAccount. If revoke is true, it also revokes the account's
// sessions in the same transaction.
func (s *Server) updateAccountAndRevoke(ctx context.Context, did string, revoke bool, edit func(*account) ([]firehose.Message, error)) (*account, error) {
	s.accountMu.Lock()
	defer s.accountMu.Unlock()
	old := s.findAccount(did)
	if old == nil {
		return nil, badRequest("AccountNotFound", "Account not found")
	}
	a := old.clone()
	messages, err := edit(a)
	if err != nil {
		return nil, err
	}
	c := change{accounts: []*account{a}}
	if revoke {
		c.revoked = s.tokensOf(did)
	}
	return a, s.publish(ctx, c, messages, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.accounts.put(a)
		for _, id := range c.revoked {
			delete(s.tokens, id)
		}
	})
}

func (s *Server) setPassword(did string, hash passwordHash) (*account, error) {
	return s.updateAccount(context.Background(), did, func(a *account) ([]firehose.Message, error) {
		a.Password = hash
		return nil, nil
	})
}

// rounds returns the number of PBKDF2 iterations for a password that a client has chosen.
func (s *Server) rounds() int {
	if s.config.Memory {
		return roundsPlain
	}
	return roundsStretched
}

// tokensOf returns the IDs of an account's refresh tokens.
func (s *Server) tokensOf(did string) []string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	var ids []string
	for id, t := range s.tokens {
		if t.DID == did {
			ids = append(ids, id)
		}
	}
	return ids
}
