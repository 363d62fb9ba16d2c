package standalone

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestUpdatesTakeTurns(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "update.lock")
	first, err := awaitTurn(t.Context(), path, io.Discard)
	require.NoError(t, err)
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	var messages strings.Builder
	_, err = awaitTurn(canceled, path, &messages)
	require.ErrorIs(t, err, context.Canceled)
	require.Contains(t, messages.String(), "another update")

	require.NoError(t, first.Close())
	second, err := awaitTurn(t.Context(), path, io.Discard)
	require.NoError(t, err)
	require.NoError(t, second.Close())
}

// writeProgram writes a shell script, and returns its path.
func writeProgram(t *testing.T, name, script string) string {
	path := filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(path, []byte("#!/bin/sh\n"+script), 0o700))
	return path
}

func TestUpdateFinishesAnInterruptedWatch(t *testing.T) {
	for name, tc := range map[string]struct {
		// codes are the exit codes of the plugin's runs.
		codes         string
		flags         []string
		resume, fails bool
	}{
		"an update that passes":          {codes: "0"},
		"an update that fails":           {codes: "1 0", fails: true},
		"a watch that passes later":      {codes: "75 75 75 0"},
		"a watch that rolls back later":  {codes: "75 75 1", fails: true},
		"a dry run":                      {codes: "1", flags: []string{"--dry-run=server"}, fails: true},
		"a boot":                         {codes: "75 75 0", resume: true},
		"a boot with a permanent error":  {codes: "1", resume: true, fails: true},
		"a failure in a guest's restart": {codes: "1 75 0", fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			plugin := writeProgram(t, "plugin", `echo "$*" >>"$0.log"; exit $(echo `+tc.codes+` 99 | cut -d' ' -f$(wc -l <"$0.log"))`)
			u := &updater{config: &Config{DataDir: t.TempDir()}, plugin: plugin, name: "blog", out: io.Discard, messages: io.Discard, patience: time.Minute}
			u.flags = tc.flags
			run := u.update
			if tc.resume {
				run = u.resume
			}
			err := run(t.Context())
			require.Equal(t, tc.fails, err != nil, "%v", err)
			log, err := os.ReadFile(plugin + ".log")
			require.NoError(t, err)
			runs := strings.Split(strings.TrimSpace(string(log)), "\n")
			require.Len(t, runs, len(strings.Fields(tc.codes)))
			for i, args := range runs {
				require.Equal(t, tc.resume || i > 0, strings.Contains(args, "--resume"), "only an update's first run may pull")
			}
		})
	}
}

func TestResumeGivesUp(t *testing.T) {
	u := &updater{config: &Config{DataDir: t.TempDir()}, plugin: writeProgram(t, "plugin", "exit 75"), out: io.Discard, messages: io.Discard}
	require.ErrorContains(t, u.resume(t.Context()), "has not answered")
}

func TestTimerIsRecorded(t *testing.T) {
	patches := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		patches <- filepath.Base(r.URL.Path) + " " + string(body)
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, "{}")
	}))
	defer server.Close()
	config := &Config{DataDir: t.TempDir()}
	kubeconfig := `{"current-context": "a", "contexts": [{"name": "a", "context": {"cluster": "a"}}], "clusters": [{"name": "a", "cluster": {"server": "` + server.URL + `"}}]}`
	require.NoError(t, os.WriteFile(config.path(adminKubeconfig), []byte(kubeconfig), 0o600))
	for _, tc := range []struct {
		cli             cli
		systemctl, want string
	}{
		{cli{root: true}, `[ "$*" = "--system is-enabled infra-update@blog.timer" ] && echo enabled`, `"system"`},
		{cli{home: t.TempDir()}, `[ "$1" = --user ] && echo enabled`, `"user"`},
		{cli{root: true}, "echo disabled; exit 1", "null"},
		{cli{root: true}, "exit 1", ""},
		{cli{root: true, config: "another.yaml"}, "echo enabled", ""},
	} {
		t.Setenv("PATH", filepath.Dir(writeProgram(t, "systemctl", tc.systemctl)))
		require.NoError(t, tc.cli.recordTimer(t.Context(), config, "blog"))
		if tc.want == "" {
			require.Empty(t, patches)
			continue
		}
		require.Len(t, patches, 1)
		require.Equal(t, `blog {"metadata":{"annotations":{"socialweb.computer/update-timer":`+tc.want+`}}}`, <-patches)
	}
}
