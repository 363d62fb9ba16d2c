package writequeue

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// hold requests a ticket and returns it. The test fails unless the queue grants the request
// immediately.
func hold(t *testing.T, q *Queue, r Request) *Ticket {
	t.Helper()
	ticket := q.NewTicket(t.Context(), User)
	if !ticket.enqueue(r) {
		t.Fatalf("%+v has to wait", r)
	}
	return ticket
}

// wait requests a ticket and returns it. The test fails if the queue grants the request
// immediately.
func wait(t *testing.T, q *Queue, class Class, r Request) *Ticket {
	t.Helper()
	ticket := q.NewTicket(t.Context(), class)
	if ticket.enqueue(r) {
		t.Fatalf("%+v was granted", r)
	}
	return ticket
}

func TestSlotsAreLimitedPerAccount(t *testing.T) {
	var q Queue
	var running []*Ticket
	for i := range Slots {
		running = append(running, hold(t, &q, Request{"a", fmt.Sprint(i), 1}))
	}
	next := wait(t, &q, User, Request{"a", "next", 1})
	running = append(running, hold(t, &q, Request{"b", "next", 1}), hold(t, &q, Request{"a", "private", 0}))
	running[0].Release()
	if !next.Holding() {
		t.Error("the free slot was not granted")
	}
	for _, ticket := range append(running, next) {
		ticket.Release()
	}
	if len(q.accounts) != 0 {
		t.Errorf("%d idle accounts are kept", len(q.accounts))
	}
}

func TestHigherClassesGoFirstWithoutStarvingLowerOnes(t *testing.T) {
	var q Queue
	running := hold(t, &q, Request{"a", "first", Slots})
	var tickets []*Ticket
	for _, class := range []Class{Status, Market, User} {
		for i := range 12 {
			tickets = append(tickets, wait(t, &q, class, Request{"a", fmt.Sprint(class, "-", i), Slots}))
		}
	}
	var order strings.Builder
	for range tickets {
		running.Release()
		for _, ticket := range tickets {
			if ticket.Holding() {
				running = ticket
				order.WriteByte("ums"[ticket.class])
			}
		}
	}
	if got, want := order.String(), "uuumuuusmuuumuusummmmmmsmmmsssssssss"; got != want {
		t.Errorf("the order is %s, want %s", got, want)
	}
}

func TestWritersOfOneRecordKeepTheirOrderAndOccupyOneSlot(t *testing.T) {
	var q Queue
	running := hold(t, &q, Request{"a", "hot", 1})
	var tickets []*Ticket
	for i := range 2 * Slots {
		tickets = append(tickets, wait(t, &q, User, Request{"a", "hot", i % 2}))
	}
	hold(t, &q, Request{"a", "other", Slots - 1})
	for i, ticket := range tickets {
		running.Release()
		if !ticket.Holding() || !ticket.enqueue(Request{"a", "hot", 1}) {
			t.Fatalf("writer %d lost its turn", i)
		}
		running = ticket
	}
}

func TestAWriterThatWaitsForSlotsDoesNotHoldItsRecord(t *testing.T) {
	var q Queue
	hold(t, &q, Request{"a", "slow", Slots})
	public := hold(t, &q, Request{"a", "r", 0})
	private := wait(t, &q, User, Request{"a", "r", 0})
	if public.enqueue(Request{"a", "r", 1}) || !private.Holding() {
		t.Errorf("the public write holds the record: %t, the private write: %t", public.Holding(), private.Holding())
	}
}

func TestSmallRequestsDoNotPassOneForAllSlots(t *testing.T) {
	var q Queue
	running := hold(t, &q, Request{"a", "running", 1})
	all := wait(t, &q, User, Request{"a", "all", Slots})
	wait(t, &q, User, Request{"a", "later", 1})
	running.Release()
	if !all.Holding() {
		t.Error("the request for all slots was not granted")
	}
}

func TestWaitingEndsAfterHalfOfTheTimeOrOnCancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q Queue
		running := hold(t, &q, Request{"a", "r", 1})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		begin := time.Now()
		if _, err := q.NewTicket(ctx, User).Acquire(ctx, Request{"a", "r", 1}); !errors.Is(err, ErrTimeout) || time.Since(begin) != 30*time.Second {
			t.Errorf("got %v after %s, want ErrTimeout after 30s", err, time.Since(begin))
		}
		time.AfterFunc(time.Second, cancel)
		if _, err := q.NewTicket(ctx, User).Acquire(ctx, Request{"a", "r", 1}); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v after the cancellation, want context.Canceled", err)
		}
		running.Release()
		if len(q.accounts) != 0 {
			t.Error("a write that stopped waiting is still in the queue")
		}
	})
}
