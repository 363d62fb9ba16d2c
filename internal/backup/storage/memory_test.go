package storage_test

import (
	"testing"

	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/testutil/teststorage"
)

func TestMemory(t *testing.T) { storage.CheckBackend(t, teststorage.NewMemory()) }
