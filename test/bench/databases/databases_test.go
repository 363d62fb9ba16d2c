//go:build e2e

package databases

// database contains the shell scripts for one kind of database of 1 GiB. They run in dataPath.
type database struct {
	name string
	// write commits transactions until the file /tmp/stop exists.
	create, write string
	// commits prints the number of committed transactions.
	commits string
	// open prepares a restored copy for queries, and check fails unless that copy is intact.
	open, check string
}

const dataPath = "/srv/db"

// prelude precedes each script. PostgreSQL refuses to run as root, and a sandbox may have no other ID, so
// the function pg uses a user namespace.
const prelude = `set -e; mkdir -p ` + dataPath + `; cd ` + dataPath + `
export PGHOST=/tmp PGUSER=postgres PGDATABASE=postgres PGDATA=$PWD PATH=$(ls -d /usr/lib/postgresql/*/bin | tail -1):$PATH
grep -q ^pg: /etc/passwd || echo pg:x:1000:1000::/tmp:/bin/sh >>/etc/passwd
pg() { unshare --user --map-user=1000 --map-group=1000 "$@"; }
start() { pg pg_ctl -s -w -t 600 -l /tmp/log -o "-c listen_addresses= -k /tmp $*" start; }
sql() { sqlite3 -bail -cmd '.timeout 60000' db "$@"; }
`

var databases = []database{{
	name: "SQLite",
	create: `sql "pragma journal_mode=off; create table commits(n); insert into commits values(0);
		create table items(id integer primary key, version, body);
		insert into items select value, 0, randomblob(250) || zeroblob(730) from generate_series(0, 1048575);
		create index versions on items(version); pragma journal_mode=wal"`,
	write: `(echo 'pragma synchronous=normal;'; while [ ! -e /tmp/stop ]; do echo "begin; update commits set n=n+1;
		update items set version=version+1, body=randomblob(250) || zeroblob(730) where id=(select n*648391%1048576 from commits); commit;"; done) | sql`,
	commits: `sql 'select n from commits'`,
	check:   `test "$(sql 'pragma integrity_check')" = ok; test "$(sql 'select sum(version) - (select n from commits) from items')" = 0`,
}, {
	name: "PostgreSQL",
	create: `pg initdb -U postgres --no-sync --data-checksums; start -c wal_level=minimal -c max_wal_senders=0
		pgbench -qi -s 69; psql -c 'create extension amcheck'; pg pg_ctl -s -w -t 600 stop; start`,
	write:   `pgbench -n -c 2 -T 3600 & while [ ! -e /tmp/stop ]; do sleep 0.5; done; kill $!`,
	commits: `psql -Atc 'select count(*) from pgbench_history'`,
	open:    `rm postmaster.pid; start -c fsync=off`,
	check: `test "$(psql -Atc 'select (select sum(abalance) from pgbench_accounts) = all(array[
		(select sum(bbalance) from pgbench_branches), (select sum(delta) from pgbench_history)])')" = t
		pg_amcheck -j 2 -t 'pgbench*'; pg pg_ctl -s -w -m immediate stop`,
}}
