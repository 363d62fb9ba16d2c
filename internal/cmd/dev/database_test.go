//go:build postgres

package dev_test

import (
	"errors"
	"io"
	"testing"

	"socialweb.computer/infra-apiserver/internal/cmd/dev"
	"socialweb.computer/infra-apiserver/internal/storage/pgetcd"
	"socialweb.computer/infra-apiserver/internal/testutil/testpostgres"
)

// If the database has lost committed transactions, the server must stop with ErrLost. Otherwise, it
// could issue the same revision or fencing token twice.
func TestLostCommitsStopTheServer(t *testing.T) {
	db, o := testpostgres.New(t), dev.NewOptions()
	o.DataDir, o.Port, o.PDSPort, o.Controller, o.Out, o.Database = t.TempDir(), 0, 0, false, io.Discard, db.DSN()
	// Simulate another replica that has detected the data loss and recorded it in the database.
	o.Ready = func(dev.Info) { db.Exec(t, "UPDATE infra.store SET missing = 7") }
	if err := dev.Run(t.Context(), o); !errors.Is(err, pgetcd.ErrLost) {
		t.Errorf("Run = %v, want ErrLost", err)
	}
}
