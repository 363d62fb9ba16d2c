package compose

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func pipeToStdin(t *testing.T, content string) {
	t.Helper()
	r, w, err := os.Pipe()
	require.NoError(t, err)
	stdin := os.Stdin
	os.Stdin = r
	t.Cleanup(func() {
		os.Stdin = stdin
		require.NoError(t, r.Close())
	})
	go func() {
		_, _ = w.WriteString(content) // The reader stops at its limit.
		_ = w.Close()
	}()
}

func TestPipedProjectKeepsItsDeployedProfiles(t *testing.T) {
	const content = "services:\n  web: {image: nginx, depends_on: [db]}\n  db: {image: postgres, profiles: [data]}\n"
	_, deployed, _ := pack(t, files{"compose.yaml": content}, Options{Profiles: []string{"data"}}, Settings{})

	pipeToStdin(t, content)
	p, err := load(t, files{"README": ""}, Options{Files: []string{"-"}, Deployed: func(string) (*Bundle, error) { return deployed, nil }})
	require.NoError(t, err)
	require.Equal(t, []string{"db", "web"}, p.model.ServiceNames())
}

func TestProjectGetsItsNameAsInCompose(t *testing.T) {
	service := oneService("")["compose.yaml"]
	for _, c := range []struct {
		project    files
		flag, want string
	}{
		{project: files{"compose.yaml": service}, want: "my-app"},
		{project: files{"compose.yaml": "name: file\n" + service}, want: "file"},
		{project: files{"compose.yaml": "name: file\n" + service, "compose.override.yaml": "name: override"}, want: "override"},
		{project: files{"compose.yaml": "name: file\n" + service, ".env": "COMPOSE_PROJECT_NAME=variable"}, want: "variable"},
		{project: files{"compose.yaml": service, ".env": "COMPOSE_PROJECT_NAME=variable"}, flag: "flag", want: "flag"},
	} {
		p, err := load(t, c.project, Options{Name: c.flag})
		require.NoError(t, err)
		require.Equal(t, c.want, p.Name)
	}

	_, err := load(t, files{"compose.yaml": "name: ${UNSET_NAME}\n" + service}, Options{})
	require.ErrorContains(t, err, "name must not be empty", "the directory's name would rent a second guest")
}
