package hosting

import (
	"bytes"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/klog/v2"
	"k8s.io/klog/v2/textlogger"
	"sigs.k8s.io/yaml"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// A status write follows a rebuild, an undelete or a restore. Only the undelete must log a start,
// and only the restore must log a remedy.
func TestLogAfterARecovery(t *testing.T) {
	t.Parallel()
	const applied, ahead = `status: {observedGeneration: 2}`, `status: {diagnosticCode: LedgerAhead}`
	for name, c := range map[string]struct{ was, is, want string }{
		"rebuilt":     {`status: {guests: [{sshHostKeys: [key]}]}`, applied, ""},
		"undeleted":   {`{spec: {keptDisk: old}, status: {guests: [{sshHostKeys: [key]}]}}`, applied, "Guest started"},
		"placeholder": {`metadata: {annotations: {hosting.socialweb.computer/rebuild: resume}}`, ahead, ""},
		"restored":    {applied, ahead, "kubectl infra rebuild"},
		"still ahead": {ahead, ahead, ""},
	} {
		var was, is v1alpha1.ManagedDeployment
		require.NoError(t, yaml.UnmarshalStrict([]byte(c.was), &was))
		require.NoError(t, yaml.UnmarshalStrict([]byte(c.is), &is))
		var log bytes.Buffer
		ctx := klog.NewContext(t.Context(), textlogger.NewLogger(textlogger.NewConfig(textlogger.Output(&log))))
		(&guestLog{}).statusWritten(ctx, &was, &is)
		require.Equal(t, c.want, regexp.MustCompile(`Guest started|kubectl infra rebuild`).FindString(log.String()), name)
	}
}
