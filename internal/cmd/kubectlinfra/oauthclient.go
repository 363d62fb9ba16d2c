package kubectlinfra

import (
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"socialweb.computer/infra-apiserver/internal/atproto/oauth"
)

// newOAuthClient returns `kubectl infra oauth-client`.
func newOAuthClient(f *factory, s Streams) *cobra.Command {
	var oauthClient oauth.Client
	cmd := &cobra.Command{
		Use:   "oauth-client --client-id=URL --oauth-client-key=FILE",
		Short: "Print the metadata of an OAuth client whose sessions last two years",
		Long: "Print the metadata of a confidential OAuth client, and create its key file if it does not exist. Publish the output at " +
			"the URL with the content type application/json, and pass the same flags when you log in.",
		Example: "  kubectl infra oauth-client --client-id=https://example.com/infra-client.json --oauth-client-key=client.key > infra-client.json",
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			f.takeOAuthKey(&oauthClient)
			metadata, err := oauthClient.Metadata()
			if err == nil {
				_, err = fmt.Fprintf(s.Out, "%s\n", metadata)
			}
			return err
		},
	}
	addOAuthFlags(cmd, &oauthClient)
	return cmd
}

// addOAuthFlags adds the flags of an OAuth client. It omits the OAuth flag --client-key, because
// that flag would shadow kubectl's global flag of the same name.
func addOAuthFlags(cmd *cobra.Command, c *oauth.Client) {
	var all pflag.FlagSet
	c.AddFlags(&all)
	cmd.Flags().AddFlag(all.Lookup("client-id"))
	cmd.Flags().StringVar(&c.KeyFile, "oauth-client-key", "", "The file with the private key for --client-id. "+
		"If you set --client-id without this flag, --client-key names this file instead of a TLS key.")
}

// takeOAuthKey supports --client-key as the former name of --oauth-client-key. If the OAuth client
// has no key yet, it receives the value of the global --client-key flag. The connection to the
// cluster then ignores that flag.
func (f *factory) takeOAuthKey(c *oauth.Client) {
	if c.KeyFile == "" {
		c.KeyFile, f.overrides.AuthInfo.ClientKey = f.overrides.AuthInfo.ClientKey, ""
	}
}
