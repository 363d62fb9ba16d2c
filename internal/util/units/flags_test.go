package units_test

import (
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/internal/util/units"
)

func TestFlagValues(t *testing.T) {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.Var(&units.Size{}, "memory", "")
	flags.Var(&units.Cores{}, "cpu", "")
	flags.Var(&units.Bandwidth{}, "rate", "")
	flags.Var(&units.Duration{}, "ttl", "")
	require.NotContains(t, flags.FlagUsages(), "default")
	for _, c := range [][3]string{{"memory", "2 GiB", "2Gi"}, {"cpu", "2 cores", "2"}, {"rate", "8Mbit/s", "1M"}, {"ttl", "1 week", "7d"}} {
		require.NoError(t, flags.Set(c[0], c[1]))
		require.ErrorContains(t, flags.Set(c[0], "1,5"), `"1,5" for "--`+c[0]+`" flag: a comma is ambiguous`)
		require.Equal(t, c[2], flags.Lookup(c[0]).Value.String())
	}
}

func TestLenientUpgradesTheFlagsOfSubcommands(t *testing.T) {
	root, sub := &cobra.Command{Use: "root"}, &cobra.Command{Use: "sub"}
	root.AddCommand(sub)
	var cpu, memory resource.QuantityValue
	ttl := root.PersistentFlags().Duration("ttl", 0, "")
	timeout := sub.Flags().Duration("timeout", 0, "Negative means a week.")
	sub.Flags().Var(&cpu, "cpu", "")
	sub.Flags().Var(&memory, "memory", "")
	units.Lenient(root)

	require.NoError(t, sub.ParseFlags([]string{"--ttl=2 days", "--timeout=-1s", "--cpu=500m", "--memory=2GB"}))
	require.Equal(t, 48*time.Hour, *ttl)
	require.Equal(t, -time.Second, *timeout)
	require.Equal(t, "500m 2G", cpu.String()+" "+memory.String())
	require.ErrorContains(t, sub.Flags().Set("ttl", "-1s"), "must not be negative")
	require.ErrorContains(t, sub.Flags().Set("memory", "500m"), "use a size such as")
	require.NotContains(t, sub.Flags().FlagUsages(), "default")
}
