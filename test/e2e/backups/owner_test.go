//go:build e2e

package backups

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/stretchr/testify/require"
	"k8s.io/client-go/tools/clientcmd"

	"socialweb.computer/infra-apiserver/internal/cmd/kubectlinfra"
	"socialweb.computer/infra-apiserver/internal/controller/notifier"
	"socialweb.computer/infra-apiserver/internal/problem"
	"socialweb.computer/infra-apiserver/internal/testutil/testreceiver"
)

// An owner receives the messages of two notifiers. One runs in the standalone service. The other
// watches the same service from this process, so that the test can advance its clock.
type owner struct {
	*world
	fromService, inbox *testreceiver.Receiver
	clock              testreceiver.Clock
	stopNotifier       func()
	firstHost          *host
}

func newOwner(t *testing.T) *owner {
	o := &owner{world: newWorld(t), fromService: testreceiver.Start(t), inbox: testreceiver.Start(t)}
	o.settings = fmt.Sprintf("notify: {urlFile: %q},", o.fromService.URLFile)
	o.start()
	return o
}

func (o *owner) start() {
	o.startStandalone(o.hostDIDs())
	server, err := clientcmd.BuildConfigFromFlags("", o.Kubeconfig())
	require.NoError(o.t, err)
	o.clock, o.stopNotifier = testreceiver.RunNotifier(o.t, server, notifier.Receivers{URLFile: o.inbox.URLFile})
}

func (o *owner) stop() {
	o.stopNotifier()
	o.Crash()
}

// awaitStatus runs `kubectl infra status` at the test's time, until it reports the given number of problems and the text.
func (o *owner) awaitStatus(count int, text string) []problem.Problem {
	o.t.Helper()
	var list struct{ Items []problem.Problem }
	o.Until(fmt.Sprintf("status reports %d problems and %q", count, text), func() error {
		var out bytes.Buffer
		args := []string{"status", "-o", "json", "--kubeconfig", o.Kubeconfig()}
		code := kubectlinfra.Run(o.t.Context(), args, kubectlinfra.Streams{Out: &out, Err: &out, Clock: o.clock})
		list.Items = nil
		require.NoError(o.t, json.Unmarshal(out.Bytes(), &list), out.String())
		require.Equal(o.t, len(list.Items) > 0, code == 1, "the exit code is %d", code)
		if len(list.Items) != count || !strings.Contains(out.String(), text) {
			return errors.New(out.String())
		}
		return nil
	})
	return list.Items
}

// oneMessage lets six minutes pass, in which exactly one message must arrive.
func (o *owner) oneMessage() string {
	o.t.Helper()
	o.clock.Pass(o.t, 6*time.Minute)
	messages := o.inbox.Take()
	require.Len(o.t, messages, 1)
	o.t.Log(messages[0])
	return messages[0]
}

// learns waits for one problem with the text. The message must name the guest, and a deadline that
// is about as far away as the argument says, if that is not zero. It returns the message's command.
func (o *owner) learns(text, guest string, left time.Duration) string {
	o.t.Helper()
	p, message := o.awaitStatus(1, text)[0], o.oneMessage()
	require.Contains(o.t, message, text)
	require.Contains(o.t, message, guest)
	if left == 0 {
		require.NotContains(o.t, message, "Deadline")
	} else {
		require.WithinDuration(o.t, time.Now().Add(left), p.Deadline, left/4)
		require.Contains(o.t, message, "Deadline: "+p.Deadline.UTC().Format(time.RFC3339))
	}
	command := regexp.MustCompile(`(?m)^ +(kubectl infra .*)$`).FindStringSubmatch(message)
	require.NotNil(o.t, command, message)
	return command[1]
}

func (o *owner) learnsOfTheEnd() {
	o.t.Helper()
	o.awaitStatus(0, "")
	require.Contains(o.t, o.oneMessage(), "Ended: ")
}

// typeInto runs a kubectl command whose input is a terminal, and returns its output.
func (o *owner) typeInto(command, keys string) string {
	keyboard, terminal, err := pty.Open()
	require.NoError(o.t, err)
	defer func() { require.NoError(o.t, errors.Join(keyboard.Close(), terminal.Close())) }()
	_, err = keyboard.WriteString(keys)
	require.NoError(o.t, err)
	cmd := o.Command(o.t.Context(), strings.Fields(command)[1:]...)
	cmd.Stdin = terminal
	out, err := cmd.CombinedOutput()
	require.NoError(o.t, err, string(out))
	return string(out)
}
