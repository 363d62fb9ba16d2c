package project

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyWhatEveryGuestFillsIsASystemMount(t *testing.T) {
	for path, want := range map[string]bool{
		"/etc/localtime": true, "/var/lib/docker/containers": true, "/var/log": true, "/etc/letsencrypt": false, "/var/logbook": false,
	} {
		require.Equal(t, want, IsSystemMount(path), path)
	}
}
