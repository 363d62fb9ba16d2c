package kubectlinfra

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/guestdata"
	"socialweb.computer/infra-apiserver/internal/client/projects"
	"socialweb.computer/infra-apiserver/internal/client/rollout"
	"socialweb.computer/infra-apiserver/internal/compose"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// newRestore returns `kubectl infra restore`.
func newRestore(f *factory, s Streams) *cobra.Command {
	m, from := &dataCommand{Streams: s}, ""
	cmd := &cobra.Command{
		Use:        "restore (NAME | TYPE/NAME) [CONTRACT] --from ID",
		SuggestFor: []string{"rollback"},
		Short:      "Replace a guest with one that has the data of a backup",
		Long: "Replace a guest with a new guest that has the data of a backup. The command sets data.from in the contract, and requires " +
			"replace: OnChange. The old guest first attempts a final backup, so that you can undo the restore. Files outside data.paths are not kept. " +
			"To cancel the restore, run `kubectl infra move --abort`.",
		Example: "  kubectl infra restore db --from 4f2a9c1e\n  kubectl infra restore staging --from db@latest",
		PreRunE: func(cmd *cobra.Command, _ []string) error {
			if from == "" {
				return usage(cmd, "specify --from with an ID that `kubectl infra backups` shows")
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&from, "from", "", `The backup's ID, or "latest". Use NAME[/CONTRACT]@ID for the backup of another guest, or "none" to start empty.`)
	m.addMoveFlags(cmd)
	completeFlag(cmd, "from", f.completeBackups)
	return m.complete(cmd, f, func(ctx context.Context, c *client.Client, g client.DeclaredGuest, o *client.DataOptions) error {
		if g.Deployment.IsProject() {
			if err := checkEmptyStart(ctx, c, g, from, o); err != nil {
				return err
			}
			o.Warn("the current Compose project will run on the restored data; if the backup is from before an update that you have not rolled back, first run kubectl infra deploy --rollback")
		}
		result, err := guestdata.Restore(ctx, c, g, from, o)
		if err != nil {
			return err
		}
		if g.Deployment.IsProject() && result.Completed {
			g.Deployment = result.Deployment
			if err := watchRestoredProject(ctx, c, g, o, g.Deployment.Name+repeatFlags(cmd.Flags(), serverFlags...)); err != nil {
				return err
			}
		}
		return m.printResult(result, g.Contract, "restored", "restore requested")
	})
}

// checkEmptyStart refuses to start a project empty that would wait for a deploy, because a deploy waits for the end of the restore.
func checkEmptyStart(ctx context.Context, c *client.Client, g client.DeclaredGuest, from string, o *client.DataOptions) error {
	if !strings.EqualFold(from, v1alpha1.FromNone) {
		return nil
	}
	stored, err := projects.ReadProject(ctx, c, g.Deployment.Name, metav1.NamespaceDefault)
	if client.IsOutage(err) {
		return err
	}
	if err != nil || stored.Secret == nil {
		o.Warn("the project's Secret cannot be read; if the project has imports, large mounts or built images, it cannot start empty, so abort the restore")
		return nil //nolint:nilerr // a user who may not read the Secret can still restore
	}
	if bundle, _, _ := compose.FromSecret(stored.Secret.Data); bundle != nil && (len(bundle.Transfers.Targets) > 0 || bundle.Builds()) {
		return fmt.Errorf("nothing was changed: %s cannot start empty, because only deploy can send its imports, large mounts or built images; "+
			"to discard the data of a volume, deploy with --import VOLUME=SOURCE --replace-data VOLUME, where SOURCE may be an empty directory", g.Deployment.Name)
	}
	return nil
}

// watchRestoredProject fails if the present images do not work with data that other images have written,
// or if it cannot find that out.
func watchRestoredProject(ctx context.Context, c *client.Client, g client.DeclaredGuest, o *client.DataOptions, args string) error {
	err := projects.WatchRestore(ctx, connectWithSSH(c, io.Discard), g, o)
	if failure, answered := errors.AsType[*rollout.RunnerError](err); answered && failure.Outcome == project.Failed {
		return fmt.Errorf("the data is restored, but the present images do not work with it: %s\nTo return to the images of the backup, run: "+
			"kubectl infra deploy %s --rollback", printable.Line(failure.Message), args)
	} else if err != nil {
		return fmt.Errorf("the data is restored, but the project's start could not be watched, so it is unknown whether the project works: %s\n"+
			"To find out, run: kubectl infra status %s", printable.Line(err.Error()), args)
	}
	return nil
}
