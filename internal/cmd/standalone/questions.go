package standalone

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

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

// maxAttempts limits how often a question is asked.
const maxAttempts = 3

// insist repeats a step whose input comes from a question, so that one slip does not discard the other answers.
func (s *setup) insist(ctx context.Context, asks bool, step func() error) error {
	for attempt := 1; ; attempt++ {
		err := step()
		if err == nil || !asks || !prompt.IsTerminal(s.in) || attempt == maxAttempts || ctx.Err() != nil {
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
		account, err = s.ask(ctx, "Your atproto handle, such as alice.bsky.social: ")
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
