package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	controllercommand "socialweb.computer/infra-apiserver/internal/cmd/controller"
)

// otherProgramsFlags matches the documented flags of other programs. Those programs are kcp,
// kube-apiserver, kubectl, etcd and etcd's tools.
var otherProgramsFlags = regexp.MustCompile(`^(shard-|cache-kubeconfig$|proxy-client-cert-file$|quota-backend-bytes$|cascade$|watch$|prefix$|ephemeral$|set$|exit-code$|url$|help$)`)

// TestDocumentedFlagsExist checks that the docs for operators mention only flags that exist. It
// ignores the flags of other programs. It also skips code blocks, because most of them run other
// programs.
func TestDocumentedFlagsExist(t *testing.T) {
	known := map[string]bool{}
	add := func(flags *pflag.FlagSet) { flags.VisitAll(func(f *pflag.Flag) { known[f.Name] = true }) }
	var walk func(*cobra.Command)
	walk = func(cmd *cobra.Command) {
		cmd.InitDefaultVersionFlag()
		add(cmd.Flags())
		add(cmd.PersistentFlags())
		for _, sub := range cmd.Commands() {
			walk(sub)
		}
	}
	walk(newRoot(t.Context()))
	controller := pflag.NewFlagSet("controller", pflag.ContinueOnError)
	controllercommand.NewOptions().AddFlags(controller)
	add(controller)

	block := regexp.MustCompile("(?s)```.*?```")
	code := regexp.MustCompile("`[^`]*`")
	// A name such as "--audit-…" refers to all flags with that prefix.
	flag := regexp.MustCompile(`(?:^|[\s(])--([a-z][a-z0-9-]*)(…?)`)
	seen := 0
	for _, name := range []string{"operations.md", "troubleshooting.md", "cluster-setup.md", "kcp.md", "reference/cluster.md"} {
		doc, err := os.ReadFile(filepath.Join("..", "..", "docs", name))
		if err != nil {
			t.Fatal(err)
		}
		for _, span := range code.FindAllString(block.ReplaceAllString(string(doc), ""), -1) {
			span = strings.Trim(span, "`")
			if strings.HasPrefix(span, "kubectl") || strings.HasPrefix(span, "etcd") || strings.HasPrefix(span, "helm") {
				continue
			}
			for _, m := range flag.FindAllStringSubmatch(span, -1) {
				seen++
				found := known[m[1]]
				for f := range known {
					found = found || m[2] != "" && strings.HasPrefix(f, m[1])
				}
				if !found && !otherProgramsFlags.MatchString(m[1]) {
					t.Errorf("%s: no command has the flag --%s", name, m[1])
				}
			}
		}
	}
	if seen < 40 {
		t.Errorf("found %d flags, want at least 40", seen)
	}
}
