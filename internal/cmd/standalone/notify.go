package standalone

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/controller/notifier"
)

func (c *Config) receivers() *notifier.Receivers { return cmp.Or(c.Notify, &notifier.Receivers{}) }

func (c *cli) newNotifyTest() *cobra.Command {
	return &cobra.Command{
		Use:   "notify-test",
		Short: "Send a test message and a ping",
		Long: "Send a test message and a ping to the receivers in the configuration.\n\n" +
			"To be notified of problems, save the URL of an ntfy topic in a private file, set notify.urlFile to that file's path, and restart " +
			"the service. For a Slack-compatible webhook, also set notify.format to json. The URL in notify.pingURLFile is requested " +
			"every five minutes, so that a service such as Healthchecks can tell you when this machine is off.",
		Example: "  sudo infra-apiserver standalone notify-test",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			config, err := c.load()
			if err != nil {
				return err
			}
			if !config.receivers().Enabled() {
				return fmt.Errorf("%s has no receiver: save a URL in a file, and add notify: {urlFile: PATH}", c.configPath())
			}
			return config.receivers().Test(cmd.Context(), cmd.OutOrStdout())
		},
	}
}
