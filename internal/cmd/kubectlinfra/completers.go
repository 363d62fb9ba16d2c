package kubectlinfra

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/model/view"
)

// completionTimeout limits the API requests for one shell completion.
const completionTimeout = 5 * time.Second

type completer func(cmd *cobra.Command, args []string, toComplete string) ([]string, cobra.ShellCompDirective)

// completeNames returns a completer for the names of objects of the given kinds. If the limit is
// positive, only that many leading arguments are completed. If the limit is zero, all arguments are
// completed.
func (f *factory) completeNames(limit int, kinds ...*client.Kind) completer {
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
		plain := client.Infras
		if f.ephemeral {
			plain = client.EphemeralInfras
		}
		var out []string
		// infras contains the names that cannot refer to an EphemeralInfra without its type. It is
		// nil until all Infras have been listed.
		var infras sets.Set[string]
		for _, k := range kinds {
			from := c
			if k == client.ComputeContracts {
				if from, err = f.contracts(c); err != nil {
					continue
				}
			}
			names := sets.New[string]()
			// Completion cannot report errors, so a kind that cannot be listed is skipped.
			err := from.Each(ctx, k, metav1.ListOptions{}, func(o runtime.Object) {
				name := object(o).GetName()
				names.Insert(name)
				switch typed, _, ok := strings.Cut(toComplete, "/"); {
				case ok && k.Matches(typed):
					name = typed + "/" + name
				case k != plain && (k != client.EphemeralInfras || infras == nil || infras.Has(name)):
					name = k.Short + "/" + name
				}
				if !slices.Contains(args, name) {
					out = append(out, nameCompletions(name, view.AsDeployment(o), toComplete)...)
				}
			})
			if err == nil && k == client.Infras {
				infras = names
			}
		}
		return out, cobra.ShellCompDirectiveNoFileComp
	}
}

// nameCompletions returns an object's name with its description. After the user has typed the name
// of a deployment and a slash, it returns the names of the deployment's guests instead.
func nameCompletions(name string, d *client.Deployment, toComplete string) []string {
	switch {
	case d != nil && strings.HasPrefix(toComplete, name+"/") && !view.IsType(name):
		guests := d.ContractNames()
		for i := range guests {
			guests[i] = name + "/" + guests[i]
		}
		return guests
	case d != nil && d.Status.Phase != "":
		return []string{name + "\t" + string(d.Status.Phase)}
	}
	return []string{name}
}

// completeContracts completes the first argument to a deployment, and later arguments to its
// contracts.
func (f *factory) completeContracts(kinds ...*client.Kind) completer {
	names := f.completeNames(1, kinds...)
	return func(cmd *cobra.Command, args []string, toComplete string) ([]string, cobra.ShellCompDirective) {
		if len(args) == 0 {
			return names(cmd, args, toComplete)
		}
		var out []string
		if d := f.deploymentForCompletion(cmd.Context(), args[0]); d != nil {
			for i := range d.Spec.Contracts {
				if c := &d.Spec.Contracts[i]; !slices.Contains(args[1:], c.Name) {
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
	for _, p := range client.DeploymentPhases {
		out = append(out, "phase="+p)
	}
	if len(args) > 0 {
		if d := f.deploymentForCompletion(cmd.Context(), args[0]); d != nil {
			for _, name := range d.ContractNames() {
				for _, p := range client.ContractPhases {
					out = append(out, "contract/"+name+"="+p)
				}
			}
		}
	}
	return out, cobra.ShellCompDirectiveNoFileComp
}

// deploymentForCompletion reads a deployment for completion. It returns nil after any error.
func (f *factory) deploymentForCompletion(ctx context.Context, arg string) *client.Deployment {
	ctx, cancel := context.WithTimeout(ctx, completionTimeout)
	defer cancel()
	c, r, err := f.open(arg)
	if err != nil {
		return nil
	}
	d, err := c.Find(ctx, r)
	if err != nil {
		return nil
	}
	return d
}

// completeConfig completes --context, --cluster and --user with the names in the kubeconfig.
func (f *factory) completeConfig(root *cobra.Command) {
	for flag, names := range map[string]func(*clientcmdapi.Config) []string{
		clientcmd.FlagContext:      func(c *clientcmdapi.Config) []string { return slices.Sorted(maps.Keys(c.Contexts)) },
		clientcmd.FlagClusterName:  func(c *clientcmdapi.Config) []string { return slices.Sorted(maps.Keys(c.Clusters)) },
		clientcmd.FlagAuthInfoName: func(c *clientcmdapi.Config) []string { return slices.Sorted(maps.Keys(c.AuthInfos)) },
	} {
		completeFlag(root, flag, func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
			config, err := f.rules().Load()
			if err != nil {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return names(config), cobra.ShellCompDirectiveNoFileComp
		})
	}
}

// completeFlag registers the completion of a flag. It panics if the flag does not exist or already
// has a completion, because both are programming errors.
func completeFlag(cmd *cobra.Command, flag string, c completer) {
	if err := cmd.RegisterFlagCompletionFunc(flag, c); err != nil {
		panic(err)
	}
}

// oneOf completes a fixed list of values.
func oneOf(words ...string) completer {
	return func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		return words, cobra.ShellCompDirectiveNoFileComp
	}
}
