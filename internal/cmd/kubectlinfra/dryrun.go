package kubectlinfra

import (
	"errors"
	"strconv"

	"github.com/spf13/cobra"
)

// dryRunMode is the value of a --dry-run flag.
type dryRunMode string

const (
	dryRunNone   dryRunMode = "none"
	dryRunClient dryRunMode = "client"
	dryRunServer dryRunMode = "server"
)

// addFlag adds a --dry-run flag that requires a value, as in `--dry-run client`.
func (m *dryRunMode) addFlag(cmd *cobra.Command) {
	*m = dryRunNone
	cmd.Flags().Var(m, "dry-run", `Change nothing. With "client", the change is not sent. With "server", the server checks it.`)
	completeFlag(cmd, "dry-run", oneOf("none", "server", "client"))
}

// addFlagWithOptionalValue is like addFlag, but --dry-run without a value means "client". A value
// then requires '='.
func (m *dryRunMode) addFlagWithOptionalValue(cmd *cobra.Command) {
	m.addFlag(cmd)
	cmd.Flags().Lookup("dry-run").NoOptDefVal = string(dryRunClient)
}

// Set implements pflag.Value. Like kubectl, it also accepts a boolean.
func (m *dryRunMode) Set(text string) error {
	switch on, err := strconv.ParseBool(text); {
	case err == nil && on:
		*m = dryRunClient
	case err == nil:
		*m = dryRunNone
	case text == "none" || text == "client" || text == "server":
		*m = dryRunMode(text)
	default:
		return errors.New(`must be "none", "server", or "client"`)
	}
	return nil
}

// String implements pflag.Value.
func (m *dryRunMode) String() string { return string(*m) }

// Type implements pflag.Value.
func (*dryRunMode) Type() string { return "string" }

// suffix returns the text that kubectl appends to the result of a dry run.
func (m *dryRunMode) suffix() string {
	return map[dryRunMode]string{dryRunClient: " (dry run)", dryRunServer: " (server dry run)"}[*m]
}
