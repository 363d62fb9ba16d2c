package repostore

import (
	"fmt"
	"testing"

	"socialweb.computer/infra-apiserver/internal/storage/repostore/backlog"
)

// A collection remembers the keys of only a limited number of waiting records. In this test, the
// key of a waiting record was not remembered. When the collection has capacity again, it must run a
// resync to find that record.
func TestFreeCapacityFindsUnlistedWaitingRecords(t *testing.T) {
	c := collecting(newWorld(t), "A", newMemRepo(sideDID), AccessReadWrite)
	for _, name := range []string{"a", "b"} {
		c.side.editExternally(recordKey(name), widgetRecord(name))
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
	c.side.editExternally(recordKey("a"), nil)
	c.deliverSide()
	c.deliverSide()
	c.shows("after a child was deleted", "b")
	if m := c.members(); m.Beyond != 0 {
		t.Errorf("members = %+v, want no waiting records", m)
	}
}
