package kubectlinfra

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/lexicons"
)

func TestRun(t *testing.T) {
	t.Parallel()
	p := plugin{testdev.Start(t, testdev.Options{Controller: true, Guests: testguest.Program(t)})}
	userData := func(script string) string {
		path := filepath.Join(t.TempDir(), "user-data")
		require.NoError(t, os.WriteFile(path, []byte("#!/bin/sh\n"+script), 0o600))
		return path
	}
	released := func(t *testing.T) {
		t.Helper()
		testwait.Until(t, "the release", func() error {
			runs, err := p.Client.SocialwebV1alpha1().EphemeralInfras().List(t.Context(), metav1.ListOptions{})
			require.NoError(t, err)
			guests, err := p.Hosting.ManagedDeployments().List(t.Context(), metav1.ListOptions{})
			require.NoError(t, err)
			if len(runs.Items)+len(guests.Items) > 0 {
				return fmt.Errorf("%d deployments and %d guests are left", len(runs.Items), len(guests.Items))
			}
			return nil
		})
	}

	t.Run("returns the output and the exit code after the user data", func(t *testing.T) {
		r := p.do(t.Context(), "run", "--user-data", userData("sleep 1; echo prepared >/root/file"), "--", "cat file; exit 7")
		require.Equal(t, "prepared\n", r.out, r.err)
		require.Equal(t, 7, r.code)
		require.Contains(t, r.err, "The guest is ready")
		released(t)
	})
	t.Run("gets a guest from an offer with a region", func(t *testing.T) {
		offers, err := p.Hosting.ComputeOffers().List(t.Context(), metav1.ListOptions{})
		require.NoError(t, err)
		patch := []byte(`{"spec":{"region":"berlin"}}`)
		_, err = p.Hosting.ComputeOffers().Patch(t.Context(), offers.Items[0].Name, types.MergePatchType, patch, metav1.PatchOptions{})
		require.NoError(t, err)
		require.Equal(t, "running\n", p.run(t, "run", "--", "echo running"))
		released(t)
	})
	t.Run("is private, has a deadline and releases on an interrupt", func(t *testing.T) {
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		var out, errOut testbinary.Buffer
		code := make(chan int, 1)
		go func() {
			args := []string{"--kubeconfig", p.Kubeconfig, "run", "-q", "--ttl=10m", "--", "echo started; sleep 600"}
			code <- Run(ctx, args, Streams{Out: &out, Err: &errOut})
		}()
		testwait.Until(t, "the command", func() error {
			if !strings.Contains(out.String(), "started") {
				return fmt.Errorf("no output; the errors are %q", errOut.String())
			}
			return nil
		})
		runs, err := p.Client.SocialwebV1alpha1().EphemeralInfras().List(ctx, metav1.ListOptions{})
		require.NoError(t, err)
		require.EqualValues(t, 600, *runs.Items[0].Spec.TTLSeconds)
		records, _, err := p.Repo.ListRecords(ctx, lexicons.EphemeralInfra, "", 10)
		require.NoError(t, err)
		require.Empty(t, records)
		interrupt()
		require.Equal(t, interrupted, <-code)
		require.Empty(t, errOut.String())
		released(t)
	})
	t.Run("create names a missing Secret", func(t *testing.T) {
		r := p.do(t.Context(), "create", "web", "--secret", "absent")
		require.Equal(t, 1, r.code)
		require.Regexp(t, "error: contract guest gets its guest as soon as its Secret can be read: .*absent", r.err)
		p.run(t, "delete", "web")
	})
	t.Run("explains failures", func(t *testing.T) {
		for want, args := range map[string][]string{
			`it has no image "windows"`:     {"--image=windows"},
			"the user data was not applied": {"--user-data", userData("exit 3")},
			"put the command after --":      {"uname"},
			"invalid --ttl 5s":              {"--ttl=5s"},
			`--bidder "bob": not a handle`:  {"--bidder=bob"},
			"resources.memory":              {"--memory=0"},
			"use a size such as":            {"--memory=1"},
		} {
			r := p.do(t.Context(), append([]string{"run"}, args...)...)
			require.Equal(t, 1, r.code, r.err)
			require.Contains(t, r.err, want)
		}
		released(t)
	})
}

func TestRunReportsAHostThatCannotStartGuests(t *testing.T) {
	t.Parallel()
	agent := filepath.Join(t.TempDir(), "infra-guest")
	require.NoError(t, os.WriteFile(agent, []byte("#!/bin/sh\necho /host/path is broken >&2\nexit 78\n"), 0o755))
	p := plugin{testdev.Start(t, testdev.Options{Controller: true, Guests: agent})}
	r := p.do(t.Context(), "run", "--timeout=2m", "--", "true")
	require.Equal(t, 1, r.code, r.err)
	require.Contains(t, r.err, "no guest was provided: ")
	require.Contains(t, r.err, "SandboxUnavailable (the host cannot isolate guests")
	public, offer, _ := strings.Cut(r.err, "computeoffer/local cannot start guests: ")
	require.NotContains(t, public, "/host/path")
	require.Contains(t, offer, "/host/path", "this user may read the offer")
	require.NotContains(t, r.err, "provided no guest within")
}
