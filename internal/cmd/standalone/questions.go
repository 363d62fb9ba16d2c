package standalone

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/installation"
	"socialweb.computer/infra-apiserver/internal/util/prompt"
)

// ask prints a question, and returns the answer. Without a terminal, it returns "".
func (s *setup) ask(ctx context.Context, question string) (string, error) {
	if !prompt.IsTerminal(s.in) {
		return "", nil
	}
	fmt.Fprint(s.out, question)
	return prompt.Line(ctx, s.in)
}

// confirm asks until the answer is yes or no. Without a terminal, it returns false.
func (s *setup) confirm(ctx context.Context, question string) (bool, error) {
	for {
		answer, err := s.ask(ctx, question+" (y/N): ")
		switch strings.ToLower(answer) {
		case "y", "yes":
			return true, err
		case "", "n", "no":
			return false, err
		}
		question = "Answer y or n."
	}
}

// insist repeats a step whose input comes from a question, so that one slip does not discard the other answers.
// The step must ask before it can fail.
func (s *setup) insist(ctx context.Context, asks bool, step func() error) error {
	for {
		err := step()
		hopeless := errors.Is(err, syscall.EIO) || errors.Is(err, atproto.ErrUnsuitable) || ctx.Err() != nil
		if err == nil || hopeless || !asks || !prompt.IsTerminal(s.in) {
			return err
		}
		s.line("Error", "%v", err)
	}
}

// chooseRoles asks for the account of a new installation, and offers to rent from itself if no flag names a role.
func (s *setup) chooseRoles(ctx context.Context, account string) (_ string, err error) {
	if !s.root || exists(s.configPath()) {
		return account, nil
	}
	if account == "" {
		err = s.insist(ctx, true, func() (err error) {
			if account, err = s.ask(ctx, "Your atproto handle, such as alice.bsky.social: "); account != "" {
				_, err = newAccounts(&s.config).resolve(ctx, account)
			}
			return err
		})
	}
	if account == "" || err != nil || s.offer || s.request || len(s.offerTo)+len(s.requestFrom) > 0 {
		return account, err
	}
	own, err := s.confirm(ctx, "Run your own services on this machine?")
	if own {
		s.offerTo, s.requestFrom = []string{account}, []string{account}
	}
	return account, err
}

// offerStart starts or restarts the service if --start is set or the user agrees. It returns false if that is left to the user.
func (s *setup) offerStart(cmd *cobra.Command, question string, action ...string) (started bool, err error) {
	if !cmd.Flags().Changed("start") && s.hasUnit() {
		s.start, err = s.confirm(cmd.Context(), "\n"+question)
	}
	if !s.start || err != nil {
		return false, err
	}
	if err := s.systemctl(cmd.Context(), action...); err != nil {
		return false, fmt.Errorf("the configuration is saved, but the service has not started: %w; to see why, run: %s", err, s.logCommand())
	}
	s.line("Service", "is running")
	return true, nil
}

// offerFirstStart enables a service that is not running, or says how to do that.
func (s *setup) offerFirstStart(cmd *cobra.Command) error {
	howToStart := s.prepareStart()
	started, err := s.offerStart(cmd, "Start the service now, and at every boot?", "enable", "--now")
	if !started {
		fmt.Fprintf(s.out, "\nStart the service:\n%s", howToStart)
	} else if s.hasUserUnit() {
		fmt.Fprint(s.out, lingerAdvice)
	}
	return err
}

// offerRestart starts the service of an existing installation, or restarts it if it has not applied the configuration.
func (s *setup) offerRestart(cmd *cobra.Command, c *Config) error {
	if c.isRunning() && s.systemctl(cmd.Context(), "is-active") == nil && s.systemctl(cmd.Context(), "is-enabled") != nil {
		if !s.start {
			s.line("Service", "Warning: it does not start at a boot. To enable it, run: %s", s.command("setup --start"))
		} else if err := s.systemctl(cmd.Context(), "enable"); err != nil {
			return err
		}
	}
	applied, _ := os.ReadFile(c.path(appliedFile)) // Without the file, the service requires a restart.
	switch {
	case s.restarted:
		return nil
	case !c.isRunning():
		return s.offerFirstStart(cmd)
	case string(applied) == c.digest() && !s.start && s.notifyURL == "":
		s.line("Service", "is running with this configuration")
		return nil
	}
	restarted, err := s.offerStart(cmd, "Restart the service now? Its guests keep running.", "restart")
	if !restarted {
		fmt.Fprintf(s.out, "\nRestart the service%s:\n  %s\n", s.stopFirst(), s.serviceCommand("restart"))
	}
	return err
}

// isRunning reports whether a process holds the lock of the data directory.
func (c *Config) isRunning() bool {
	lock, err := installation.AcquireLock(c.DataDir)
	if err == nil {
		_ = lock.Release() // The lock also ends with the process.
	}
	return errors.Is(err, installation.ErrLocked)
}
