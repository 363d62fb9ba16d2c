//go:build postgres

package dev_test

import "testing"

// The data of each release is still complete after a migration to PostgreSQL.
func TestReleasedDataOnPostgres(t *testing.T) { testReleases(t, true) }
