//go:build postgres

package standalone

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/testutil/testpostgres"
)

func TestRestoreIntoAnEmptyDatabase(t *testing.T) {
	t.Parallel()
	m, server := newMachine(t), testpostgres.New(t)
	require.NoError(t, m.setup(m.pds.Accounts[0].Password, "--request", "--database", server.DSN()))
	m.start()
	m.request("web", nil)
	backup := filepath.Join(t.TempDir(), "backup")
	m.run("backup", backup)
	m.stop()
	m.fails("use an empty database", "restore", backup)

	server.Exec(t, "CREATE DATABASE restored")
	config, err := os.ReadFile(m.config)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(m.config, []byte(strings.Replace(string(config), "dbname=postgres", "dbname=restored", 1)), 0o600))
	m.run("restore", backup)
	m.start()
	_, err = m.api.Infras().Get(t.Context(), "web", metav1.GetOptions{})
	require.NoError(t, err)
}

func TestReturnToEtcdRequiresARestore(t *testing.T) {
	t.Parallel()
	m, backup := newMachine(t), filepath.Join(t.TempDir(), "backup")
	require.NoError(t, m.setup(m.pds.Accounts[0].Password, "--request"))
	setting := "database: " + strconv.Quote(testpostgres.New(t).DSN()) + "\n"
	m.edit("dataDir:", setting+"dataDir:")
	m.start()
	m.run("backup", backup)
	m.stop()
	m.edit(setting, "")
	m.fails("was last used with PostgreSQL", "backup", backup)
	m.fails("was last used with PostgreSQL")
	m.run("restore", backup)
	m.start()
}
