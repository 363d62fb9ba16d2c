package console

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/problem"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// followLog connects again after each outage, as the page does. It returns the output of the last connection.
func (p *page) followLog(row GuestRow) (output, message string) {
	testwait.Until(p.t, "the end of the log", func() error {
		var end Control
		if output, end = readWithControl(p.t, p.dial("/api/log"+query(row)), ""); end.Outage {
			return errors.New(end.Message)
		}
		message = end.Message
		return nil
	})
	return output, message
}

// A guest stops while its script runs. The page must be told to reconnect until it has the whole log.
func testInterruptedLog(t *testing.T, p *page) {
	var r Result
	p.must("/api/guests", NewGuest{Name: "slow", Script: "#!/bin/sh\necho first; sleep 600"}, &r)
	p.await("the guest", func() bool { return p.rows[r.Key].Reachable })
	row := p.rows[r.Key]
	conn := p.dial("/api/log" + query(row))
	read(t, conn, "first")

	p.act("stop", row, "")
	_, end := readWithControl(t, conn, "")
	require.True(t, end.Outage, "the log ended with %q", end.Message)
	p.awaitState(row.Key, "Stopped")
	_, end = readWithControl(t, p.dial("/api/log"+query(row)), "")
	require.True(t, end.Outage, "the log of the stopped guest ended with %q", end.Message)

	p.act("start", row, "")
	output, message := p.followLog(row)
	require.Equal(t, "The log is complete.", message)
	require.Equal(t, []int{1, 1}, []int{strings.Count(output, "first\n"), strings.Count(output, "is not retried")}, output)
}

// A job has failed, and its guest has ended. A problem with the command logs must lead to the stored log,
// whether that problem names the guest or the whole job.
func testLogOfAFailedJob(t *testing.T, p *page) {
	const key = "einf/job/work"
	contract := v1alpha1.Contract{Name: "work", State: v1alpha1.ContractRequested, UserData: "#!/bin/sh\necho result $((6*7)); poweroff; exit 3"}
	_, err := p.opts.Client.API.EphemeralInfras().Create(t.Context(), &v1alpha1.EphemeralInfra{
		ObjectMeta: metav1.ObjectMeta{Name: "job"},
		Spec: v1alpha1.EphemeralInfraSpec{
			InfraSpec: v1alpha1.InfraSpec{Private: new(true), Contracts: []v1alpha1.Contract{contract}}, TTLSeconds: new(int32(600)),
		},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	p.await("the end of the job", func() bool { return p.rows[key].State == "Failed" && !p.rows[key].Reachable })
	output, message := read(t, p.dial("/api/log"+query(p.rows[key])), "")
	require.Contains(t, output, "result 42", message)

	p.hub.mu.Lock()
	defer p.hub.mu.Unlock()
	for contract, object := range map[string]string{"work": p.rows[key].Name, "": "einf/job"} {
		subject := problem.Subject{Object: object, Kind: "EphemeralInfra", Name: "job", Contract: contract}
		shown := p.hub.callouts([]problem.Problem{{Subject: subject, Command: []string{"logs", object}}})
		require.Equal(t, "#/guests/"+key+"/log", shown[0].Page, "contract %q", contract)
	}
}
