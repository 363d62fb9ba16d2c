//go:build postgres

package dev_test

import "testing"

// The data that each published version stored is still complete after a migration to PostgreSQL.
func TestReleasedDataOnPostgres(t *testing.T) { testReleases(t, true) }
