package standalone

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/apiserver/credentials"
	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/oauth"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
	"socialweb.computer/infra-apiserver/internal/util/prompt"
	"socialweb.computer/infra-apiserver/internal/util/textfile"
)

// loginOptions selects how the service gets access to the account.
type loginOptions struct {
	passwordFile string
	oauth        bool
	client       oauth.Client
}

func (o *loginOptions) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&o.passwordFile, "password-file", "", "File that contains an app password. By default, the command asks for one. "+
		"If you supply the main password, the command creates an app password, and stores only that.")
	cmd.Flags().BoolVar(&o.oauth, "oauth", false, "Log in with a browser instead of an app password. The service can then write only this "+
		"project's records, but you must log in again every two weeks unless you set --client-id.")
	o.client.AddFlags(cmd.Flags())
	cmd.MarkFlagsMutuallyExclusive("password-file", "oauth")
	cmd.MarkFlagsMutuallyExclusive("password-file", "client-id")
}

// login returns working credentials as a map from file name to content.
func (o *loginOptions) login(cmd *cobra.Command, cli *cli, c *Config) (map[string][]byte, error) {
	ctx, ids, out := cmd.Context(), c.identities(), cmd.OutOrStdout()
	if o.oauth || o.client != (oauth.Client{}) {
		session, err := oauth.Login(ctx, oauth.LoginOptions{DID: c.Account, Resolver: ids, Client: o.client, In: cmd.InOrStdin(), Out: out})
		if err != nil {
			return nil, err
		}
		if err := session.RequireSwap(ctx, ids, out); err != nil {
			return nil, err
		}
		flags := "--oauth"
		if o.client.ID != "" {
			flags = fmt.Sprintf("--client-id %q --oauth-client-key %q", o.client.ID, o.client.KeyFile)
		}
		fmt.Fprintf(out, "Log in again before %s, with:\n  %s\n", session.ExpiresAt.Format(time.DateOnly), cli.command("login "+flags))
		data, err := json.Marshal(session) //nolint:gosec // only the service can read the file
		return map[string][]byte{credentials.OAuthKey: data}, err
	}
	password, err := o.password(ctx, cmd.InOrStdin(), cmd.ErrOrStderr())
	if err != nil {
		return nil, err
	}
	client, err := c.openSession(ctx, ids, password)
	if err != nil {
		return nil, err
	}
	if err := atproto.RequireSwap(ctx, client, out); err != nil {
		return nil, err
	}
	if client.UsesMainPassword() {
		name := appPasswordName()
		if password, err = client.CreateAppPassword(ctx, name); err != nil {
			return nil, fmt.Errorf("this is the account's main password, which is never stored, and the PDS has not created an app password in its place: "+
				"create one in the account's settings, or use --oauth (%w)", err)
		}
		fmt.Fprintf(out, "That is the account's main password, so only the new app password %q is stored. You can revoke it in the account's settings.\n", name)
	}
	return map[string][]byte{credentials.IdentifierKey: []byte(c.Account), credentials.PasswordKey: []byte(password)}, nil
}

// openSession logs in to the account with a password.
func (c *Config) openSession(ctx context.Context, ids *atproto.DIDResolver, password string) (*atproto.Client, error) {
	id, err := ids.Resolve(ctx, c.Account)
	if err != nil {
		return nil, err
	}
	options := atproto.LoginOptions{HTTP: ids.HTTP, Keys: atproto.NewKeys(ids, nil)}
	client, err := atproto.Login(ctx, id.PDSEndpoint(), atproto.Credentials{Identifier: c.Account, Password: password}, options)
	if errors.Is(err, atproto.ErrSecondFactor) {
		return nil, errors.New("the account uses two-factor authentication, so its main password is not enough: create an app password in the account's settings and enter that, or use --oauth")
	}
	if errors.Is(err, atproto.ErrUnauthorized) {
		return nil, fmt.Errorf("%.256s refused the password: create an app password in the account's settings, or use --oauth", id.PDSEndpoint())
	}
	return client, err
}

// password reads the password from one of three sources: the password file, the terminal, or the
// first line of the given reader. Input from the terminal is not echoed.
func (o *loginOptions) password(ctx context.Context, in io.Reader, out io.Writer) (data string, err error) {
	if o.passwordFile != "" && o.passwordFile != "-" {
		var content []byte
		content, err = textfile.Read(o.passwordFile)
		data = string(content)
	} else {
		data, err = askSecret(ctx, in, out, "App password: ")
	}
	if err != nil {
		return "", fmt.Errorf("cannot read the password: %w", err)
	}
	if password := strings.TrimSpace(textfile.Decode([]byte(data))); password != "" {
		return password, nil
	}
	return "", errors.New("the password is empty: enter an app password, or use --password-file or --oauth")
}

// askSecret reads a line without an echo. It prints the question only for a terminal.
func askSecret(ctx context.Context, in io.Reader, out io.Writer, question string) (string, error) {
	if prompt.IsTerminal(in) {
		fmt.Fprint(out, question)
		defer fmt.Fprintln(out)
	}
	return prompt.Secret(ctx, in)
}

// saveCredentials replaces the account's credentials.
func (c *Config) saveCredentials(files map[string][]byte) error {
	for name, content := range files {
		if err := atomicfile.WritePrivate(c.path(credentialsDir, name), content); err != nil {
			return err
		}
	}
	for _, name := range []string{credentials.OAuthKey, credentials.PasswordKey} {
		if files[name] != nil {
			continue
		}
		if err := os.Remove(c.path(credentialsDir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

func (c *cli) newLogin() *cobra.Command {
	var o loginOptions
	cmd := &cobra.Command{
		Use:   "login",
		Short: "Replace the account's app password or OAuth session",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			config, _, err := c.readConfigForUpdate()
			if err != nil {
				return err
			}
			files, err := o.login(cmd, c, config)
			if err != nil {
				return err
			}
			if err := config.saveCredentials(files); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Saved the credentials. A running service switches to them when the previous ones stop working. To switch now, restart it:\n  %s\n", c.serviceCommand("restart"))
			return nil
		},
	}
	o.addFlags(cmd)
	return cmd
}
