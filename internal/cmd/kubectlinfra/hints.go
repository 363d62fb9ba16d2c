package kubectlinfra

import (
	"bytes"
	"io"
	"os"
	"os/exec"
)

// KubectlIsMissing reports whether the user has no kubectl with which to run the plugin.
func KubectlIsMissing() bool {
	_, err := exec.LookPath("kubectl")
	return err != nil && os.Getenv("KUBECTL_PATH") == "" // kubectl sets this variable for its plugins.
}

// hints returns the standard output for the plugin's own text that suggests commands. Do not use
// it for a guest's output or for data.
func (s Streams) hints() io.Writer { return s.withCommandName(s.Out) }

// withCommandName returns a writer that spells the plugin's commands as the user must type them.
func (s Streams) withCommandName(w io.Writer) io.Writer {
	if s.WithoutKubectl {
		return directCommands{w}
	}
	return w
}

// directCommands replaces "kubectl infra" with "kubectl-infra" within each write.
type directCommands struct{ to io.Writer }

// Write implements io.Writer.
func (w directCommands) Write(p []byte) (int, error) {
	return w.to.Write(bytes.ReplaceAll(p, []byte("kubectl infra"), []byte("kubectl-infra")))
}
