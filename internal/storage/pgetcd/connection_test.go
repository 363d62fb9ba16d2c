//go:build postgres

package pgetcd_test

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	certutil "k8s.io/client-go/util/cert"

	"socialweb.computer/infra-apiserver/internal/storage/pgetcd"
	"socialweb.computer/infra-apiserver/internal/testutil/testpostgres"
)

// TestPooler checks that a connection pooler is rejected in transaction mode and works in session
// mode.
func TestPooler(t *testing.T) {
	store := newStore(t)
	store.Database = database(t).Pooler(t, "transaction")
	wantError(t, "Check", pgetcd.Check(t.Context(), store), pgetcd.ErrPooler)
	_, err := pgetcd.Start(t.Context(), store)
	wantError(t, "Start", err, pgetcd.ErrPooler)
	store.Database = database(t).Pooler(t, "session")
	c := client(t, start(t, store))
	put(t, c, "a", "1")
	if got := value(t, c, "a"); got != "1" {
		t.Errorf("value through a session pooler = %q, want 1", got)
	}
}

// TestLeastRights checks that the database role needs only the permission to read and write the
// tables. Until the tables exist, Check and Start must return ErrRights. The test also connects
// over verified TLS, and changes the role's password while the server runs.
func TestLeastRights(t *testing.T) {
	db := testpostgres.New(t)
	cert, key, err := certutil.GenerateSelfSignedCertKey("localhost", []net.IP{net.IPv4(127, 0, 0, 1)}, nil)
	if err != nil {
		t.Fatal(err)
	}
	address := db.Secure(t, string(cert), string(key))
	dir := t.TempDir()
	file, ca := filepath.Join(dir, "address"), filepath.Join(dir, "ca.crt")
	write := func(path, content string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(ca, string(cert))
	setPassword := func(password, encoded string) {
		t.Helper()
		db.Exec(t, "ALTER ROLE server PASSWORD '"+password+"'")
		write(file, fmt.Sprintf("postgres://server:%s@%s/postgres?sslmode=verify-full&sslrootcert=%s\n", encoded, address, ca))
	}
	db.Exec(t, "CREATE ROLE server LOGIN")
	setPassword("first", "first")
	store := pgetcd.Config{Database: file}
	wantError(t, "Check without tables", pgetcd.Check(t.Context(), store), pgetcd.ErrRights)
	_, err = pgetcd.Start(t.Context(), store)
	wantError(t, "Start without tables", err, pgetcd.ErrRights)

	if err := pgetcd.Migrate(t.Context(), pgetcd.Config{Database: db.DSN()}); err != nil {
		t.Fatal(err)
	}
	db.Exec(t, "GRANT USAGE ON SCHEMA infra TO server; GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA infra TO server")
	c := client(t, start(t, store))
	put(t, c, "a", "1")
	setPassword("p@ss/2%", "p%40ss%2F2%25")
	db.Exec(t, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'server'")
	put(t, c, "a", "2")
	if got := value(t, c, "a"); got != "2" {
		t.Errorf("value = %q, want 2", got)
	}
}

// TestAddresses checks common address formats and mistakes. No error may contain the password.
func TestAddresses(t *testing.T) {
	file := filepath.Join(t.TempDir(), "address")
	for name, c := range map[string]struct{ address, want string }{
		"a URL":                 {"postgres://infra:s3cret@db.example.com/infra", "db.example.com:5432/infra"},
		"with another scheme":   {"postgresql://infra:s3cret@db.example.com:6000/infra?sslmode=require", "db.example.com:6000/infra"},
		"libpq's":               {"host=db.example.com user=infra password=s3cret dbname=infra", "db.example.com:5432/infra"},
		"from a Windows editor": {"\uFEFFpostgres://infra:s3cret@db.example.com/infra\r\n", "db.example.com:5432/infra"},
		"in quotes":             {"\"postgres://infra:s3cret@db.example.com/infra\"\n", "db.example.com:5432/infra"},
		"JDBC's":                {"jdbc:postgresql://db.example.com/infra?password=s3cret", "is \"jdbc:postgresql\""},
		"another database's":    {"mysql://infra:s3cret@db.example.com/infra", "is \"mysql\""},
		"a name":                {"db.example.com", "use a value such as postgres://"},
		"a raw password":        {"postgres://infra:s3cret/#%@db.example.com/infra", "%2F, %40"},
		"a slash in it":         {"postgres://infra:p@s3cret/w@db.example.com/infra", "%2F, %40"},
		"a number sign in it":   {"postgres://infra:p@s3cret/w#rd@db.example.com/infra", "%2F, %40"},
		"two lines":             {"postgres://infra:a@db.example.com/infra\npostgres://infra:s3cret@db.example.com/infra\n", "several lines"},
		"no port":               {"postgres://infra:s3cret@db.example.com:port/infra", "not well-formed"},
		"an @ in it":            {"postgres://infra:p@s3cret@db.example.com/infra", "%2F, %40"},
		"a query in it":         {"postgres://infra:p@s3cret?a=b@db.example.com/infra", "%2F, %40"},
		"a scheme in it":        {"host=db.example.com dbname=infra password=s3cret://x", "db.example.com:5432/infra"},
		"an empty value":        {"host=db.example.com dbname= password=s3cret", "not well-formed"},
		"an empty path":         {"host=db.example.com sslrootcert= password=s3cret", "not well-formed"},
		"an unquoted space":     {"host=db.example.com password=a s3cret dbname=infra", "single quotes"},
		"semicolons":            {"host=db.example.com;user=infra;password=s3cret", "not well-formed"},
		"a line of .env":        {"DATABASE_URL=postgres://infra:s3cret@db.example.com/infra", "not well-formed"},
		"no scheme":             {"infra:s3cret@db.example.com/infra?sslmode=require", "not well-formed"},
		"a comment":             {"# production\npostgres://infra:s3cret@db.example.com/infra\n", "db.example.com:5432/infra"},
		"a wrong sslmode":       {"host=db.example.com password=s3cret sslmode=on", "check the value of sslmode"},
		"a wrong number":        {"host=db.example.com keepalives=s3cret", "keepalives must be an integer"},
		"a revocation list":     {"host=db.example.com sslcrl=/ca.crl", "sslcrl is not supported"},
		"nothing":               {" \n", "is empty"},
		"no file":               {"postgres://db.example.com/infra?sslmode=verify-full&sslrootcert=/no/such/ca.crt", "/no/such/ca.crt"},
	} {
		t.Run(name, func(t *testing.T) {
			if err := os.WriteFile(file, []byte(c.address), 0o600); err != nil {
				t.Fatal(err)
			}
			for _, address := range []string{c.address, file} {
				got := pgetcd.Location(address)
				if _, err := pgetcd.Parse(address); err != nil {
					wantError(t, "Parse", err, pgetcd.ErrAddress)
					got = err.Error()
				}
				if !strings.Contains(got, c.want) || strings.Contains(got, "s3cret") {
					t.Errorf("got %s, want %s without the password", got, c.want)
				}
			}
		})
	}
}
