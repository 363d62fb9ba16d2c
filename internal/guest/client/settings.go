package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// Settings returns the guest's settings. The error can be ErrAgentTooOld.
func (c *Client) Settings(ctx context.Context) (guest.Settings, error) { return c.update(ctx, nil) }

// Update changes the guest's settings, and returns the new ones. The error can be ErrAgentTooOld.
func (c *Client) Update(ctx context.Context, u guest.Update) (guest.Settings, error) {
	return c.update(ctx, &u)
}

// update uploads no program, because only the running agent can apply the settings.
func (c *Client) update(ctx context.Context, u *guest.Update) (s guest.Settings, _ error) {
	var reply json.RawMessage
	in, err := json.Marshal(u)
	if err == nil {
		err = c.queryProgram(ctx, ownAgent, "--update", in, &reply)
	}
	if err == nil {
		err = decodeObjects(reply, &s)
	}
	if errors.Is(err, ErrRefused) {
		err = cmp.Or(c.CheckAgent(ctx), err)
	}
	return s, err
}
