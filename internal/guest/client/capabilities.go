package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// ownAgent is the program that the guest's host has installed.
const ownAgent = "infra-guest"

// program is an infra-guest in the guest.
type program struct {
	path string
	// outdated is nil if the program has all capabilities of this release. Otherwise, it wraps ErrAgentTooOld, and
	// explains why the guest has no newer program.
	outdated error
}

// CheckAgent returns ErrAgentTooOld unless the guest's own agent has all of [guest.RequiredCapabilities].
func (c *Client) CheckAgent(ctx context.Context) error {
	return c.require(ctx, ownAgent, guest.RequiredCapabilities())
}

// CheckRestart checks that a backup can end the guest's programs, and that the guest can continue safely afterwards. It uploads a newer program if
// necessary. If that is impossible, the error wraps ErrAgentTooOld.
func (c *Client) CheckRestart(ctx context.Context) error {
	p, err := c.dataProgram(ctx)
	if err != nil {
		return err
	}
	return p.outdated
}

// dataProgram returns the program for the data command. That is an uploaded one unless the guest's own agent has all
// capabilities. If the upload is impossible, a supported agent still serves.
func (c *Client) dataProgram(ctx context.Context) (*program, error) {
	if p := c.program.Load(); p != nil {
		return p, nil
	}
	path, err := ownAgent, c.require(ctx, ownAgent, guest.Capabilities())
	if errors.Is(err, ErrAgentTooOld) {
		path, err = c.upgrade(ctx)
	}
	p := &program{path: path}
	if errors.Is(err, ErrAgentTooOld) && c.CheckAgent(ctx) == nil {
		p, err = &program{path: ownAgent, outdated: err}, nil
	}
	if err != nil {
		return nil, err
	}
	c.program.Store(p)
	return p, nil
}

// upgrade returns the path of an uploaded program that has all capabilities.
func (c *Client) upgrade(ctx context.Context) (string, error) {
	path, err := c.upload(ctx)
	if err != nil {
		return "", err
	}
	if err = c.require(ctx, path, guest.Capabilities()); errors.Is(err, ErrAgentTooOld) {
		err = fmt.Errorf("%w, and so is the controller's: upgrade the infra-guest next to the controller", err)
	}
	return path, err
}

// require returns ErrAgentTooOld if a program lacks a capability. A program that does not know the flag prints its usage and fails.
func (c *Client) require(ctx context.Context, path string, capabilities []string) error {
	out := &limited{limit: maxShellOutput}
	if err := c.call(ctx, path+" data --capabilities", nil, out); err != nil && !errors.Is(err, ErrRefused) {
		return err
	}
	printed := strings.Fields(out.kept.String())
	if slices.ContainsFunc(capabilities, func(capability string) bool { return !slices.Contains(printed, capability) }) {
		return ErrAgentTooOld
	}
	return nil
}
