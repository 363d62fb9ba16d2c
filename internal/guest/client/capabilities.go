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

// CheckAgent returns ErrAgentTooOld unless the guest's own agent has all of [guest.RequiredCapabilities].
func (c *Client) CheckAgent(ctx context.Context) error {
	return c.require(ctx, ownAgent, guest.RequiredCapabilities())
}

// dataProgram returns the path of the program for the data command. That is an uploaded one unless the guest's own
// agent has all capabilities.
func (c *Client) dataProgram(ctx context.Context) (string, error) {
	if path := c.program.Load(); path != nil {
		return *path, nil
	}
	path, err := ownAgent, c.require(ctx, ownAgent, guest.Capabilities())
	if errors.Is(err, ErrAgentTooOld) {
		path, err = c.upgrade(ctx)
	}
	if err != nil {
		return "", err
	}
	c.program.Store(&path)
	return path, nil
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
