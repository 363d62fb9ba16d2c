package repostore

import (
	"fmt"
	"testing"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/backlog"
)

// Where none is known by name, though there are some, room makes the repository be
// compared.
func TestRoomForRecordsThatWereForgotten(t *testing.T) {
	c := collecting(newWorld(t), "A", newMemRepo(sideDID), AccessReadWrite)
	for _, name := range []string{"a", "b"} {
		c.side.foreign(recordKey(name), widgetRecord(name))
	}
	c.collect(aCollection("col", 1))
	c.shows("full", "a")
	forgotten := &backlog.Waiting{}
	for i := range backlog.WaitingBound + 1 {
		forgotten.Add(recordKey(fmt.Sprint("r", i)), 0)
	}
	for i := range backlog.WaitingBound {
		forgotten.Remove(recordKey(fmt.Sprint("r", i)))
	}
	c.s().overLimit[widgetCollection] = forgotten
	c.side.foreign(recordKey("a"), nil)
	c.deliverSide()
	c.deliverSide()
	c.shows("room", "b")
	if m := c.members(); m.Beyond != 0 {
		t.Errorf("%+v", m)
	}
}
