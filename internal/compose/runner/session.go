//go:build linux

package runner

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"socialweb.computer/infra-apiserver/internal/compose/transfer"
	"socialweb.computer/infra-apiserver/internal/compose/verdict"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/model/projectreport"
)

// session answers the requests of one plugin.
type session struct {
	*Runner
	// expected is the ID of the request for an attempt that Expect has made.
	expected string
	requests <-chan incoming
	// unlock is set while the session holds buildLock.
	unlock func()
	// transfers has the surveyed targets by their keys. owner identifies the session once it has begun a transfer.
	transfers map[string]*transfer.Receiver
	owner     string
	// paused is true from the session's Pause to its Expect.
	paused bool
}

// incoming is a request with the bytes that follow its line.
type incoming struct {
	project.Request
	data []byte
}

func readRequest(in *bufio.Reader) (q incoming, _ error) {
	line, err := in.ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(line, &q.Request)
	}
	if err != nil || q.Size < 0 || q.Size > project.MaxDataSize {
		return q, cmp.Or(err, errors.New("invalid size"))
	}
	q.data = make([]byte, q.Size)
	_, err = io.ReadFull(in, q.data)
	return q, err
}

// dataReader reads the bytes of Data requests until an empty one.
type dataReader struct {
	requests <-chan incoming
	canceled <-chan struct{}
	rest     []byte
	ended    bool
}

// data returns the bytes that follow the present request.
func (s *session) data(ctx context.Context) io.Reader {
	return &dataReader{requests: s.requests, canceled: ctx.Done()}
}

