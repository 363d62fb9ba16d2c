package lifecycle

import (
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestThePublicMessageNamesAFailedScriptWithoutItsOutput(t *testing.T) {
	for _, tc := range []struct{ guest, condition, reason, want string }{
		{"7:Held", v1alpha1.ConditionConfigured, v1alpha1.ReasonUserDataFailed, "^userData has failed"},
		{"7:Requesting", v1alpha1.ConditionRestored, v1alpha1.ReasonPrepareFailed, "^data.prepare has failed"},
		{"7:Requesting", v1alpha1.ConditionConfigured, v1alpha1.ReasonSecretMissing, "^$"},
		{"7:Released", v1alpha1.ConditionConfigured, v1alpha1.ReasonUserDataFailed, "^$"},
	} {
		cc := contract(tc.guest)
		cc.Status.Conditions = []metav1.Condition{{Type: tc.condition, Status: metav1.ConditionFalse, Reason: tc.reason, Message: "hunter2"}}
		d := infra(requested).withEntry("infra-web-front/7").withPhase("Requesting")
		got := Decide(&Observed{Deployment: d, Now: now, Found: map[string]*v1alpha1.ComputeContract{"front": cc}})
		require.Regexp(t, tc.want, got.Status.Contracts[0].Message)
		require.NotContains(t, got.Status.Contracts[0].Message, "hunter2")
	}
}
