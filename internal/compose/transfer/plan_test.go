//go:build linux

package transfer

import (
	"io/fs"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/filetree"
)

func TestAnotherCheckoutKeepsTheOwners(t *testing.T) {
	const service, laptop, other = 33, 501, 70
	entry := func(name string, mode fs.FileMode, owner int) filetree.File {
		return filetree.File{Path: name, Mode: mode, UID: owner, GID: owner, ModTime: int64(owner), Digest: "same"}
	}
	index := []copiedFile{{File: entry(".", fs.ModeDir|0o755, service)}, {File: entry("old", 0o644, service)}}
	listed := []filetree.File{entry(".", fs.ModeDir|0o755, laptop), entry("old", 0o644, laptop)}
	p := newPlan(&project.Target{}, index, listed, nil, false)
	require.Zero(t, p.Changed)
	require.True(t, p.OtherOwners)

	listed = append(listed, entry("new", fs.ModeDir|0o755, laptop), entry("new/file", 0o644, laptop), entry("special", 0o644, other))
	var owners []int
	for _, e := range newPlan(&project.Target{}, index, listed, nil, false).entries {
		owners = append(owners, e.UID)
	}
	require.Equal(t, []int{service, service, service, service, other}, owners)
}