func (r *dataReader) Read(p []byte) (int, error) {
	if len(r.rest) == 0 && !r.ended {
		select {
		case q := <-r.requests:
			r.rest, r.ended = q.data, len(q.data) == 0
		case <-r.canceled:
			return 0, context.Canceled
		}
	}
	if r.ended {
		return 0, io.EOF
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

// answerLog sends a log as answers to a request.
type answerLog struct {
	answers *json.Encoder
	request string
}

func (l answerLog) Write(p []byte) (int, error) {
	return len(p), l.answers.Encode(project.Answer{Request: l.request, Log: string(p)})
}

// Session speaks the protocol of package project until its input ends, which also cancels a running request.
func (r *Runner) Session(ctx context.Context, in io.Reader, out io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	requests, answers := make(chan incoming), json.NewEncoder(out)
	go func() { // It ends with the input, or with the process.
		defer close(requests)
		defer cancel()
		for lines := bufio.NewReader(in); ; {
			q, err := readRequest(lines)
			if err != nil {
				return
			}
			requests <- q
		}
	}()
	if err := answers.Encode(project.Answer{Version: new(project.Version)}); err != nil {
		return err
	}
	s := &session{Runner: r, requests: requests}
	defer s.end(ctx)
	for q := range requests {
		if q.Operation == project.Data { // It belongs to an upload that has ended.
			continue
		}
		result := s.answer(ctx, &q.Request, answerLog{answers, q.ID})
		if err := answers.Encode(project.Answer{Request: q.ID, Result: &result}); err != nil {
			return err
		}
	}
	return nil
}

// end releases the session's lock, and its pause.
func (s *session) end(ctx context.Context) {
	s.endBuild()
	if s.paused {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelTimeout)
		defer cancel()
		_ = s.cancel(ctx, s.owner) // The end of the lease has the same effect.
		s.paused = false
	}
}

func (s *session) answer(ctx context.Context, q *project.Request, log io.Writer) project.Result {
	result, err := s.handle(ctx, q, log)
	if diskFull(err) {
		err = fmt.Errorf("the guest's disk is full, and kubectl infra status shows the remedy within a minute: %w", err)
	}
	switch {
	case err != nil && q.Operation == project.Watch: // The containers have changed.
		result = project.Result{Outcome: project.Interrupted, Message: err.Error()}
	case err != nil:
		result = project.Result{Outcome: project.Refused, Message: err.Error(), Report: result.Report}
	case result.Outcome == "":
		result.Outcome = project.Succeeded
	}
	return result
}

func (s *session) handle(ctx context.Context, q *project.Request, log io.Writer) (result project.Result, err error) {
	switch q.Operation {
	case project.Check:
		return s.checkBeforeUpdate(ctx, q)
	case project.Preview:
		result.Plan, err = s.preview(ctx, q, log)
	case project.Stage:
		result.Plan, err = s.stageGuarded(ctx, q, log)
	case project.Expect:
		return s.expect(ctx, q)
	case project.Await:
		return s.await(ctx, q.SecretID, s.expected, log), nil
	case project.Watch:
		return s.watch(ctx, q.SecretID, log)
	case project.Previous:
		result.Backup, result.Archive, err = s.Previous()
	case project.Unbuilt:
		return s.unbuilt(ctx, q)
	case project.Survey, project.Begin, project.Offer, project.Reuse, project.Send, project.Seal:
		return s.handleTransfer(ctx, q)
	case project.Cancel, project.Pause, project.Renew, project.Audit, project.Conclude:
		return s.handleReplacement(ctx, q, log)
	case project.WatchRestore:
		return s.watchRestore(ctx, log)
	case project.BuildImages:
		defer s.endBuild()
		err = s.spareHost(ctx, q.HostFree, func(ctx context.Context) error { return s.build(ctx, q, log) })
	default:
		err = fmt.Errorf("the runner does not know the operation %q: use the same release for the plugin and the installation", q.Operation)
	}
	return result, err
}

// checkBeforeUpdate implements project.Check. After a failure, a plugin deploys the same revision again, which ends its open
// update. That cannot repair a route, so the check succeeds if only routes fail, and the plugin finds them in the report.
func (s *session) checkBeforeUpdate(ctx context.Context, q *project.Request) (result project.Result, err error) {
	result.Report, result.Warnings, err = s.Check(ctx, q.SecretID.Revision)
	switch {
	case result.Report.Update.Broken() && result.Report.Findings.Only(projectreport.PortSilent):
		return result, nil
	case err == nil && q.Kind == project.Deploy:
		return result, s.forgetRollback(result.Report.Update)
	}
	return result, err
}

func (s *session) stageGuarded(ctx context.Context, q *project.Request, log io.Writer) (plan *project.Plan, _ error) {
	s.forgetExpired()
	stage := func(ctx context.Context) (err error) {
		plan, err = s.stageFor(ctx, q, log)
		return err
	}
	err := s.spareHost(ctx, q.HostFree, func(ctx context.Context) error {
		if q.Unattended { // A full disk would stop the services, and prevent a rollback.
			return s.guarded(ctx, stage)
		}
		return stage(ctx)
	})
	s.notePull(ctx, q, err)
	if err == nil && q.Unattended && plan.ChangesImage() {
		err = s.awaitRoutes(ctx, q.Routes, log)
	}
	return plan, err
}

func (s *session) expect(ctx context.Context, q *project.Request) (result project.Result, _ error) {
	if err := s.checkOwner(); err != nil {
		return result, err
	}
	if err := s.takeOver(ctx); err != nil {
		return result, err
	}
	if err := s.expectReplacement(ctx, q); err != nil {
		return result, err
	}
	last, err := s.Mark(q.Backup)
	if err != nil {
		return result, err
	}
	if err := s.recordUpdate(ctx, q); err != nil {
		return result, err
	}
	result.CanRollBack = last != "" && last != q.SecretID.Revision
	s.expected, err = s.request(q.SecretID)
	s.paused = s.paused && err != nil
	return result, err
}

// request asks the service for an attempt, and returns the request's ID.
func (f files) request(secret project.SecretID) (string, error) {
	q := verdict.Request{ID: rand.Text(), Secret: secret, Repeat: f.revisionOf(active) == secret.Revision}
	return q.ID, f.WriteJSON(f.Volatile("requests", q.ID), q)
}
