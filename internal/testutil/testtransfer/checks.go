package testtransfer

import (
	"strings"

	"github.com/google/go-cmp/cmp"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/transfer"
)

// createFiles is a script that creates unusual files, and the account "keeper" that owns some of them.
const createFiles = `mkdir -p /root/data/empty; cd /root/data
echo keeper:x:4321:4321::/:/bin/sh >>/etc/passwd; echo keeper:x:4321: >>/etc/group
echo program >setuid; chown 4321:4321 setuid empty; chmod 6755 setuid; chmod 1777 empty
echo number >unnamed; chown 5000:5001 unnamed
echo text >file; ln file hard; ln -s file soft; ln -s /missing dangling; mkfifo fifo
echo odd >"$(printf 'a "b\n\377\\')"; echo dash >./-rf
truncate -s 8M hole; echo end >>hole`

// listFiles is a script that describes the files by the names of their owners.
const listFiles = `cd /root/data; stat -c '%N %F %a %U %G %h %Y' ./*; stat -c '%u %g' unnamed; find . -type f -exec md5sum {} + | sort`

// loseFiles is a script that deletes the files and the account, and gives the account's ID to another one.
const loseFiles = `rm -r /root/data; sed -i s/^keeper:/other:/ /etc/passwd /etc/group`

// CheckRoundTrip backs up unusual files, deletes them and their owner, and restores them. The guest
// must not have received user data.
func (g *Guest) CheckRoundTrip() {
	g.t.Helper()
	options := transfer.BackupOptions{Paths: []string{"/root/data"}}
	g.Run(createFiles)
	want := g.Run(listFiles)
	backup := g.Backup(options)
	// BusyBox cannot set an extended attribute, so the check adds one to the backup.
	attributes := []format.ExtendedAttribute{{Name: "user.color", Value: []byte("blue")}}
	backup.Tree = g.edit(backup.Tree, "root/data/setuid", func(n *format.Node) { n.ExtendedAttributes = attributes })
	g.Run(loseFiles)
	if warning := g.Restore(backup).Warning; warning != "" {
		g.t.Errorf("the restore warns: %s", warning)
	}
	if diff := cmp.Diff(want, g.Run(listFiles)); diff != "" {
		g.t.Errorf("the files differ (-before +after):\n%s", diff)
	}
	g.Expect(`cd /root/data; test $(stat -c %u setuid) != 4321; test $(stat -c %b hole) -lt 2048; test file -ef hard; stat -c %U setuid`, "keeper")
	g.edit(g.Backup(options).Tree, "root/data/setuid", func(n *format.Node) {
		if diff := cmp.Diff(attributes, n.ExtendedAttributes); diff != "" {
			g.t.Errorf("the extended attributes differ (-restored +next backup):\n%s", diff)
		}
	})
}

// edit calls change with a node of a backup, and returns the new root.
func (g *Guest) edit(root format.ID, path string, change func(*format.Node)) format.ID {
	g.t.Helper()
	data, err := g.store.LoadBlob(g.t.Context(), format.TreeBlob, root)
	g.must(err)
	tree, err := format.DecodeTree(data)
	g.must(err)
	name, rest, isParent := strings.Cut(path, "/")
	switch node := tree.Find(name); {
	case node == nil:
		g.t.Fatalf("the backup lacks %s", name)
	case isParent:
		node.Subtree = new(g.edit(*node.Subtree, rest, change))
	default:
		change(node)
	}
	data, err = tree.Encode()
	g.must(err)
	root, err = g.store.SaveBlob(g.t.Context(), format.TreeBlob, data)
	g.must(err)
	return root
}

// Writer is a command that keeps appending to /root/busy/log.
const Writer = `sh -c 'mkdir -p /root/busy; echo $$ >/tmp/writer; while :; do echo >>/root/busy/log; done'`

// CheckPauseAndFence requires that Writer is running. A backup must pause the writer and a fence must
// stop it. The guest is fenced afterwards, and CheckPauseAndFence returns the fence's ID.
func (g *Guest) CheckPauseAndFence() string {
	g.t.Helper()
	const size = "$(stat -c %s /root/busy/log)"
	awaitWrite := func() { g.Await("test "+size+" -gt "+g.Run("echo "+size)+" && echo yes || :", "yes") }
	g.Await("test -s /root/busy/log && echo yes || :", "yes")
	options := transfer.BackupOptions{Paths: []string{"/root/busy"}}
	// The guest pauses only if the writer gets the CPU during the backup.
	for attempts := 1; g.Backup(options).Pause == 0; attempts++ {
		if attempts == 100 {
			g.t.Fatal("no backup paused the writer")
		}
	}
	awaitWrite()

	first := g.Fence(options.Paths...)
	g.Do((*transfer.Session).Unfence)
	awaitWrite()

	g.Fence(options.Paths...) // Otherwise the final backup would end the writer.
	options.Fence = true
	final := g.Backup(options)
	if id := g.FenceID(); id != final.FenceID || id == first {
		g.t.Errorf("the fence's ID is %q, want %q, which must differ from %q", id, final.FenceID, first)
	}
	g.Expect("grep -o stopped /proc/$(cat /tmp/writer)/status", "stopped")
	return final.FenceID
}

// CheckKill kills the processes of a fenced guest. Writer must end.
func (g *Guest) CheckKill() {
	g.t.Helper()
	g.Do((*transfer.Session).Kill)
	g.Await("grep -s '^State:.[^Z]' /proc/$(cat /tmp/writer)/status || :", "")
}

// CheckAll runs all checks in a guest that has not received user data. It leaves the guest fenced.
func (g *Guest) CheckAll() {
	g.t.Helper()
	g.CheckRoundTrip()
	g.Run(Writer + " >/dev/null 2>&1 &")
	g.CheckPauseAndFence()
	g.CheckKill()
}
