//go:build linux

package firewall

import (
	"context"
	"encoding/json"
	"errors"
	"os/exec"
	"slices"
	"strconv"
	"strings"
)

// comment is the text with which the agent labels its own rules in nftables.
const comment = "infra-guest"

// A rules value edits the packet filter by running the guest's own firewall programs.
type rules struct {
	run  func(ctx context.Context, name string, args ...string) ([]byte, error)
	port string
}

func installed(program string) bool {
	_, err := exec.LookPath(program)
	return err == nil
}

func (r *rules) open(ctx context.Context) error {
	var errs []error
	for _, program := range []string{"iptables", "ip6tables"} {
		if installed(program) {
			errs = append(errs, r.openIPTables(ctx, program, "INPUT", "--dport"), r.openIPTables(ctx, program, "OUTPUT", "--sport"))
		}
	}
	if installed("nft") {
		errs = append(errs, r.openNFTables(ctx))
	}
	return errors.Join(errs...)
}

func (r *rules) openIPTables(ctx context.Context, program, chain, match string) error {
	out, err := r.run(ctx, program, "-w", "-S", chain)
	if err != nil {
		return err
	}
	rule := []string{chain, "-p", "tcp", "-m", "tcp", match, r.port, "-j", "ACCEPT"}
	lines := strings.Split(strings.TrimSpace(string(out)), "\n") // the policy, then the rules
	at := slices.Index(lines, "-A "+strings.Join(rule, " "))
	if at == 1 || len(lines) == 1 && !strings.HasSuffix(lines[0], " DROP") {
		return nil
	}
	if at > 0 {
		if _, err := r.run(ctx, program, append([]string{"-w", "-D"}, rule...)...); err != nil {
			return err
		}
	}
	_, err = r.run(ctx, program, append([]string{"-w", "-I"}, rule...)...)
	return err
}

// These types are objects of libnftables-json(5).
type (
	nftChain struct{ Family, Table, Name, Type, Hook, Policy string }
	nftRule  struct {
		Family, Table, Chain, Comment string
		Handle                        int
	}
)

// matches maps each netfilter hook to the packet field that contains the agent's port. That field
// is the destination port for incoming packets, and the source port for outgoing packets.
var matches = map[string]string{"prerouting": "dport", "input": "dport", "output": "sport", "postrouting": "sport"}

func (r *rules) openNFTables(ctx context.Context) error {
	out, err := r.run(ctx, "nft", "--json", "--terse", "list", "ruleset")
	if err != nil {
		return err
	}
	var ruleset struct {
		Nftables []struct {
			Chain *nftChain
			Rule  *nftRule
		}
	}
	if err := json.Unmarshal(out, &ruleset); err != nil {
		return err
	}
	var chains []*nftChain
	byChain := map[[3]string][]*nftRule{}
	for _, object := range ruleset.Nftables {
		if c := object.Chain; c != nil && c.filters() {
			chains = append(chains, c)
		}
		if rule := object.Rule; rule != nil {
			key := [3]string{rule.Family, rule.Table, rule.Chain}
			byChain[key] = append(byChain[key], rule)
		}
	}
	var errs []error
	for _, c := range chains {
		errs = append(errs, r.openChain(ctx, c, byChain[[3]string{c.Family, c.Table, c.Name}]))
	}
	return errors.Join(errs...)
}

// filters reports whether a chain can drop the agent's packets. It returns false for a chain that
// belongs to iptables. If another program added rules to such a chain, iptables would reject the
// whole table.
func (c *nftChain) filters() bool {
	builtIn := strings.ToUpper(c.Hook) // iptables' name for the chain
	ofIPTables := c.Family != "inet" && c.Name == builtIn && installed("iptables")
	return c.Type == "filter" && matches[c.Hook] != "" && slices.Contains([]string{"inet", "ip", "ip6"}, c.Family) && !ofIPTables
}

func (r *rules) openChain(ctx context.Context, c *nftChain, existing []*nftRule) error {
	if c.Table == "firewalld" { // only firewalld can change its table
		if c.Hook != "input" {
			return nil
		}
		_, err := r.run(ctx, "firewall-cmd", "--quiet", "--add-port="+r.port+"/tcp")
		return err
	}
	at := slices.IndexFunc(existing, func(rule *nftRule) bool { return rule.Comment == comment })
	if at == 0 || len(existing) == 0 && c.Policy != "drop" {
		return nil
	}
	args := []string{"insert", "rule", c.Family, c.Table, c.Name, "tcp", matches[c.Hook], r.port, "accept", "comment", strconv.Quote(comment)}
	if at > 0 {
		args = append(args, ";", "delete", "rule", c.Family, c.Table, c.Name, "handle", strconv.Itoa(existing[at].Handle))
	}
	_, err := r.run(ctx, "nft", args...)
	return err
}
