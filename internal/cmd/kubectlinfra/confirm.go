package kubectlinfra

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"
)

// askToContinue asks for confirmation if standard input is a terminal. It returns nil if the user
// agrees or if there is no terminal. Otherwise it returns the error "canceled: <outcome>".
func (s Streams) askToContinue(ctx context.Context, outcome string) error {
	if !isTerminal(s.In) {
		return nil
	}
	fmt.Fprint(s.Err, "Do you want to continue? (y/N): ")
	answer, err := readLine(ctx, s.In)
	if err != nil {
		fmt.Fprintln(s.Err)
		return &exit{code: interrupted, err: fmt.Errorf("canceled: %s", outcome)}
	}
	if answer = strings.ToLower(strings.TrimSpace(answer)); answer != "y" && answer != "yes" {
		return fmt.Errorf("canceled: %s", outcome)
	}
	return nil
}

func isTerminal(in io.Reader) bool {
	f, ok := in.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// readLine returns the next line, or "" at the end of the input. A read from a terminal cannot be
// interrupted. If ctx is canceled, readLine therefore returns while the read continues in the
// background.
func readLine(ctx context.Context, in io.Reader) (string, error) {
	lines := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(in).ReadString('\n') // After a read error, the partial line is the answer.
		lines <- line
	}()
	select {
	case line := <-lines:
		return line, nil
	case <-ctx.Done():
		return "", ctx.Err()
	}
}
