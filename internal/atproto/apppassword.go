package atproto

import (
	"context"
	"fmt"
	"regexp"
)

// appPasswordFormat is the format in which the reference PDS generates app passwords.
var appPasswordFormat = regexp.MustCompile(`^[a-z0-9]{4}(-[a-z0-9]{4}){3}$`)

// LooksLikeAppPassword reports whether a password has the usual format of an app password. Only a login can tell for certain.
func LooksLikeAppPassword(password string) bool { return appPasswordFormat.MatchString(password) }

// CreateAppPassword calls com.atproto.server.createAppPassword, which requires a session of the account's main password.
// The name must be unique in the account. The call is not retried, because a lost response has used the name up.
func (c *Client) CreateAppPassword(ctx context.Context, name string) (string, error) {
	if c.cfg.Auth == nil {
		return "", c.noAuth()
	}
	var out struct {
		Password string `json:"password"`
	}
	err := c.rpc.call(ctx, &call{
		method: "com.atproto.server.createAppPassword", post: true, did: c.cfg.DID, prerequisite: true, auth: c.cfg.Auth, secret: true,
		body: map[string]string{"name": name}, out: &out,
	})
	if err == nil && out.Password == "" {
		err = fmt.Errorf("createAppPassword at %s: %w: the response has no password", c.cfg.PDS, ErrBadData)
	}
	return out.Password, err
}
