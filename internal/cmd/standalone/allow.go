package standalone

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
	"socialweb.computer/infra-apiserver/internal/util/prompt"
)

// accounts resolves handles to DIDs. It remembers the handles so that they can be written as
// comments in the configuration file.
type accounts struct {
	ids     atproto.Identities
	handles map[string]string // by DID
	// If verify is true, a DID that does not exist in the directory is rejected.
	verify bool
}

func newAccounts(c *Config) *accounts { return &accounts{c.identities(), map[string]string{}, true} }

// resolve returns the DIDs and keywords for a list of names, without duplicates. The error starts with the invalid name.
func (a *accounts) resolve(ctx context.Context, names ...string) ([]string, error) {
	out := []string{}
	for _, name := range names {
		did := name
		if !isKeyword(name) {
			var err error
			if did, err = atproto.ResolveAccount(ctx, a.ids, name); err != nil {
				return nil, err
			}
			if handle, _ := atproto.ParseAccount(name); handle != did {
				a.handles[did] = handle
			} else if a.verify && strings.HasPrefix(did, "did:plc:") {
				if _, err := a.ids.Resolve(ctx, did); errors.Is(err, atproto.ErrRepoNotFound) {
					return nil, fmt.Errorf("%q: no account has this DID: check its spelling, or use the handle", did)
				}
			}
		}
		if !slices.Contains(out, did) {
			out = append(out, did)
		}
	}
	return out, nil
}

// format returns a valid configuration file in which each resolved DID has its handle as a comment.
func (a *accounts) format(document *yaml.Node) ([]byte, error) {
	walk(document, func(n *yaml.Node) {
		if handle := a.handles[n.Value]; handle != "" && n.LineComment == "" {
			n.LineComment = handle
		}
	})
	data, err := formatYAML(document)
	if err == nil {
		_, err = parseConfig(data)
	}
	return data, err
}

// newAllow returns a command that edits a list of accounts in the configuration file. The section
// and key arguments locate the list.
func (c *cli) newAllow(use, section, key, short string) *cobra.Command {
	var remove bool
	cmd := &cobra.Command{
		Use:   use + " (HANDLE | DID | vouched)...",
		Short: short,
		Long: fmt.Sprintf("%s, by adding their DIDs to %s.%s in the configuration file. The keyword vouched stands for the accounts that "+
			"you have vouched for. Removing an account ends no guest.", short, section, key),
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			config, data, err := c.readConfigForUpdate()
			if err != nil {
				return err
			}
			if noOffer := section == "offer" && config.Offer == nil; noOffer && remove {
				return fmt.Errorf("%s has no offer, so nothing was changed", c.configPath())
			} else if noOffer {
				return fmt.Errorf("%s has no offer. To add one, run this command, and add --relay and --relay-key if this machine is behind NAT:\n  %s",
					c.configPath(), c.command("setup --offer-to "+shellWord(strings.Join(args, ","))))
			}
			names := newAccounts(config)
			names.verify = !remove
			dids, err := names.resolve(cmd.Context(), args...)
			if err != nil {
				return err
			}
			document, err := parseYAML(data)
			if err != nil {
				return err
			}
			list := child(child(document.Content[0], section, yaml.MappingNode), key, yaml.SequenceNode)
			if !remove {
				addAccounts(list, dids)
			} else if missing := removeAccounts(list, dids); missing != "" {
				return fmt.Errorf("%s.%s does not contain %s, so nothing was changed", section, key, missing)
			}
			if data, err = names.format(document); err != nil {
				return fmt.Errorf("%w; edit %s first, and restart the service", err, c.configPath())
			}
			if section == "offer" && !remove {
				if err := confirmWarning(cmd, c.overcommitWarning(config, dids)); err != nil {
					return err
				}
			}
			if err := atomicfile.WritePrivate(c.configPath(), data); err != nil {
				return err
			}
			if section == "request" && config.Request == nil {
				fmt.Fprintf(cmd.OutOrStdout(), "Updated %s. To enable requests, restart the service:\n  %s\n", c.configPath(), c.serviceCommand("restart"))
			} else {
				fmt.Fprintf(cmd.OutOrStdout(), "Updated %s. A running service applies the change within a second.\n", c.configPath())
			}
			return nil
		},
	}
	cmd.Flags().BoolVar(&remove, "remove", false, "Remove the accounts instead.")
	return cmd
}

// confirmWarning prints a warning unless it is empty. At a terminal, it also requires the user's consent.
func confirmWarning(cmd *cobra.Command, warning string) error {
	if warning == "" {
		return nil
	}
	if fmt.Fprintln(cmd.ErrOrStderr(), warning); !prompt.IsTerminal(cmd.InOrStdin()) {
		return nil
	}
	fmt.Fprint(cmd.ErrOrStderr(), "Continue anyway? (y/N): ")
	if yes, err := prompt.Yes(cmd.Context(), cmd.InOrStdin()); !yes {
		return cmp.Or(err, errors.New("nothing was changed"))
	}
	return nil
}

// addAccounts appends the accounts that a list lacks.
func addAccounts(list *yaml.Node, accounts []string) {
	for _, account := range accounts {
		if !slices.ContainsFunc(list.Content, func(n *yaml.Node) bool { return n.Value == account }) {
			list.Content = append(list.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: account})
		}
	}
}

// removeAccounts removes accounts from a list. It stops at the first account that the list lacks, and returns that account.
func removeAccounts(list *yaml.Node, accounts []string) (missing string) {
	for _, account := range accounts {
		at := slices.IndexFunc(list.Content, func(n *yaml.Node) bool { return n.Value == account })
		if at < 0 {
			return account
		}
		list.Content = slices.Delete(list.Content, at, at+1)
	}
	return ""
}

// child returns the node for a key of a YAML mapping, and sets the node to block style. If the
// value is missing or null, child creates it.
func child(mapping *yaml.Node, key string, kind yaml.Kind) *yaml.Node {
	for pair := range slices.Chunk(mapping.Content, 2) {
		if value := pair[1]; pair[0].Value == key {
			if value.Kind == yaml.AliasNode {
				*value = yaml.Node{Kind: kind, Content: slices.Clone(value.Alias.Content)}
			}
			value.Kind, value.Tag, value.Value, value.Style = kind, "", "", 0
			return value
		}
	}
	value := &yaml.Node{Kind: kind}
	mapping.Content, mapping.Style = append(mapping.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: key}, value), 0
	return value
}
