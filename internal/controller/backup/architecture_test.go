package backup

import (
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestDataKeepsItsArchitecture(t *testing.T) {
	w := newWorld(t)
	a := w.serve("a", "rows")
	w.create("of an older backup")
	w.settle()
	w.equal("the architecture of an older backup", w.data("of an older backup").Architecture, "")

	a.Machine = "amd64"
	w.restart()
	w.settle()
	w.create("of a running guest")
	w.settle()
	w.equal("the architecture of a running guest", w.data("of a running guest").Architecture, "amd64")

	w.wait(time.Hour)
	w.change("a", end)
	w.create("of a backup")
	b := w.rent("b")
	b.Machine = "arm64"
	w.settle()
	w.equal("the architecture of a backup", w.data("of a backup").Architecture, "amd64")
	w.want("b", restored, v1alpha1.ReasonRestoreFailed, `is from "amd64", and the guest is arm64`)
	w.equal("the file", b.Files[dataPath], "")

	w.change("b", end)
	c := w.rent("c", func(c *v1alpha1.ComputeContract) { c.Spec.Architecture = "arm64" })
	c.Machine = "arm64"
	w.settle()
	w.equal("the file", c.Files[dataPath], "rows")
	w.equal("the architecture after the restore", w.data("c").Architecture, "arm64")
}
