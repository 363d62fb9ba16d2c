package devpds

import (
	"context"
	"strings"

	"github.com/bluesky-social/indigo/atproto/syntax"

	"socialweb.computer/infra-apiserver/internal/atproto/devpds/firehose"
)

// These are the subject types of com.atproto.admin.updateSubjectStatus.
const (
	subjectRepo   = "com.atproto.admin.defs#repoRef"
	subjectRecord = "com.atproto.repo.strongRef"
)

// updateSubjectStatus serves com.atproto.admin.updateSubjectStatus. That method can take down a
// record, take down an account, or deactivate an account.
func (s *Server) updateSubjectStatus(r *request) (any, error) {
	subject, ok := r.body["subject"].(object)
	if !ok {
		return nil, invalidRequest("Missing required key %q at $", "subject")
	}
	takedown, _ := r.body["takedown"].(object)
	deactivated, _ := r.body["deactivated"].(object)
	down, _ := takedown["applied"].(bool)
	off, _ := deactivated["applied"].(bool)
	if takedown != nil && down && deactivated != nil && !off {
		return nil, invalidRequest("Cannot activate and takedown an account at the same time")
	}
	ref, _ := takedown["ref"].(string)
	if down {
		ref = or(ref, firehose.FormatTime(s.clock.Now()))
	} else {
		ref = ""
	}
	var err error
	switch subject["$type"] {
	case subjectRepo:
		did, _ := subject["did"].(string)
		err = s.setAccountStatus(r.ctx, did, takedown != nil, ref, deactivated != nil, off)
	case subjectRecord:
		at, _ := subject["uri"].(string)
		if takedown != nil {
			err = s.takedownRecord(r.ctx, at, ref != "")
		}
	default:
		err = invalidRequest("Invalid subject (%v)", subject["$type"])
	}
	if err != nil {
		return nil, err
	}
	out := object{"subject": subject}
	if takedown != nil {
		out["takedown"] = takedown
	}
	return out, nil
}

// setAccountStatus applies the requested takedown and deactivation. If the request contains neither
// change, setAccountStatus publishes an event with the account's current status.
func (s *Server) setAccountStatus(ctx context.Context, did string, takedown bool, ref string, deactivated, off bool) error {
	if err := checkDID(did, "$.subject.did"); err != nil {
		return err
	}
	if takedown {
		if err := s.takedownAccount(ctx, did, ref); err != nil {
			return err
		}
	}
	switch {
	case deactivated && off:
		return s.deactivate(ctx, did)
	case deactivated:
		return s.activate(ctx, did)
	case takedown:
		return nil
	}
	a := s.findAccount(did)
	return s.publish(ctx, change{}, []firehose.Message{firehose.Account(did, a.status())}, func() {})
}

// takedownAccount sets the account's takedown reference and revokes its sessions. An empty ref
// reverts the takedown.
func (s *Server) takedownAccount(ctx context.Context, did, ref string) error {
	if s.findAccount(did) == nil { // the reference PDS publishes an event even for an unknown account
		return s.publish(ctx, change{}, []firehose.Message{firehose.Account(did, "deleted")}, func() {})
	}
	_, err := s.updateAccountAndRevoke(ctx, did, true, func(a *account) ([]firehose.Message, error) {
		a.TakedownRef = ref
		return []firehose.Message{firehose.Account(did, a.status())}, nil
	})
	return err
}

// takedownRecord hides a record from readers, or makes it visible again. It creates no commit and
// no event.
func (s *Server) takedownRecord(ctx context.Context, at string, down bool) error {
	u, err := syntax.ParseATURI(at)
	if err != nil {
		return invalidRequest("Invalid AT URI (got %q) at $.subject.uri", at)
	}
	repo := s.repository(u.Authority().String())
	if repo == nil {
		return internalError() // the reference PDS fails to open the missing repository
	}
	path := strings.TrimPrefix(u.Path(), "/")
	repo.Lock()
	defer repo.Unlock()
	made := repo.Takedown(path, down)
	if made == nil {
		return nil
	}
	return s.publish(ctx, change{repo: &made.Change}, nil, func() { repo.Accept(made) })
}
