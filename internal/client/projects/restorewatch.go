package projects

import (
	"context"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/guest/project"
)

// WatchRestore fails if a project does not work with the data of a backup that other images have written. It returns a
// *rollout.RunnerError in that case.
func WatchRestore(ctx context.Context, connect Connect, g client.DeclaredGuest, o *client.DataOptions) error {
	runner, err := openRunner(ctx, connect, g)
	if err != nil {
		return err
	}
	defer runner.Close() //nolint:errcheck // the result is known
	_, err = runner.ask(project.Request{Operation: project.WatchRestore}, watchAnnouncer{o})
	return err
}

// watchAnnouncer receives the log of a watch, which the runner writes only if it has to wait.
type watchAnnouncer struct{ options *client.DataOptions }

func (a watchAnnouncer) Write(p []byte) (int, error) {
	a.options.Report(client.Progress{Step: "Watching the project's first minute, because the backup was taken with other images"})
	return len(p), nil
}
