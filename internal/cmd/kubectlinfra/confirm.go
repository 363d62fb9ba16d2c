package kubectlinfra

import (
	"context"
	"fmt"

	"socialweb.computer/infra-apiserver/internal/util/prompt"
)

// askToContinue asks for confirmation if standard input is a terminal. It returns nil if the user
// agrees or if there is no terminal. Otherwise it returns the error "canceled: <outcome>".
func (s Streams) askToContinue(ctx context.Context, outcome string) error {
	if !prompt.IsTerminal(s.In) {
		return nil
	}
	fmt.Fprint(s.Err, "Do you want to continue? (y/N): ")
	yes, err := prompt.Yes(ctx, s.In)
	if err != nil {
		fmt.Fprintln(s.Err)
		return &exit{code: interrupted, err: fmt.Errorf("canceled: %s", outcome)}
	}
	if !yes {
		return fmt.Errorf("canceled: %s", outcome)
	}
	return nil
}
