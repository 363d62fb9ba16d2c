package undelete

import (
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestAnEarlierDiskOfADeletedContractKeepsItsName(t *testing.T) {
	disks := make([]KeptDisk, 3)
	for i, digest := range []string{"same", "other", "same"} {
		disks[i].Subject = &v1alpha1.AwardSubject{Contract: digest}
	}
	disks[2].Tombstone.Name, disks[2].Tombstone.Contract = "db", "main"
	for i, want := range []string{"db", "", "db"} {
		name, _, known := disks[i].LastUseAmong(disks, nil)
		require.Equal(t, want, name)
		require.Equal(t, want != "", known)
	}
}
