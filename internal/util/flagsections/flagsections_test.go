package flagsections

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
)

func TestHelpListsEachVisibleFlagOnce(t *testing.T) {
	root, cmd := &cobra.Command{Use: "root"}, &cobra.Command{Use: "serve", Run: func(*cobra.Command, []string) {}}
	root.AddCommand(cmd)
	root.PersistentFlags().Bool("inherited", false, "")
	for _, name := range []string{"audit-file", "etcd-file", "etcd-servers", "old"} {
		cmd.Flags().Bool(name, false, "")
	}
	require.NoError(t, cmd.Flags().MarkHidden("old"))
	Use(cmd, []Section{{"Storage", []string{"etcd-*"}}, {"Hidden", []string{"old"}}, {"File", []string{"*-file"}}})

	got := regexp.MustCompile(`(?m)^\w+ flags:|--\S+`).FindAllString(cmd.UsageString(), -1)
	require.Equal(t, "Storage flags: --etcd-file --etcd-servers File flags: --audit-file Other flags: --inherited", strings.Join(got, " "))
}
