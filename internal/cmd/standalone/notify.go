package standalone

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/controller/notifier"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/internal/util/textfile"
)

func (c *Config) receivers() *notifier.Receivers { return cmp.Or(c.Notify, &notifier.Receivers{}) }

func (c *cli) newNotifyTest() *cobra.Command {
	return &cobra.Command{
		Use:   "notify-test",
		Short: "Send a test message and a ping",
		Long: "Send a test message and a ping to the receivers in the configuration.\n\n" +
			"To be notified of problems, save the URL of an ntfy topic in a private file, set notify.urlFile to that file's path, and restart " +
			"the service. For a Slack-compatible webhook, also set notify.format to json. The URL in notify.pingURLFile is requested " +
			"every four minutes, so that a service such as Healthchecks can tell you when this machine is off.",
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

// chooseReceiver reads the URL for notifications from --notify-url-file, or asks for it.
func (s *setup) chooseReceiver(ctx context.Context, ask bool) (err error) {
	if s.notifyFile != "" {
		content, err := textfile.Read(s.notifyFile)
		if err != nil { // The message omits the value, which can be the URL itself.
			return fmt.Errorf("--notify-url-file: specify a file that contains the URL (%w)", printable.WithoutPath(err))
		}
		s.notifyURL = strings.TrimSpace(textfile.Decode(content))
	} else if ask {
		s.notifyURL, err = s.ask(ctx, "URL of an ntfy topic to notify of problems (empty for none): ")
	}
	if err != nil || s.notifyURL+s.notifyFile == "" {
		return err
	}
	if u, err := url.Parse(s.notifyURL); err != nil || u.Host == "" || u.Scheme != "https" && u.Scheme != "http" {
		return errors.New("the URL for notifications is invalid: use one such as https://ntfy.sh/TOPIC")
	}
	s.config.Notify = &notifier.Receivers{URLFile: s.config.path(notifyFile)}
	return nil
}

func (s *setup) saveReceiver() error {
	if s.notifyURL == "" {
		return nil
	}
	return atomicfile.WritePrivate(s.config.path(notifyFile), []byte(s.notifyURL+"\n"))
}
