package client

import (
	"context"
	"encoding/json"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// Settings returns the guest's settings. The error can wrap ErrAgentTooOld.
func (c *Client) Settings(ctx context.Context) (s guest.Settings, err error) {
	err = c.query(ctx, guest.CapabilityUpdate, "--update", []byte("null"), &s)
	return s, err
}

// Update changes the guest's settings, and returns the new ones. The error can wrap ErrAgentTooOld.
func (c *Client) Update(ctx context.Context, u guest.Update) (s guest.Settings, err error) {
	if u.Revision == "" {
		return s, ErrAgentTooOld
	}
	in, err := json.Marshal(u)
	if err == nil {
		err = c.query(ctx, guest.CapabilityUpdate, "--update", in, &s)
	}
	return s, err
}
