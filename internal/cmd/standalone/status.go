package standalone

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/market"
)

const (
	// networkTimeout limits all of the status command's requests together, except for those to the relay.
	networkTimeout = 5 * time.Second
	// relayTimeout limits the check of the relay, which requires many round trips.
	relayTimeout = 30 * time.Second
	// qemuTimeout limits the start of the test machine.
	qemuTimeout = time.Minute
)

// status contains what the checks of infra-apiserver standalone status share.
type status struct {
	*cli
	config *Config
	ids    *atproto.DIDResolver
	// service queries the service once, and returns the same result to every check.
	service func() *serviceState
}

func (c *cli) newStatus() *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "Show the state of the installation, and what needs attention",
		Long: "Show the service, the account, the login, the allowed accounts, the capacity, the disk, the gateway, and the relay or address. The command " +
			"validates the configuration and repeats the checks of setup. It changes nothing, does not log in to your account, and also " +
			"works while the service is stopped. For a running service, it includes the problems that kubectl infra status lists.\n\n" +
			"Each problem comes with a remedy. The exit code is 1 if there is a problem. A line that starts with Warning " +
			"does not change the exit code.",
		Example: "  sudo infra-apiserver standalone status",
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return c.printStatus(cmd.Context(), cmd.OutOrStdout()) },
	}
}

func (c *cli) printStatus(ctx context.Context, out io.Writer) error {
	total := &report{out: out}
	config, _, err := c.readConfig()
	switch {
	case errors.Is(err, errInvalidConfig):
		total.problem("Config", "%v\nCorrect the file. A running service keeps its settings, but cannot start again until then.", err)
	case err != nil:
		return err
	default:
		if _, err := os.ReadDir(config.DataDir); errors.Is(err, fs.ErrPermission) {
			return needsSudo(config.DataDir)
		}
		(&status{cli: c, config: config}).run(ctx, total)
	}
	switch total.problems {
	case 0:
		fmt.Fprintln(out, "\nNothing needs attention.")
		return nil
	case 1:
		return errors.New("1 problem needs attention")
	}
	return fmt.Errorf("%d problems need attention", total.problems)
}

// run runs the checks in parallel, so that their timeouts overlap. It prints the results in a fixed order.
func (s *status) run(ctx context.Context, total *report) {
	network, cancel := context.WithTimeout(ctx, networkTimeout)
	defer cancel()
	s.ids = s.config.identities()
	s.ids.DialDNS = s.dialDNS
	defer s.ids.HTTP.CloseIdleConnections()
	s.service = sync.OnceValue(func() *serviceState { return s.queryService(network) })
	checks := []func(*report){
		func(r *report) { s.reportService(network, r) },
		func(r *report) { s.reportLingering(r, lingerDir) },
		s.reportConfig,
		func(r *report) { s.reportDatabase(network, r) },
		func(r *report) { s.reportAccount(network, r) },
		func(r *report) { s.reportLogin(ctx, r) },
	}
	if request := s.config.Request; request != nil {
		checks = append(checks, func(r *report) {
			s.reportAllowed(network, r, allowed{"Hosts", "may host your guests", "request-from", request.Bidders})
			if limit, _ := market.ParsePriceText(request.MaxPrice); limit != nil {
				r.line("Max price", "%s for each guest that you request", request.MaxPrice)
			} else {
				r.line("Max price", "0, so you request only free guests")
			}
		}, func(r *report) { s.reportBackups(network, r) }, func(r *report) { s.reportUpdates(network, r) })
	}
	if s.config.Gateway != nil {
		checks = append(checks, func(r *report) { s.reportGateway(network, r) })
	}
	if offer := s.config.Offer; offer != nil {
		checks = append(checks,
			func(r *report) {
				s.reportAllowed(network, r, allowed{"Requesters", "may request guests", "offer-to", offer.Requesters})
			},
			s.reportOffer,
			s.reportTerms,
			s.reportCapacity,
			func(r *report) { s.reportProvider(ctx, r) },
			func(r *report) { s.reportReachability(ctx, r) },
		)
	}
	checks = append(checks, s.reportDisk, s.reportProblems)
	texts, problems := make([]bytes.Buffer, len(checks)), make([]chan int, len(checks))
	for i, check := range checks {
		problems[i] = make(chan int, 1)
		go func() {
			r := &report{out: &texts[i]}
			check(r)
			problems[i] <- r.problems
		}()
	}
	for i := range checks {
		total.problems += <-problems[i]
		fmt.Fprint(total.out, texts[i].String())
	}
}
