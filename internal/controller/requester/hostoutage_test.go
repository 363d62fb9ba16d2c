package requester

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestContractNamesWhyItsHostCannotBeRead(t *testing.T) {
	for reason := range hostOutages {
		s := held(t)
		s.Receipt, s.ReceiptRead, s.HostOutage = nil, false, reason
		next := s.decide()
		require.Equal(t, reason, condition(s.Contract.Status.Conditions, v1alpha1.ConditionReceiptReadable).Reason)
		require.Equal(t, v1alpha1.ComputeHeld, s.Contract.Status.Phase)
		require.Equal(t, s.Now.Add(time.Minute), next.RequeueAt, "a short outage must end before it becomes a problem")

		s.Now = s.Now.Add(time.Hour)
		next = s.decide()
		require.Nil(t, next.Status, "a lasting outage causes one write")
		require.Equal(t, s.Now.Add(6*time.Minute), next.RequeueAt)

		s.ReceiptRead, s.HostOutage = true, ""
		s.decide()
		require.True(t, meta.IsStatusConditionTrue(s.Contract.Status.Conditions, v1alpha1.ConditionReceiptReadable))
	}
}
