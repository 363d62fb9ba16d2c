package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"

	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/klog/v2"
)

// maxLog is the size in bytes above which the log is rotated at startup.
const maxLog = 16 << 20

// quietConsole redirects the log of the dev command to a file in the data directory, so that the
// console shows only the startup steps and errors. The caller must call flush before the program
// exits.
func quietConsole(dataDir string) (flush func(), err error) {
	if err := os.MkdirAll(dataDir, 0o700); err != nil {
		return nil, fmt.Errorf("log: %w", err)
	}
	path := filepath.Join(dataDir, "server.log")
	// The data directory is not locked yet, so another process may still be writing to the log. The
	// log is therefore never truncated. It is renamed if it is too large, and opened for appending.
	if st, err := os.Stat(path); err == nil && st.Size() > maxLog {
		if err := os.Rename(path, path+".old"); err != nil {
			return nil, fmt.Errorf("log: %w", err)
		}
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, fmt.Errorf("log: %w", err)
	}
	var fs flag.FlagSet
	klog.InitFlags(&fs)
	for name, value := range map[string]string{"logtostderr": "false", "stderrthreshold": "ERROR", "one_output": "true"} {
		if err := fs.Set(name, value); err != nil {
			return nil, fmt.Errorf("log: %w", err)
		}
	}
	klog.SetOutput(f)
	utilruntime.ErrorHandlers[0] = logQuietly // The second handler limits the rate.
	return klog.Flush, nil
}

// logQuietly writes an unhandled error of the Kubernetes libraries only to the log file. The libraries
// report several such errors for each canceled request, and the controllers cancel requests when they stop.
func logQuietly(ctx context.Context, err error, msg string, keysAndValues ...any) {
	klog.FromContext(ctx).WithValues("err", err).Info(msg, keysAndValues...)
}
