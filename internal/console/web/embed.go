// Package web contains the console's page. The page is handwritten and has no framework or build step,
// so that `make run` requires only Go.
//
// The directory static/terminal contains the sandboxed frame that runs xterm.js. `make xterm` copies
// xterm.js and its licenses from npm into static/terminal/xterm, which git ignores. The package also
// builds without that directory.
package web

import (
	"embed"
	"io/fs"
)

//go:embed static
var static embed.FS

// Files returns the page's files. The page starts at index.html. The terminal's frame is
// terminal/frame.html, and loads only files below terminal.
func Files() fs.FS {
	files, err := fs.Sub(static, "static")
	if err != nil {
		panic(err) // fs.Sub fails only for an invalid path
	}
	return files
}

// HasTerminal reports whether this build contains xterm.js.
func HasTerminal() bool {
	_, err := fs.Stat(Files(), "terminal/xterm/addon-unicode11.js") // An outdated copy of xterm.js lacks this file.
	return err == nil
}
