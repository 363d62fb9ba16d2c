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

// upload copies this installation's agent to the guest, unless the guest has cached it. The guest's
// own agent keeps running. upload returns the path of the copy.
func (c *Client) upload(ctx context.Context) (string, error) {
	const upgrade = "ask the host's operator to upgrade, and restart the guest"
	program, machine, err := readAgent(c.agent)
	if err != nil {
		return "", fmt.Errorf("%w, and the controller has no agent to upload (%w): install infra-guest next to the controller, or %s", ErrAgentTooOld, err, upgrade)
	}
	sum := sha256.Sum256(program)
	hash := hex.EncodeToString(sum[:])
	dir := uploadDir + "/" + hash[:16]
	path := dir + "/infra-guest"
	// A file has its final name only after the guest has verified and synced it.
	if err := c.call(ctx, path+" data --version", nil, io.Discard); !errors.Is(err, ErrNoAgent) && !errors.Is(err, ErrRefused) {
		return path, err
	}
	out := &limited{limit: maxMessage}
	err = c.call(ctx, "uname -m", nil, out)
	if err == nil && !slices.Contains(strings.Fields(out.kept.String()), machine) {
		return "", fmt.Errorf("%w, and the controller's agent is for %s, not %.32s: %s", ErrAgentTooOld, machine, oneLine(out.kept.String()), upgrade)
	}
	if err == nil {
		err = c.call(ctx, fmt.Sprintf(uploadScript, uploadDir, dir, hash), program, io.Discard)
	}
	if errors.Is(err, ErrNoAgent) {
		err = fmt.Errorf("%w: the guest lacks sh, uname or sha256sum", ErrRefused)
	}
	if errors.Is(err, ErrRefused) {
		return "", fmt.Errorf("%w, and the upload of a newer agent failed (%s): correct that, or %s", ErrAgentTooOld, strings.TrimPrefix(err.Error(), ErrRefused.Error()+": "), upgrade)
	}
	return path, err
}

// uploadScript stores its input as an agent, and deletes the agents of other releases. Its arguments
// are uploadDir, the new agent's directory and the agent's hash.
const uploadScript = `sh -ec 'rm -rf %[1]s; mkdir -p %[2]s; cd %[2]s; trap "rm -f new.$$" EXIT; cat >new.$$; ` +
	`echo "%[3]s  new.$$" | sha256sum -c >&2; chmod 700 new.$$; test -x new.$$ || { echo "programs cannot run in $PWD" >&2; exit 1; }; ` +
	`sync new.$$ || sync; mv new.$$ infra-guest'`

// readAgent returns a Linux agent and its architecture. If path is empty, readAgent searches next to
// this program and then on the PATH.
func readAgent(path string) (program []byte, machine string, err error) {
	if path == "" {
		self, _ := os.Executable() // the search continues on the PATH
		if path, err = exec.LookPath(filepath.Join(filepath.Dir(self), "infra-guest")); err != nil {
			if path, err = exec.LookPath("infra-guest"); err != nil {
				return nil, "", err
			}
		}
	}
	if program, err = os.ReadFile(path); err != nil {
		return nil, "", err
	}
	file, err := elf.NewFile(bytes.NewReader(program))
	if err != nil || machines[file.Machine] == "" {
		return nil, "", fmt.Errorf("%s is not a Linux program for a supported architecture", path)
	}
	return program, machines[file.Machine], nil
}
