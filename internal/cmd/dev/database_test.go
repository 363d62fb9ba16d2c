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

// A server whose database has lost commits stops with ErrLost, so that it never reuses a revision
// or a fencing token.
func TestLostCommitsStopTheServer(t *testing.T) {
	db, o := testpostgres.New(t), dev.NewOptions()
	o.DataDir, o.Port, o.PDSPort, o.Controller, o.Out, o.Database = t.TempDir(), 0, 0, false, io.Discard, db.DSN()
	// Set the marker that another replica would set after detecting the loss.
	o.Ready = func(dev.Info) { db.Exec(t, "UPDATE infra.store SET missing = 7") }
	if err := dev.Run(t.Context(), o); !errors.Is(err, pgetcd.ErrLost) {
		t.Errorf("Run = %v, want ErrLost", err)
	}
}
