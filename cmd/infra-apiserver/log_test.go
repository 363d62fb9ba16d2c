package main

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/klog/v2"
)

// The console shows the entries whose severity is E.
func TestAbandonedRequestIsNotLoggedAsAnError(t *testing.T) {
	defer klog.CaptureState().Restore()
	defer copy(utilruntime.ErrorHandlers, slices.Clone(utilruntime.ErrorHandlers))
	dir := t.TempDir()
	flush, err := quietConsole(dir)
	require.NoError(t, err)

	utilruntime.HandleError(http.ErrHandlerTimeout)
	flush()
	log, err := os.ReadFile(filepath.Join(dir, "server.log"))
	require.NoError(t, err)
	require.Regexp(t, `(?m)^I.*Handler timeout`, string(log))
	require.NotRegexp(t, `(?m)^E.*Handler timeout`, string(log))
}
