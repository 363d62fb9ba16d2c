package guestdata

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyValidMountsAreNamed(t *testing.T) {
	require.Empty(t, nameUserMounts(strings.Fields("/ /proc /sys/fs /etc /etc/passwd /var/run/docker.sock /usr/share/zoneinfo")))
	require.Empty(t, nameUserMounts([]string{"", "text", "/mnt/\x1b[2J", "/" + strings.Repeat("a", 5000)}))
	require.Equal(t, `"/etc/letsencrypt", "/mnt/my music"`, nameUserMounts([]string{"/etc/letsencrypt", "/mnt/my music"}))
	require.Regexp(t, `^("/a",? ){10}and 90 more$`, nameUserMounts(slices.Repeat([]string{"/a"}, 100)))
}
