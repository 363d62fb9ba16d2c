package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// ownAgent is the program that the guest's host has installed.
const ownAgent = "infra-guest"

// program is an infra-guest in the guest.
type program struct {
	path         string
	capabilities []string
	// uploadErr explains why the guest has no newer program. It is nil or wraps ErrAgentTooOld.
	uploadErr error
}

func (p *program) has(capabilities ...string) bool {
	return !slices.ContainsFunc(capabilities, func(c string) bool { return !slices.Contains(p.capabilities, c) })
}

// Require checks that the guest's data command has a capability, such as guest.CapabilityExclude. It
// uploads a newer program if necessary. If that is impossible, the error wraps ErrAgentTooOld.
func (c *Client) Require(ctx context.Context, capability string) error {
	_, err := c.programWith(ctx, capability)
	return err
}

func (c *Client) programWith(ctx context.Context, capability string) (*program, error) {
	p, err := c.dataProgram(ctx)
	switch {
	case err != nil || p.has(capability):
		return p, err
	case p.uploadErr != nil:
		return nil, fmt.Errorf("%s is not supported: %w", capability, p.uploadErr)
	}
	return nil, fmt.Errorf("%s is not supported: %w, and so is the controller's: upgrade the infra-guest next to the controller", capability, ErrAgentTooOld)
}

// dataProgram returns the most capable program that has the data command.
func (c *Client) dataProgram(ctx context.Context) (*program, error) {
	if p := c.program.Load(); p != nil {
		return p, nil
	}
	p, err := c.inspect(ctx, ownAgent)
	if err == nil && !p.has(guest.Capabilities()...) {
		p, err = c.upgrade(ctx, p)
	}
	if err != nil {
		return nil, err
	}
	c.program.Store(p)
	return p, nil
}

// upgrade returns an uploaded program. If the upload is impossible, it returns the guest's own agent,
// provided that this agent has the data command.
func (c *Client) upgrade(ctx context.Context, own *program) (*program, error) {
	path, err := c.upload(ctx)
	if err == nil {
		return c.inspect(ctx, path)
	}
	if !errors.Is(err, ErrAgentTooOld) {
		return nil, err
	}
	own.uploadErr = err
	if err = c.call(ctx, own.path+" data --version", nil, io.Discard); errors.Is(err, ErrRefused) {
		return nil, own.uploadErr
	}
	return own, err
}

// inspect asks a program for its capabilities. A program that does not know the flag prints its usage and fails.
func (c *Client) inspect(ctx context.Context, path string) (*program, error) {
	out := &limited{limit: maxShellOutput}
	err := c.call(ctx, path+" data --capabilities", nil, out)
	if errors.Is(err, ErrRefused) {
		return &program{path: path}, nil
	}
	return &program{path: path, capabilities: strings.Fields(out.kept.String())}, err
}
