package kubectlinfra

import (
	"context"
	"errors"
	"fmt"
	"html"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"time"

	"socialweb.computer/infra-apiserver/internal/console"
)

// openBrowser opens a URL that contains a secret. Every local user can read a program's arguments,
// so the browser gets only the path of a private file that redirects to the URL. The caller must
// call the returned function, which removes the file.
func openBrowser(ctx context.Context, url string) (remove func(), err error) {
	launcher := []string{"xdg-open"}
	switch {
	case runtime.GOOS == "darwin":
		launcher = []string{"open"}
	case runtime.GOOS == "windows":
		launcher = []string{"rundll32", "url.dll,FileProtocolHandler"}
	case os.Getenv("DISPLAY")+os.Getenv("WAYLAND_DISPLAY")+os.Getenv("BROWSER") == "":
		return func() {}, errors.New("this session has no display")
	}
	dir, err := os.MkdirTemp("", "kubectl-infra-")
	if err != nil {
		return func() {}, err
	}
	expiry := time.AfterFunc(console.CodeLifetime, func() { _ = os.RemoveAll(dir) })
	remove = func() {
		expiry.Stop()
		_ = os.RemoveAll(dir) // The code in the file ends with the process.
	}
	file := filepath.Join(dir, "console.html")
	page := fmt.Sprintf(`<!doctype html><html lang="en"><meta charset="utf-8"><meta http-equiv="refresh" content="0;url=%[1]s">`+
		`<title>Console</title><a href="%[1]s">Open the console</a></html>`, html.EscapeString(url))
	if err := os.WriteFile(file, []byte(page), 0o600); err != nil {
		return remove, err
	}
	// The launcher can become the browser, which must outlive the console.
	cmd := exec.CommandContext(context.WithoutCancel(ctx), launcher[0], append(launcher[1:], file)...) //nolint:gosec // the program is a constant
	detach(cmd)
	if err := cmd.Start(); err != nil {
		return remove, err
	}
	return remove, cmd.Process.Release()
}
