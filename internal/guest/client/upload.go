package client

import (
	"bytes"
	"context"
	"crypto/sha256"
	"debug/elf"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// uploadDir is the directory in the guest that caches an uploaded agent. It is on the guest's disk
// in every kind of guest, and no backup contains it.
const uploadDir = "/var/lib/infra-guest/uploaded"

// machines maps a program's architecture to the name that `uname -m` prints.
var machines = map[elf.Machine]string{elf.EM_X86_64: "x86_64", elf.EM_AARCH64: "aarch64", elf.EM_RISCV: "riscv64", elf.EM_S390: "s390x"}

const upgrade = "ask the host's operator to upgrade, and restart the guest"

// upload copies this installation's agent to the guest, unless the guest has cached it. The guest's
// own agent keeps running. upload returns the path of the copy.
func (c *Client) upload(ctx context.Context) (string, error) {
	out := &limited{limit: maxMessage}
	err := c.call(ctx, "uname -m", nil, out)
	var path string
	if err == nil {
		var program []byte
		if program, err = readAgent(c.agent, out.kept.String()); err != nil {
			return "", fmt.Errorf("%w, and %w", ErrAgentTooOld, err)
		}
		path, err = c.store(ctx, program)
	}
	if errors.Is(err, ErrNoAgent) {
		err = fmt.Errorf("%w: the guest lacks sh, uname or sha256sum", ErrRefused)
	}
	if errors.Is(err, ErrRefused) {
		return "", fmt.Errorf("%w, and the upload of a newer agent failed (%s): correct that, or %s", ErrAgentTooOld, strings.TrimPrefix(err.Error(), ErrRefused.Error()+": "), upgrade)
	}
	return path, err
}

func (c *Client) store(ctx context.Context, program []byte) (string, error) {
	sum := sha256.Sum256(program)
	hash := hex.EncodeToString(sum[:])
	dir := uploadDir + "/" + hash[:16]
	path := dir + "/infra-guest"
	// A file has its final name only after the guest has verified and synced it.
	if err := c.call(ctx, path+" data --version", nil, io.Discard); !errors.Is(err, ErrNoAgent) && !errors.Is(err, ErrRefused) {
		return path, err
	}
	return path, c.call(ctx, fmt.Sprintf(uploadScript, uploadDir, dir, hash), program, io.Discard)
}

// InstallRunner makes this installation's agent the runner of the guest's Compose project. The client then also
// uses it for the data, because a final backup must know the project.
func (c *Client) InstallRunner(ctx context.Context) error {
	path, err := c.upload(ctx)
	if err != nil {
		return err
	}
	if err := c.call(ctx, path+" data --runner", nil, io.Discard); err != nil {
		return err
	}
	c.program.Store(&path)
	return nil
}

// uploadScript stores its input as an agent, and deletes the agents of other releases. Its arguments
// are uploadDir, the new agent's directory and the agent's hash.
const uploadScript = `sh -ec 'rm -rf %[1]s; mkdir -p %[2]s; cd %[2]s; trap "rm -f new.$$" EXIT; cat >new.$$; ` +
	`echo "%[3]s  new.$$" | sha256sum -c >&2; chmod 700 new.$$; test -x new.$$ || { echo "programs cannot run in $PWD" >&2; exit 1; }; ` +
	`sync new.$$ || sync; mv new.$$ infra-guest'`

// readAgent returns the agent for a guest, given the output of `uname -m`. If path is empty, readAgent searches next
// to this program and then on the PATH. The agent for another architecture has a suffix such as -arm64.
func readAgent(path, uname string) (_ []byte, err error) {
	const missing = "the controller has no agent to upload (%w): install infra-guest next to the controller, or " + upgrade
	if path == "" {
		self, _ := os.Executable() // the search continues on the PATH
		if path, err = exec.LookPath(filepath.Join(filepath.Dir(self), "infra-guest")); err != nil {
			if path, err = exec.LookPath("infra-guest"); err != nil {
				return nil, fmt.Errorf(missing, err)
			}
		}
	}
	other := path + "-" + architectureOf(uname)
	if _, err := os.Stat(other); err == nil {
		path = other
	}
	program, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf(missing, err)
	}
	file, err := elf.NewFile(bytes.NewReader(program))
	if err != nil || machines[file.Machine] == "" {
		return nil, fmt.Errorf(missing, fmt.Errorf("%s is not a Linux program for a supported architecture", path))
	}
	if !slices.Contains(strings.Fields(uname), machines[file.Machine]) {
		return nil, fmt.Errorf("the controller's agent is for %s, not %.32s: %s, or install %s",
			machines[file.Machine], oneLine(uname), upgrade, filepath.Base(other))
	}
	return program, nil
}
