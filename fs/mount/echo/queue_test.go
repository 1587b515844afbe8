package echo

import (
	"testing"

	"dfs/fs/meta"
)

func newWriteChange(ino meta.Ino, index, session uint64) *meta.Change {
	return &meta.Change{
		Index:   index,
		Session: session,
		Data:    []meta.DataChange{{Ino: ino}},
		Events:  []meta.FileChangeEvent{{Kind: meta.EventChange, Type: meta.File, Ino: ino}},
	}
}

func TestQueueCoalescesChangesOfOneInode(t *testing.T) {
	q := NewQueue()
	q.startAccepting(false)
	chmod := newWriteChange(7, 3, 2)
	chmod.Data = nil

	var handled latestInodeChange
	for i, c := range []*meta.Change{
		newWriteChange(7, 1, 1), newWriteChange(7, 2, 1), chmod, newWriteChange(7, 4, 2), newWriteChange(7, 5, 2),
	} {
		q.Add(c)
		q.finish(q.byInode[7], handled) // this change has overtaken the step
		events, _ := q.pendingEvents()
		if len(events) != 1 {
			t.Fatalf("%d events after change %d", len(events), i)
		}
		want := FileWriterSessions{Session: 1}
		if c.Index > chmod.Index {
			want = FileWriterSessions{Session: 2, Others: true}
		}
		if handled = q.stateOf(events[0]); handled.writer != want || handled.index != c.Index {
			t.Errorf("after change %d: %+v", i, handled)
		}
	}

	q.finish(q.byInode[7], handled)
	if events, _ := q.pendingEvents(); len(events)+len(q.byInode) > 0 {
		t.Error("a finished event is left")
	}
}

func TestQueueRemembersALookupUntilTheLastEventOfItsName(t *testing.T) {
	q := NewQueue()
	entry := meta.NameInDir{Dir: meta.Root, Name: "f"}
	expectPending := func(wantPending, wantSeen bool) {
		t.Helper()
		if pending, seen := q.IsNamePending(entry); pending != wantPending || seen != wantSeen {
			t.Errorf("waits: %v, seen: %v", pending, seen)
		}
	}

	q.startAccepting(false)
	q.NoteLookup(entry)
	q.Add(&meta.Change{Events: []meta.FileChangeEvent{{Kind: meta.EventRemove, Ino: 7, From: entry}}})
	expectPending(true, false)

	q.NoteLookup(entry)
	q.Add(&meta.Change{Events: []meta.FileChangeEvent{{Kind: meta.EventCreate, Ino: 8, To: entry}}})
	for _, e := range q.events {
		expectPending(true, true)
		q.finish(e, e.latest)
	}

	expectPending(false, false)
	if len(q.names)+len(q.nameEventCounts) > 0 {
		t.Errorf("left: %v, %v", q.names, q.nameEventCounts)
	}
}

func TestQueueReportsEachLossOnce(t *testing.T) {
	q := NewQueue()
	expectEvents := func(want int, wantLost bool) {
		t.Helper()
		if events, lost := q.pendingEvents(); len(events) != want || lost != wantLost {
			t.Errorf("%d events, lost: %v", len(events), lost)
		}
	}

	q.Add(newWriteChange(1, 1, 1))
	q.NoteLoss()
	expectEvents(0, false)
	q.startAccepting(true)
	expectEvents(0, true)

	for ino := range meta.Ino(queueMax) {
		q.Add(newWriteChange(ino, 1, 1))
	}
	q.Add(newWriteChange(1, 2, 1))
	expectEvents(queueMax, false)

	q.Add(newWriteChange(queueMax, 3, 1))
	expectEvents(queueMax, true)
	expectEvents(queueMax, false)
}
