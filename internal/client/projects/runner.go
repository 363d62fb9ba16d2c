package projects

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/rollout"
	"socialweb.computer/infra-apiserver/internal/guest/project"
)

// Connect runs a shell command in a guest. Closing the stream ends the command. A read fails if the command has.
type Connect func(ctx context.Context, g client.GuestRef, command string) (io.ReadWriteCloser, error)

const (
	// maxAnswerBytes limits a line from the runner, which can contain an archive.
	maxAnswerBytes = 4 << 20
	// maxStartupLines limits what the startup files of the guest's shell may print.
	maxStartupLines = 1000
)

// errNoRunner means that the guest's runner is missing, or is older than this client requires.
var errNoRunner = errors.New("the guest lacks the runner that this plugin requires: upgrade infra-apiserver and infra-controller " +
	"together with the infra-guest next to them; if they are current, their log says why they cannot install it")

// runnerSession is a conversation with the runner of a project.
type runnerSession struct {
	io.ReadWriteCloser
	answers *bufio.Scanner
}

func openRunner(ctx context.Context, connect Connect, g client.GuestRef) (*runnerSession, error) {
	stream, err := connect(ctx, g, project.SessionCommand)
	if err != nil {
		return nil, err
	}
	s := &runnerSession{ReadWriteCloser: stream, answers: bufio.NewScanner(stream)}
	s.answers.Buffer(nil, maxAnswerBytes)
	for range maxStartupLines {
		var greeting project.Answer
		if greeting, err = s.next(); err != nil {
			break
		}
		err = errNoRunner
		if greeting.Version != nil {
			if *greeting.Version >= project.Version {
				return s, nil
			}
			break
		}
	}
	_ = s.Close() // The first error is the cause.
	return nil, err
}

// next returns an empty answer for a line that is not JSON.
func (s *runnerSession) next() (answer project.Answer, _ error) {
	if s.answers.Scan() {
		_ = json.Unmarshal(s.answers.Bytes(), &answer)
		return answer, nil
	}
	if err := s.answers.Err(); err != nil {
		return answer, fmt.Errorf("%w: %w", rollout.ErrDisconnected, err)
	}
	return answer, rollout.ErrDisconnected
}

// ask sends a request, and copies its log. If the outcome is no success, it also returns a *rollout.RunnerError.
func (s *runnerSession) ask(q project.Request, log io.Writer) (*project.Result, error) {
	q.ID = rand.Text()
	if err := s.send(q, nil); err != nil {
		return nil, err
	}
	return s.await(q.ID, log)
}

// askWithData is like ask, but lets a function write the bytes that follow the request. It stops that function as soon as the runner has answered.
func (s *runnerSession) askWithData(q project.Request, log io.Writer, write func(io.Writer) error) (*project.Result, error) {
	q.ID = rand.Text()
	if err := s.send(q, nil); err != nil {
		return nil, err
	}
	var result *project.Result
	var failure error
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		result, failure = s.await(q.ID, log)
	}()
	frames := bufio.NewWriterSize(dataWriter{s, answered}, project.MaxDataSize/4)
	err := write(frames)
	_ = frames.Flush()                                        // The answer reports a broken connection.
	_ = s.send(project.Request{Operation: project.Data}, nil) // as above
	<-answered
	if err != nil && !errors.Is(err, errAnswered) && !errors.Is(err, rollout.ErrDisconnected) {
		return nil, err
	}
	return result, failure
}

var errAnswered = errors.New("the runner has already answered")

// dataWriter sends each write in Data requests.
type dataWriter struct {
	runner   *runnerSession
	answered <-chan struct{}
}

func (w dataWriter) Write(p []byte) (int, error) {
	select {
	case <-w.answered:
		return 0, errAnswered
	default:
	}
	for part := range slices.Chunk(p, project.MaxDataSize) {
		if err := w.runner.send(project.Request{Operation: project.Data}, part); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

// send writes a request, and the bytes that follow its line.
func (s *runnerSession) send(q project.Request, data []byte) error {
	q.Size = len(data)
	line, err := json.Marshal(q)
	if err != nil {
		return err
	}
	_, err = s.Write(append(line, '\n'))
	if err == nil && len(data) > 0 {
		_, err = s.Write(data)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", rollout.ErrDisconnected, err)
	}
	return nil
}

func (s *runnerSession) await(id string, log io.Writer) (*project.Result, error) {
	for {
		switch answer, err := s.next(); {
		case err != nil:
			return nil, err
		case answer.Request != id:
		case answer.Result == nil:
			_, _ = io.WriteString(log, answer.Log) // The update continues without its log.
		default:
			return answer.Result, rollout.ErrorOf(answer.Result)
		}
	}
}
