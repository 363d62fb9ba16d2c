package kubectlinfra

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// completionTimeout limits the API requests for one shell completion.
const completionTimeout = 5 * time.Second

type completer func(cmd *cobra.Command, args []string, toComplete string) ([]string, cobra.ShellCompDirective)

// completeNames completes the names of objects of the given kinds. It completes only the first
// limit arguments, or all arguments if limit is zero.
func (f *factory) completeNames(limit int, kinds ...*kind) completer {
	return func(cmd *cobra.Command, args []string, toComplete string) ([]string, cobra.ShellCompDirective) {
		if limit > 0 && len(args) >= limit {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
		defer cancel()
		c, err := f.client()
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		plain := infras
		if f.ephemeral {
			plain = ephemeralInfras
		}
		var out []string
		for _, k := range kinds {
			prefix := k.short + "/"
			if k == plain {
				prefix = ""
			}
			if typed, _, ok := strings.Cut(toComplete, "/"); ok && k.called(typed) {
				prefix = typed + "/"
			}
			from := c
			if k == computeContracts {
				if from, err = f.contracts(c); err != nil {
					continue
				}
			}
			// Completion cannot report errors, so a kind that cannot be listed is skipped.
			_ = from.each(ctx, k, metav1.ListOptions{}, func(o runtime.Object) {
				name := prefix + object(o).GetName()
				if slices.Contains(args, name) {
					return
				}
				if d := asDeployment(o); d != nil && d.status.Phase != "" {
					name += "\t" + string(d.status.Phase)
				}
				out = append(out, name)
			})
		}
		return out, cobra.ShellCompDirectiveNoFileComp
	}
}

// completeContracts completes the first argument to a deployment, and later arguments to its
// contracts.
func (f *factory) completeContracts(kinds ...*kind) completer {
	names := f.completeNames(1, kinds...)
	return func(cmd *cobra.Command, args []string, toComplete string) ([]string, cobra.ShellCompDirective) {
		if len(args) == 0 {
			return names(cmd, args, toComplete)
		}
		var out []string
		if d := f.deploymentForCompletion(cmd.Context(), args[0]); d != nil {
			for i := range d.spec.Contracts {
				if c := &d.spec.Contracts[i]; !slices.Contains(args[1:], c.Name) {
					out = append(out, c.Name+"\t"+string(c.State))
				}
			}
		}
		return out, cobra.ShellCompDirectiveNoFileComp
	}
}

// completeGoals completes the values of `wait --for`.
func (f *factory) completeGoals(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	out := []string{"delete"}
	for _, p := range deploymentPhases {
		out = append(out, "phase="+p)
	}
	if len(args) > 0 {
		if d := f.deploymentForCompletion(cmd.Context(), args[0]); d != nil {
			for _, name := range d.declared() {
				for _, p := range contractPhases {
					out = append(out, "contract/"+name+"="+p)
				}
			}
		}
	}
	return out, cobra.ShellCompDirectiveNoFileComp
}

// deploymentForCompletion reads a deployment for completion. It returns nil after any error.
func (f *factory) deploymentForCompletion(ctx context.Context, arg string) *deployment {
	ctx, cancel := context.WithTimeout(ctx, completionTimeout)
	defer cancel()
	c, t, err := f.open(arg)
	if err != nil {
		return nil
	}
	d, err := c.deployment(ctx, t)
	if err != nil {
		return nil
	}
	return d
}
