package guestdata

import (
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestAbortRestoresNoKey(t *testing.T) {
	c := &v1alpha1.Contract{SSHAuthorizedKeys: []string{"kept", "added"}}
	revertGuest(c, &v1alpha1.PreviousGuest{SSHAuthorizedKeys: []string{"removed", "kept"}})
	require.Equal(t, []string{"kept"}, c.SSHAuthorizedKeys)
}
