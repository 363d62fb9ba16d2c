package kubectlinfra

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// libraryProject gives a guest without Docker a runner, and the state of a project that mounts /srv/music and /proc.
const libraryProject = `mkdir -p "${0%/*}" /srv/music /srv/compose/.state/first
printf '#!/bin/sh\nexec infra-guest "$@"\n' >"$0"; chmod +x "$0"
touch /srv/music/song
cd /srv/compose/.state; ln -s first active
echo 'app service 1' >first/services
echo '{"services": {"app": {"volumes": [{"type": "bind", "source": "/srv/music"}, {"type": "bind", "source": "/proc"}]}}}' >first/compose.json`

func TestCommandsNameTheMountsThatTheyDrop(t *testing.T) {
	t.Parallel()
	p := plugin{testdev.Start(t, testdev.Options{Controller: true, Guests: testguest.Program(t)})}
	messagesOf := func(command string) string {
		r := p.do(t.Context(), strings.Fields(command)...)
		require.Zero(t, r.code, r.err)
		return r.err
	}
	messagesOf("create app --data /srv/compose")
	messagesOf("backup app")
	require.NotContains(t, messagesOf("resize app --memory 600Mi --dry-run"), "mount")
	p.change(t, "app", func(o *v1alpha1.Infra) { o.Labels = map[string]string{view.LabelProject: "true"} })
	assert.Contains(t, messagesOf("resize app --memory 600Mi --dry-run"), "has not listed its mounts")

	p.run(t, "exec", "app", "--", "sh", "-ec", libraryProject, project.Runner)
	for _, command := range []string{"restore app --from latest --dry-run", "stage app --dry-run=client", "delete app --dry-run"} {
		assert.Contains(t, messagesOf(command), `loses the files in "/srv/music" with its guest`, command)
	}
	before := p.get(t, "app").Generation
	for _, command := range []string{"move app --to did:plc:aaaaaaaaaaaaaaaaaaaaaaaa --wait=false", "resize app --memory 600Mi --yes"} {
		p.refuses(t, `would lose the files in "/srv/music"`, command)
	}
	require.Equal(t, before, p.get(t, "app").Generation)

	p.change(t, "app", func(o *v1alpha1.Infra) { o.Spec.Contracts[0].Data.Paths = []string{"/srv/compose", "/srv/music"} })
	require.NotContains(t, messagesOf("resize app --memory 600Mi --timeout 2m"), "/srv/music\" with its guest")
	p.run(t, "exec", "app", "--", "test", "-e", "/srv/music/song")
}
