package kubectlinfra

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// A fake launcher records its arguments. The code must reach the browser only through a private
// file, and Enter must print another link.
func TestUIKeepsCodeOutOfArguments(t *testing.T) {
	dir := t.TempDir()
	script := "#!/bin/sh\nprintf %s \"$*\" > " + dir + "/args\n"
	require.NoError(t, os.WriteFile(filepath.Join(dir, "xdg-open"), []byte(script), 0o700))
	t.Setenv("PATH", dir)
	t.Setenv("DISPLAY", ":none")
	t.Setenv("KUBECONFIG", filepath.Join(dir, "none"))
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }))
	defer api.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	in, keyboard := io.Pipe()
	t.Cleanup(func() { _ = keyboard.Close() })
	screen, out := io.Pipe()
	code := make(chan int, 1)
	go func() {
		code <- Run(ctx, []string{"ui", "--server", api.URL}, Streams{In: in, Out: out, Err: io.Discard})
		_ = out.Close()
	}()
	links := bufio.NewScanner(screen)
	require.True(t, links.Scan())
	first := links.Text()
	_, _ = io.WriteString(keyboard, "\n")
	require.True(t, links.Scan())
	require.NotEqual(t, first, links.Text())

	var file, page []byte
	testwait.Until(t, "the launcher", func() (err error) {
		file, _ = os.ReadFile(filepath.Join(dir, "args"))
		page, err = os.ReadFile(string(file))
		return err
	})
	address, _, _ := strings.Cut(first, "#")
	require.Contains(t, string(page), "url="+address+"#code=")
	info, err := os.Stat(string(file))
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode())
	cancel()
	require.Equal(t, 0, <-code)
	require.NoFileExists(t, string(file))
}
