//go:build linux

package runner

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/client/checkout"
	"socialweb.computer/infra-apiserver/internal/client/rollout"
	"socialweb.computer/infra-apiserver/internal/compose"
	"socialweb.computer/infra-apiserver/internal/compose/docker"
	"socialweb.computer/infra-apiserver/internal/guest/project"
)

const alwaysPulled = `web: {image: "app:1", restart: always, pull_policy: always}, db: {image: "db:1", restart: always}`

func deployedWithPullPolicy(t *testing.T) *pipeline {
	t.Parallel()
	p := newPipeline(t)
	p.checkOut(withServices(alwaysPulled, ""))
	p.requireDeployed(checkout.Instructions{})
	return p
}

func TestDeployPullsOnlyTheServicesThatAskForIt(t *testing.T) {
	p := deployedWithPullPolicy(t)
	db := p.image("db")
	p.push("db:1")
	p.requireDeployed(checkout.Instructions{})
	require.Equal(t, rollout.Unchanged, p.rollout.State)
	require.Zero(t, p.backups)

	for i, services := range []string{alwaysPulled, alwaysPulled + `, cache: {image: "cache:1"}`} {
		p.push("app:1")
		p.checkOut(withServices(services, ""))
		p.requireDeployed(checkout.Instructions{})
		require.Equal(t, []string{p.pin("app:1"), db}, p.images())
		require.Equal(t, i+1, p.backups)
	}
}

func TestPullPolicyMovesNoPinWithoutADeploy(t *testing.T) {
	p := deployedWithPullPolicy(t)
	first := p.backUp()
	p.push("app:1")
	p.requireDeployed(checkout.Instructions{})
	deployed := p.images()
	p.push("app:1")
	for _, event := range []func(){p.reboot, p.move, func() { p.restore(first) }} {
		event()
		require.Equal(t, project.Succeeded, p.settle().Outcome)
		require.Equal(t, deployed, p.images())
	}
}

func TestImageOfAPullPolicyIsWatchedAndRolledBack(t *testing.T) {
	p := deployedWithPullPolicy(t)
	working := p.images()
	p.watchFor = 2 * time.Minute
	p.publish("app:1", "web", exitsAtOnce)
	require.Error(t, p.tryToDeploy(checkout.Instructions{}, false))
	require.Equal(t, rollout.RolledBack, p.rollout.State)
	p.requireDeployed(checkout.Instructions{})
	require.Contains(t, p.output.String(), "--pull --retry")
	require.Equal(t, working, p.images())
	p.push("app:1")
	p.requireDeployed(checkout.Instructions{})
	require.Equal(t, p.pin("app:1"), p.image("web"))
}

func TestDeployWithAPullPolicyStillStartsAStoppedService(t *testing.T) {
	p := deployedWithPullPolicy(t)
	p.stopByHand("db")
	p.pass(5)
	p.requireDeployed(checkout.Instructions{})
	require.False(t, p.container("db").Idle())
}

func TestPullPolicyKeepsTheRejectionOfAnotherImage(t *testing.T) {
	p := deployedWithPullPolicy(t)
	p.Runner.resolve = func(context.Context, string, docker.Auth) (string, error) { return "", errors.New("unknown authority") }
	p.publish("db:1", "db", exitsAtOnce)
	deployed, err := compose.Open(p.rollout.Deployed.Archive)
	require.NoError(t, err)
	pulling, err := deployed.WithPull(project.NewPullToken())
	require.NoError(t, err)
	state, _ := p.roll(project.SecretOf(pulling.Secret(project.Credentials{})), rollout.Options{Kind: project.Pull, Watch: time.Minute})
	require.Equal(t, rollout.RolledBack, state)
	p.requireDeployed(checkout.Instructions{})
	require.NotContains(t, p.output.String(), "--retry")
	require.Equal(t, []string{"db"}, p.report().Skipped)
}
