package client

import (
	"context"
	"errors"
	"strings"
)

// architectures maps the output of `uname -m` to the names that the market uses.
var architectures = map[string]string{
	"x86_64": "amd64", "aarch64": "arm64", "i686": "386", "armv7l": "arm", "riscv64": "riscv64", "ppc64le": "ppc64le", "s390x": "s390x",
}

// Architecture returns the guest's processor architecture, such as amd64. It returns "" if the guest does not tell.
func (c *Client) Architecture(ctx context.Context) (string, error) {
	out := &limited{limit: maxShellOutput}
	if err := c.call(ctx, "uname -m", nil, out); err != nil && !errors.Is(err, ErrNoAgent) && !errors.Is(err, ErrRefused) {
		return "", err
	}
	return architectureOf(out.kept.String()), nil
}

func architectureOf(uname string) string {
	words := append([]string{""}, strings.Fields(uname)...) // The shell's startup files can print words first.
	return architectures[words[len(words)-1]]
}
