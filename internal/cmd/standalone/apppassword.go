package standalone

import (
	"bytes"
	"context"
	"os"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/apiserver/credentials"
	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// exchangeTimeout limits how long an unresponsive PDS delays the start of a service that may have the main password.
const exchangeTimeout = 30 * time.Second

// appPasswordName returns a new name for an app password. A PDS refuses a name that the account already has.
func appPasswordName() string { return "infra-apiserver-" + rand.String(6) }

// replaceMainPassword replaces a stored main password, which an earlier release or a restored backup can have left, with a
// new app password. It must precede the start of the API server, which keeps the session of the first password that it reads.
func (c *Config) replaceMainPassword(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	if name, err := c.exchangeStoredPassword(limited); err != nil && ctx.Err() == nil {
		klog.FromContext(ctx).Error(err, "Failed to replace what may be the account's main password; run infra-apiserver standalone login with an app password")
	} else if name != "" {
		klog.FromContext(ctx).Info("Replaced the account's main password with a new app password", "name", name)
	}
}

// exchangeStoredPassword returns the name of the new app password, or "" if it has stored none.
func (c *Config) exchangeStoredPassword(ctx context.Context) (string, error) {
	path := c.path(credentialsDir, credentials.PasswordKey)
	stored, _ := os.ReadFile(path) // An installation with OAuth has no such file, and the AtprotoRepo reports any other failure.
	password := strings.TrimSpace(string(stored))
	if password == "" || atproto.LooksLikeAppPassword(password) { // A PDS allows few logins a day.
		return "", nil
	}
	ids := c.identities()
	defer ids.HTTP.CloseIdleConnections()
	client, err := c.openSession(ctx, ids, password)
	if err != nil || !client.UsesMainPassword() {
		return "", err
	}
	name := appPasswordName()
	if password, err = client.CreateAppPassword(ctx, name); err != nil {
		return "", err
	}
	if current, _ := os.ReadFile(path); !bytes.Equal(current, stored) { // The owner has logged in again.
		return "", nil
	}
	return name, atomicfile.WritePrivate(path, []byte(password))
}
