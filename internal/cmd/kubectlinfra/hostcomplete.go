package kubectlinfra

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"socialweb.computer/infra-apiserver/internal/client/hostadmin"
)

// completeHost returns a completer for words from the host's summary. It completes nothing after an error.
func (f *factory) completeHost(words func(ctx context.Context, h *hostadmin.Host, args []string) []string) completer {
	return func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
		defer cancel()
		c, err := f.client()
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		h, err := hostadmin.ReadHost(ctx, c)
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return words(ctx, h, args), cobra.ShellCompDirectiveNoFileComp
	}
}

// completeHostedGuests completes the names of the hosted guests to which a command applies.
func (f *factory) completeHostedGuests(applies func(*hostadmin.HostedGuest) bool) completer {
	return f.completeHost(func(_ context.Context, h *hostadmin.Host, args []string) (names []string) {
		for i := range h.Guests {
			if g := &h.Guests[i]; applies(g) && !g.Deleting() && !slices.Contains(args, g.Name) {
				names = append(names, g.Name+"\t"+g.State)
			}
		}
		return names
	})
}

// offerNames completes the first argument to the name of an offer.
func offerNames(_ context.Context, h *hostadmin.Host, args []string) (names []string) {
	if len(args) > 0 {
		return nil
	}
	for i := range h.Offers {
		names = append(names, h.Offers[i].Name)
	}
	return names
}
