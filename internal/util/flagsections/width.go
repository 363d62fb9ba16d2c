package flagsections

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"
)

// defaultWidth applies to help that goes to a pipe or a file.
const defaultWidth = 120

// Width returns the column at which to wrap the descriptions of flags. The variable COLUMNS overrides the terminal,
// and its value 0 disables wrapping.
func Width() int {
	if columns, err := strconv.Atoi(os.Getenv("COLUMNS")); err == nil && columns >= 0 {
		return columns
	}
	if columns, _, err := term.GetSize(int(os.Stdout.Fd())); err == nil && columns > 0 {
		return columns
	}
	return defaultWidth
}

// Wrap wraps the flags in cobra's own help, for a command and all its subcommands.
func Wrap(root *cobra.Command) {
	wrapped := fmt.Sprintf(".FlagUsagesWrapped %d ", Width())
	root.SetUsageTemplate(strings.ReplaceAll(root.UsageTemplate(), ".FlagUsages ", wrapped))
}
