package projects

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/rollout"
	"socialweb.computer/infra-apiserver/internal/guest/project"
)

// scriptedRunner prints a greeting, and answers one request with lines in which ID stands for the request's ID.
func scriptedRunner(greeting, answers string) Connect {
	return func(context.Context, client.GuestRef, string) (io.ReadWriteCloser, error) {
		ours, theirs := net.Pipe()
		go func() {
			defer theirs.Close() //nolint:errcheck // it never fails
			fmt.Fprintln(theirs, greeting)
			var q project.Request
			if json.NewDecoder(theirs).Decode(&q) == nil {
				fmt.Fprintln(theirs, strings.ReplaceAll(answers, "ID", q.ID))
			}
		}()
		return ours, nil
	}
}

func TestOnlyTheAnswersToARequestCount(t *testing.T) {
	t.Parallel()
	s, err := openRunner(t.Context(), scriptedRunner(fmt.Sprintf("Welcome\n"+`{"version": %d}`, project.Version), `{"request": "earlier", "result": {"outcome": "Succeeded"}}
		{"request": "ID", "log": "Starting"}
		{"request": "ID", "result": {"outcome": "Failed", "message": "it has exited"}}`), nil)
	require.NoError(t, err)
	var log strings.Builder
	_, err = s.ask(project.Request{Operation: project.Await}, &log)
	assert.Equal(t, &rollout.RunnerError{Outcome: project.Failed, Message: "it has exited"}, err)
	assert.Equal(t, "Starting", log.String())
}

func TestRunnerThatIsMissingOrFloodsIsAnError(t *testing.T) {
	t.Parallel()
	_, err := openRunner(t.Context(), scriptedRunner(`{"version": 0}`, ""), nil)
	require.ErrorIs(t, err, errNoRunner)
	_, err = openRunner(t.Context(), scriptedRunner(strings.Repeat("x", maxAnswerBytes), ""), nil)
	require.ErrorIs(t, err, rollout.ErrDisconnected)
}

func TestARefusalEndsTheData(t *testing.T) {
	t.Parallel()
	ours, theirs := net.Pipe()
	defer ours.Close() //nolint:errcheck // it never fails
	go func() {
		var q project.Request
		_ = json.NewDecoder(theirs).Decode(&q)
		_ = json.NewEncoder(theirs).Encode(project.Answer{Request: q.ID, Result: &project.Result{Outcome: project.Refused, Message: "no space"}})
		_, _ = io.Copy(io.Discard, theirs)
	}()
	s := &runnerSession{ReadWriteCloser: ours, answers: bufio.NewScanner(ours)}
	_, err := s.askWithData(project.Request{Operation: project.Send}, io.Discard, func(w io.Writer) error {
		_, err := io.Copy(w, rand.Reader) // It has no end.
		return err
	})
	require.EqualError(t, err, "no space")
}
