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

// A server whose database has lost commits ends, and says so: nothing goes on with revisions, or
// fencing tokens, that were given out before.
func TestALossEndsTheServer(t *testing.T) {
	db, o := testpostgres.New(t), dev.NewOptions()
	o.DataDir, o.Port, o.PDSPort, o.Controller, o.Out, o.Database = t.TempDir(), 0, 0, false, io.Discard, db.DSN()
	// As another replica marks it, which has found out.
	o.Ready = func(dev.Info) { db.Exec(t, "UPDATE infra.store SET missing = 7") }
	if err := dev.Run(t.Context(), o); !errors.Is(err, pgetcd.ErrLost) {
		t.Errorf("it ended: %v", err)
	}
}
