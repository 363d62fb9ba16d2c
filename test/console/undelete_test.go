//go:build e2e

package console

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testbrowser"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

const keptRows = "[...document.querySelectorAll('#kept-disks tbody tr')]"

// seeKeptDisks waits until the table of kept disks has a row for each name, in that order.
func (e *env) seeKeptDisks(names ...string) {
	e.t.Helper()
	e.Wait(fmt.Sprintf(`%s.map(r => r.cells[0].innerText).join(' ') === %q`, keptRows, strings.Join(names, " ")))
}

// openUndelete presses the button in a row of the table of kept disks. The first row is 0.
func (e *env) openUndelete(row int) {
	e.t.Helper()
	e.Wait(fmt.Sprintf(`(b => b.ariaDisabled === 'false' && (b.focus(), true))(%s[%d].querySelector('button'))`, keptRows, row))
	e.Type(testbrowser.Enter)
	e.seeIn("#dialog-title", "Undelete")
}

// awaitFile waits until a file in a guest contains one line.
func (e *env) awaitFile(guest, path, line string) {
	e.t.Helper()
	testwait.Until(e.t, path+" in "+guest, func() error {
		if out, _ := e.plugin(e.dev.Kubeconfig, "ssh", guest, "--", "cat "+path).CombinedOutput(); !strings.HasSuffix(string(out), line+"\n") {
			return fmt.Errorf("got %q, want %q", out, line)
		}
		return nil
	})
}

// A guest was deleted twice. The user must be able to choose the older disk, whose script has failed. The problem must be the earlier one.
func TestUndeleteTheOlderDiskOfAName(t *testing.T) {
	e := startDev(t, testdev.Options{})
	e.create("web", "echo older >/root/file; exit 1", "--wait=false")
	e.open(e.dev.Kubeconfig)
	e.Click("1 problem")
	e.See("web: UserDataFailed")
	const remedy = "document.querySelector('#problems .remedy')?.innerText"
	earlier := testbrowser.Eval[string](e.Page, remedy)
	e.infra("delete", "web", "--yes")
	e.seeKeptDisks("web")
	e.infra("create", "web")
	e.infra("delete", "web", "--yes")
	e.seeKeptDisks("web", "web")
	e.See("Created", "Ended", "Kept until")
	for _, row := range testbrowser.Eval[[]string](e.Page, keptRows+".map(r => r.innerText)") {
		require.Len(t, regexp.MustCompile(`\d{4}-\d\d-\d\d`).FindAllString(row, -1), 3, row)
	}
	e.AuditLayouts("kept-disks")

	e.openUndelete(1)
	e.Click("Undelete")
	e.awaitFile("web", "/root/file", "older")
	e.seeKeptDisks("web")
	e.Wait(fmt.Sprintf("%s === %q", remedy, earlier))
}

// A restore and a staging each leave a disk. Both must have a button, and a running guest must end only after a confirmation.
func TestUndeleteAfterARestoreAndAStaging(t *testing.T) {
	e := startDev(t, testdev.Options{})
	e.create("db", "mkdir -p /srv/db", "--data", "/srv/db")
	e.infra("ssh", "db", "--", "echo first >/root/file")
	e.infra("backup", "db")
	e.open(e.dev.Kubeconfig)
	e.Click("db")
	e.Click("Backups")
	e.Click("Restore")
	e.Fill("Type db to confirm", "db"+testbrowser.Enter)
	e.seeIn("#notice", "The restore of db")
	e.Click("Guests")
	e.Click("Undelete a guest")
	e.seeKeptDisks("db")
	e.openUndelete(0)
	e.See("The current guest ends first", "--replace")
	e.Fill("Type db to confirm", "db"+testbrowser.Enter)
	e.seeIn("#notice", "The return of db")
	e.awaitFile("db", "/root/file", "first")

	e.infra("stage", "db", "--yes")
	e.seeKeptDisks("db", "db")
	e.Wait(keptRows + `.every(r => !r.querySelector('button').title.includes('--replace'))`)
	e.openUndelete(0)
	e.Click("Undelete")
	e.awaitFile("db", "/root/file", "first")
}

// The server has lost the name of a private deployment. Its disk must still have a row, whose dialog asks for a name.
func TestUndeleteADiskWithoutAName(t *testing.T) {
	e := startDev(t, testdev.Options{})
	e.infra("create", "web")
	e.infra("ssh", "web", "--", "echo kept >/root/file")
	e.infra("delete", "web", "--yes")
	hideTombstones := func(_, document string) string { return strings.ReplaceAll(document, `"tombstone":`, `"hidden":`) }
	e.open(e.startFront(hideTombstones).kubeconfig)
	e.Click("Undelete a guest")
	e.seeKeptDisks("Unknown")
	e.openUndelete(0)
	e.Fill("New name", "No name"+testbrowser.Enter)
	e.seeIn("#dialog-error", "invalid name")
	e.Fill("New name", "found"+testbrowser.Enter)
	e.seeIn("#notice", "The return of found")
	e.awaitFile("found", "/root/file", "kept")
}

// A guest is staged, and later deleted. The dialog of Request, and the page of the deleted guest, must each lead to its disk.
func TestKeptDiskIsOfferedWhereItsGuestWas(t *testing.T) {
	e := startDev(t, testdev.Options{})
	e.infra("create", "web")
	e.infra("ssh", "web", "--", "echo kept >/root/file")
	e.infra("stage", "web", "--yes")
	e.open(e.dev.Kubeconfig)
	e.See("Undelete a guest")
	e.Click("Request web")
	e.AuditLayouts("request-kept")
	e.Click("Undelete")
	e.seeIn("#dialog-title", "Undelete web")
	e.Click("Undelete")
	e.awaitFile("web", "/root/file", "kept")
	e.Wait("document.querySelector('#undelete').hidden")

	e.Click("web")
	e.infra("delete", "web", "--yes")
	e.See("does not contain this guest", "Kept until")
	e.AuditLayouts("deleted-guest")
	e.Click("Undelete web")
	e.Click("Undelete")
	e.seeIn("#guest-state", "Running")
	e.awaitFile("web", "/root/file", "kept")
	e.Wait("!document.querySelector('#guest-disks table').checkVisibility()")
}
