package kubectlinfra

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func (p plugin) patchJSON(t *testing.T, name, patch string) {
	t.Helper()
	_, err := p.Client.SocialwebV1alpha1().Infras().Patch(t.Context(), name, types.JSONPatchType, []byte(patch), metav1.PatchOptions{})
	require.NoError(t, err)
}

// A guest with the three kinds of check starts, fails, recovers, powers off, and moves with its data.
func TestChecksDecideReadiness(t *testing.T) {
	t.Parallel()
	p := plugin{testdev.Start(t, testdev.Options{Controller: true, Guests: testguest.Program(t)})}
	web := httptest.NewServer(http.RedirectHandler("https://login.invalid/", http.StatusFound)) // Local guests share the machine's network.
	defer web.Close()
	port := strconv.Itoa(web.Listener.Addr().(*net.TCPAddr).Port)
	becomes := func(want v1alpha1.GuestState) {
		t.Helper()
		testwait.Until(t, "the state "+string(want), func() error {
			if o := p.get(t, "app"); o.Status.ObservedGeneration != o.Generation || o.Status.States[0].State != want {
				return fmt.Errorf("the states are %+v", o.Status.States)
			}
			return nil
		})
	}
	table := func(resource string) string {
		text, err := p.Client.SocialwebV1alpha1().RESTClient().Get().Resource(resource).
			SetHeader("Accept", "application/json;as=Table;v=v1;g=meta.k8s.io").DoRaw(t.Context())
		require.NoError(t, err)
		return string(text)
	}

	t.Run("flag and removal", func(t *testing.T) { testCheckFlagAndRemoval(t, p) })

	create := p.background(t, "create", "app", "--data", "/root/db", "--check", port, "--check", port+"/healthz", "--check", "test -e /root/db/up && date >/root/db/seen")
	create.shows(t, `check 3 \(command test\): exit code 1`)
	require.Contains(t, table("infras"), "Deployed,Starting")
	require.Contains(t, p.do(t.Context(), "status").err, "app is still Starting: ")
	p.run(t, "exec", "app", "--", "touch", "/root/db/up")
	create.shows(t, "app created")
	p.patchJSON(t, "app", `[{"op":"add","path":"/spec/checks/2/periodSeconds","value":1},{"op":"add","path":"/spec/checks/2/failureThreshold","value":1}]`)
	becomes(v1alpha1.GuestRunning)
	first := p.get(t, "app").Status.Requests[0].UID

	p.run(t, "exec", "app", "--", "rm", "/root/db/up")
	becomes(v1alpha1.GuestUnhealthy)
	require.Contains(t, table("infras"), "Deployed,Unhealthy")
	require.Contains(t, table("computecontracts"), "Held (unhealthy)")
	require.Empty(t, p.get(t, "app").Status.Contracts[0].Message, "the record would publish this message")
	p.run(t, "exec", "app", "--", "touch", "/root/db/up")
	becomes(v1alpha1.GuestRunning)

	p.do(t.Context(), "exec", "app", "--", "poweroff") // The guest may close the connection first.
	becomes(v1alpha1.GuestStopped)
	p.run(t, "start", "app")
	becomes(v1alpha1.GuestRunning)
	require.Equal(t, first, p.get(t, "app").Status.Requests[0].UID)

	// The third check writes to the data, so it would break the fence.
	p.patchJSON(t, "app", `[{"op":"replace","path":"/spec/contracts/0/userData","value":"#!/bin/sh"}]`)
	testwait.Until(t, "the move", func() error {
		if s := p.get(t, "app").Status; s.Requests[0].UID == first {
			return fmt.Errorf("the states are %+v", s.States)
		}
		return nil
	})
	becomes(v1alpha1.GuestRunning)
}

func testCheckFlagAndRemoval(t *testing.T, p plugin) {
	for _, value := range []string{"", "0", "65536/a", ":8080", "80,443", "localhost:8080/a", "http://localhost", "8080/tcp", "/healthz"} {
		p.refuses(t, fmt.Sprintf("invalid --check %q", value), "create checked --check="+value)
	}
	p.create(t, "checked", contracts("a", "b", "c")...)
	p.patchJSON(t, "checked", `[{"op":"add","path":"/spec/checks","value":[{"contract":"a","tcpSocket":{"port":1}},{"contract":"b","tcpSocket":{"port":2}}]}]`)
	p.run(t, "delete", "checked/a", "--wait=false")
	require.Equal(t, []v1alpha1.Check{{Contract: "b", TCPSocket: &v1alpha1.TCPSocketCheck{Port: 2}}}, p.get(t, "checked").Spec.Checks)
	p.run(t, "delete", "checked/b", "--wait=false")
	require.Empty(t, p.get(t, "checked").Spec.Checks)
}
