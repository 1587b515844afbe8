package writeback

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

var storagePeer = cluster.PeerID{1}

// fileFixture performs the flush actions of one file, in place of peers and the log.
type fileFixture struct {
	*testing.T
	file          File
	at            EventContext
	committedSize int64                           // of the file in the log
	rewriteResult func(ActionResult) ActionResult // changes an answer; nil: none
	ops           []meta.Commit
	lastExtentID  byte
}

func newFileFixture(t *testing.T) *fileFixture {
	l := &fileFixture{T: t, at: EventContext{Now: time.Unix(1, 0), Session: 1}}
	l.file.Ino = 7
	return l
}

// now returns the next moment.
func (l *fileFixture) now() EventContext {
	l.at.Now = l.at.Now.Add(time.Millisecond)
	l.at.Record++
	return l.at
}

func (l *fileFixture) write(off int64, s string) {
	l.Helper()
	if !l.file.Write(l.now(), off, []byte(s)) {
		l.Fatal("something must be flushed first")
	}
}

// flush starts one flush and runs it to its end.
func (l *fileFixture) flush(h FlushOptions) error {
	l.Helper()
	return l.runFlush(l.file.TakeFlush(h))
}

func (l *fileFixture) runFlush(fl *Flush) error {
	l.Helper()
	if fl == nil {
		l.Fatal("nothing to flush")
	}

	var a ActionResult
	for range 100 {
		action := l.file.Step(l.now(), fl, a)
		if end, ok := action.(EndFlush); ok {
			return end.Err
		}
		a = l.performAction(action)
		if l.rewriteResult != nil {
			a = l.rewriteResult(a)
		}
	}
	l.Fatal("the flush does not end")
	return nil
}

func (l *fileFixture) performAction(a FlushAction) ActionResult {
	switch a := a.(type) {
	case QueryCommitOutcome:
		happened, index, err := a.Commit.Outcome(context.Background())
		return CommitOutcomeResult{happened, index, err}
	case AwaitFlushWithTimeout:
		return FlushWaitTimedOut{}
	case ReadFileState:
		return FileStateResult{
			Index:  1,
			Inode:  meta.Inode{Size: l.committedSize},
			Blocks: make([]extent.Extent, len(a.PartialBlocks(l.committedSize))),
		}
	case PlacePayloads:
		p := PayloadPlacementResult{Since: 1}
		for _, payload := range a.Payloads {
			l.lastExtentID++
			span := blockstore.Span{
				Extent: blockstore.ID{l.lastExtentID},
				Count:  uint32(len(payload.Bytes()) / blockstore.Size),
			}
			layout := placement.ExtentLocation{Data: 1, Peers: []cluster.PeerID{storagePeer}}
			p.Payloads = append(p.Payloads, []extent.Extent{{Span: span, Location: layout}})
			p.Notes = append(p.Notes, blockstore.ExtentOwner{Off: payload.Off()})
		}
		return p
	case SyncExtents:
		return SyncResult{}
	case ProposeCommit:
		if a.Op.Appends() && a.Op.AppendAt != l.committedSize {
			return ProposeResult{Err: fault.Conflict}
		}
		l.ops = append(l.ops, a.Op)
		l.committedSize = max(l.committedSize, a.Op.End)
		return ProposeResult{
			Result: meta.Result{Index: uint64(len(l.ops)) + 1, Inode: meta.Inode{Size: l.committedSize}},
		}
	}
	l.Fatalf("nobody can do %T here", a)
	return nil
}

// loseProposeResult replaces the answer to the next op: it happens, and this mount does not hear of it.
func (l *fileFixture) loseProposeResult(a ActionResult) ActionResult {
	if _, ok := a.(ProposeResult); !ok {
		return a
	}
	l.rewriteResult = nil
	return ProposeResult{Err: fault.Timeout}
}

// An op whose answer was lost may have made the file longer than this mount knows. A truncation then goes through the
// log: cut here only, the old bytes would come back.
func TestTruncationAfterUnknownOutcomeGoesThroughLog(t *testing.T) {
	l := newFileFixture(t)
	l.file.Delegate(0)
	l.write(0, strings.Repeat("x", 1000))
	l.rewriteResult = l.loseProposeResult
	if err := l.flush(FlushOptions{}); !errors.Is(err, fault.Timeout) {
		t.Fatal(err)
	}

	if l.file.Truncate(l.now(), 10) {
		t.Error("the truncation stays here, and the log may have 1000 bytes")
	}
	if !l.file.Truncate(l.now(), 2000) {
		t.Error("a file that only this mount changes cannot grow here")
	}
}

// A truncation changes what a closed file owes. The journal has the new size in the same event.
func TestJournalRecordsTruncationOfClosedFile(t *testing.T) {
	l := newFileFixture(t)
	l.file.Delegate(0)
	l.write(4000, "gone")
	if !l.file.DelayFlush(l.now()) {
		t.Fatal("the close is not delayed")
	}

	l.file.TakeJournal()
	if !l.file.Truncate(l.now(), 3000) {
		t.Fatal("the truncation does not stay here")
	}
	rs := l.file.TakeJournal()
	if len(rs) != 2 || rs[0].Kind != KindChanges || rs[1].Kind != KindRevoke || rs[0].Number <= rs[1].Number {
		t.Fatalf("%+v", rs)
	}

	var body []byte
	for _, p := range rs[0].Parts {
		body = append(body, p...)
	}
	r, err := ReadChanges(body)
	if err != nil {
		t.Fatal(err)
	}

	next := File{Ino: 7}
	next.Replay(l.now(), r)
	var st meta.Inode
	next.Stat(0, &st)
	if st.Size != 3000 || next.Cost() != 0 {
		t.Errorf("the next daemon has %d bytes of a file of %d", next.Cost(), st.Size)
	}
}

// An append is committed after earlier writes, also if a flush fails and the delegation ends meanwhile.
func TestAppendIsCommittedAfterEarlierBytes(t *testing.T) {
	l := newFileFixture(t)
	l.file.Delegate(0)
	l.write(100, "first")
	fl := l.file.TakeFlush(FlushOptions{})
	if !l.file.Append(l.now(), []byte("second")) {
		t.Fatal("not appended")
	}

	l.file.EndDelegation()
	l.rewriteResult = func(a ActionResult) ActionResult {
		l.rewriteResult = nil
		return ActionStopped{Err: fault.NoSpace}
	}
	if err := l.runFlush(fl); !errors.Is(err, fault.NoSpace) {
		t.Fatal(err)
	}

	var st meta.Inode
	l.file.Stat(0, &st)
	if st.Size != 111 {
		t.Errorf("the file has %d bytes while nothing takes them", st.Size)
	}

	for l.file.Pending() {
		if err := l.flush(FlushOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	if len(l.ops) != 2 || l.ops[0].End != 105 || !l.ops[1].Append || l.ops[1].AppendAt != 105 || l.ops[1].End != 111 {
		t.Errorf("%+v", l.ops)
	}
}

// An append whose answer was lost is not made again. This mount reads it although its view is older.
func TestCommittedAppendWithLostAnswerIsNotRepeated(t *testing.T) {
	l := newFileFixture(t)
	if !l.file.Append(l.now(), []byte("once")) {
		t.Fatal("not appended")
	}

	l.rewriteResult = func(a ActionResult) ActionResult {
		if _, ok := a.(ProposeResult); !ok {
			return a
		}
		l.rewriteResult = nil
		outcome := func(context.Context) (bool, uint64, error) { return true, 5, nil }
		return ProposeResult{Err: &meta.UnknownOutcome{Err: fault.CutOff, Outcome: outcome}}
	}

	if err := l.flush(FlushOptions{}); !errors.Is(err, fault.CutOff) {
		t.Fatal(err)
	}
	if err := l.flush(FlushOptions{}); err != nil {
		t.Fatal(err)
	}

	for _, op := range l.ops[1:] {
		if len(op.Extents) > 0 {
			t.Errorf("appended again: %+v", op)
		}
	}

	over, ok := l.file.Overlay(4, meta.Inode{}, 0, 100)
	if !ok || over.End != 4 || len(over.Committed) != 1 {
		t.Errorf("a view without the append is covered by %+v, %v", over, ok)
	}
}

// The first op of a series has happened without an answer. Only the rest is committed again.
func TestCommittedPartWithLostAnswerIsNotRepeated(t *testing.T) {
	l := newFileFixture(t)
	l.write(0, strings.Repeat("a", sharedExtentBelow))
	l.write(1<<20, strings.Repeat("b", sharedExtentBelow))

	answers := 0
	l.rewriteResult = func(a ActionResult) ActionResult {
		if _, ok := a.(ProposeResult); !ok {
			return a
		}
		answers++
		switch answers {
		case 1:
			return ProposeResult{Err: fault.TooBig}
		case 2:
			outcome := func(context.Context) (bool, uint64, error) { return true, 5, nil }
			return ProposeResult{Err: &meta.UnknownOutcome{Err: fault.CutOff, Outcome: outcome}}
		}
		return a
	}

	if err := l.flush(FlushOptions{}); !errors.Is(err, fault.CutOff) {
		t.Fatal(err)
	}

	l.write(2<<20, "later")
	for l.file.Pending() {
		if err := l.flush(FlushOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	if len(l.ops) != 4 || l.ops[2].Extents[0].Off != 1<<20 || l.ops[3].Extents[0].Off != 2<<20 {
		t.Errorf("%+v", l.ops)
	}
}

// A mount was away for so long that the outcome of its commit is unknown. If it has happened, defragmentation or
// conversion may have freed the extents meanwhile. So the next commit names new ones.
func TestExtentsOfAnUnknownOutcomeAreNeverProposedAgain(t *testing.T) {
	l := newFileFixture(t)
	l.write(0, strings.Repeat("a", sharedExtentBelow))

	l.rewriteResult = func(a ActionResult) ActionResult {
		if _, ok := a.(ProposeResult); !ok {
			return a
		}
		l.rewriteResult = nil
		outcome := func(context.Context) (bool, uint64, error) { return false, 0, fault.Ended }
		return ProposeResult{Err: &meta.UnknownOutcome{Err: fault.CutOff, Outcome: outcome}}
	}

	for _, want := range []error{fault.CutOff, fault.Ended, nil} {
		if err := l.flush(FlushOptions{}); !errors.Is(err, want) {
			t.Fatalf("%v, want %v", err, want)
		}
	}
	if len(l.ops) != 2 || l.ops[0].Extents[0].Span.Extent == l.ops[1].Extents[0].Span.Extent {
		t.Errorf("%+v", l.ops)
	}
}

// A peer that has restarted before it synced may have lost what it was given. It is placed again, and synced then.
func TestExtentsArePlacedAgainIfPeerRestartsUnsynced(t *testing.T) {
	l := newFileFixture(t)
	l.write(0, strings.Repeat("a", sharedExtentBelow))
	l.write(1<<20, strings.Repeat("b", sharedExtentBelow)) // an extent of its own: the sync is a request of its own

	restarts := 0
	l.rewriteResult = func(a ActionResult) ActionResult {
		if _, ok := a.(SyncResult); !ok || restarts == 1 {
			return a
		}
		restarts++
		return SyncResult{SyncOutcome{Restarted: []cluster.PeerID{storagePeer}}}
	}

	if err := l.flush(FlushOptions{Sync: true}); err != nil {
		t.Fatal(err)
	}
	if restarts != 1 || len(l.ops) != 1 || !l.ops[0].Synced || l.ops[0].Extents[0].Span.Extent[0] != 3 {
		t.Errorf("%d restarts, %+v", restarts, l.ops)
	}
}

// Flushes are placed at the same time and committed in their order. If one fails, the later ones do, and everything can
// be written again.
func TestFlushesAreCommittedInOrder(t *testing.T) {
	l := newFileFixture(t)
	block := strings.Repeat("x", blockstore.Size)
	l.write(0, block)
	first := l.file.TakeFlush(FlushOptions{})
	l.write(blockstore.Size, block)
	second := l.file.TakeFlush(FlushOptions{})

	var a ActionResult
	for range 2 { // looks, and is placed
		a = l.performAction(l.file.Step(l.now(), second, a))
	}
	if action, ok := l.file.Step(l.now(), second, a).(AwaitFlush); !ok {
		t.Fatalf("the second flush overtakes the first: %+v", action)
	}

	if _, ok := l.file.Step(l.now(), first, ActionStopped{Err: fault.NoSpace}).(EndFlush); !ok {
		t.Fatal("the first flush does not end")
	}
	if end, ok := l.file.Step(l.now(), second, nil).(EndFlush); !ok || !errors.Is(end.Err, fault.NoSpace) ||
		len(end.Discard) != 1 {
		t.Fatalf("the second flush ends with %+v", end)
	}

	if l.file.Flushing() || !l.file.Pending() {
		t.Fatal("the bytes are not owed again")
	}
	if err := l.flush(FlushOptions{}); err != nil || l.file.Cost() != 0 || len(l.ops) != 1 ||
		l.ops[0].End != 2*blockstore.Size {
		t.Errorf("%v, %d bytes, %+v", err, l.file.Cost(), l.ops)
	}
}

// Writes under lost locks stay dropped, also if their flush had failed while another one was under way.
func TestWritesUnderLostLocksStayDroppedAfterFailedFlush(t *testing.T) {
	l := newFileFixture(t)
	l.write(0, strings.Repeat("x", 512))
	first := l.file.TakeFlush(FlushOptions{})
	l.write(512, strings.Repeat("y", 512))
	second := l.file.TakeFlush(FlushOptions{})

	l.file.Step(l.now(), first, nil)
	look := l.file.Step(l.now(), second, nil)
	l.file.Step(l.now(), first, ActionStopped{Err: fault.CutOff}) // ends; the second is still under way
	l.file.LoseLocks(fault.Ended)
	l.file.Step(l.now(), second, l.performAction(look))
	if l.file.Pending() {
		t.Errorf("%d bytes written under lost locks will be committed", l.file.Cost())
	}
}

// One extent may replace more pieces than an op can keep for a snapshot.
func TestExtentTooBigForOneOpIsHalved(t *testing.T) {
	l := newFileFixture(t)
	l.write(0, strings.Repeat("a", 64*512))

	var committed extent.Map
	l.rewriteResult = func(a ActionResult) ActionResult {
		if _, ok := a.(ProposeResult); !ok {
			return a
		}
		es := extent.Map(l.ops[len(l.ops)-1].Extents)
		if es.Bytes() > 16*512 {
			return ProposeResult{Err: fault.TooBig}
		}
		committed = append(committed, es...)
		return a
	}

	if err := l.flush(FlushOptions{}); err != nil {
		t.Fatal(err)
	}
	if committed.Check() != nil || committed.Bytes() != 64*512 || l.file.Pending() {
		t.Errorf("%+v", committed)
	}
}

// A flush takes appended and other bytes to the log, and the lease is lost meanwhile. Another mount's append stays,
// and the bytes appended here follow it.
func TestAppendMovesToEndIfLeaseIsLostDuringFlush(t *testing.T) {
	for name, steps := range map[string]int{"before it looks": 0, "before it proposes": 2} {
		t.Run(name, func(t *testing.T) {
			l := newFileFixture(t)
			l.committedSize = 10
			l.file.Delegate(10)
			l.write(0, "HEAD")
			if !l.file.Append(l.now(), []byte("tail")) {
				t.Fatal("not appended")
			}
			l.write(20, "beyond")

			fl := l.file.TakeFlush(FlushOptions{})
			var a ActionResult
			for range steps {
				a = l.performAction(l.file.Step(l.now(), fl, a))
			}

			l.file.EndDelegation()
			l.committedSize = 14
			if steps > 0 {
				a = l.performAction(l.file.Step(l.now(), fl, a))
			}
			for end := false; !end; {
				action := l.file.Step(l.now(), fl, a)
				if _, end = action.(EndFlush); !end {
					a = l.performAction(action)
				}
			}

			if len(l.ops) != 2 || l.ops[0].Appends() || l.ops[0].End != 26 || l.ops[1].AppendAt != 26 ||
				l.ops[1].End != 30 {
				t.Errorf("%+v", l.ops)
			}
			if l.file.Unflushed() || l.file.Cost() != 0 {
				t.Errorf("%d bytes are left", l.file.Cost())
			}
		})
	}
}

// When the delegation of a file ends, exactly the appended bytes lose their offset.
func TestOnlyAppendsLoseOffsetWhenDelegationEnds(t *testing.T) {
	head := func(l *fileFixture) { l.write(0, "HEAD") }
	tail := func(l *fileFixture) {
		if !l.file.Append(l.now(), []byte("tail")) {
			l.Fatal("not appended")
		}
	}
	cut := func(l *fileFixture) {
		if !l.file.Truncate(l.now(), 12) {
			l.Fatal("the truncation does not stay here")
		}
	}

	for name, tc := range map[string]struct {
		events []func(*fileFixture)
		tail   int
	}{
		"appended only":      {[]func(*fileFixture){tail, tail}, 8},
		"then written":       {[]func(*fileFixture){tail, tail, head}, 8},
		"written before":     {[]func(*fileFixture){head, tail, tail}, 8},
		"written between":    {[]func(*fileFixture){tail, head, tail}, 8},
		"overwritten":        {[]func(*fileFixture){tail, func(l *fileFixture) { l.write(8, "xxx") }}, 4},
		"cut":                {[]func(*fileFixture){head, tail, cut}, 2},
		"cut and more":       {[]func(*fileFixture){head, tail, cut, tail}, 6},
		"written, cut, more": {[]func(*fileFixture){func(l *fileFixture) { l.write(10, "xxxx") }, tail, cut, tail}, 4},
	} {
		t.Run(name, func(t *testing.T) {
			l := newFileFixture(t)
			l.committedSize = 10
			l.file.Delegate(10)

			for _, event := range tc.events {
				event(l)
			}
			l.file.EndDelegation()

			if n := len(l.file.buffered.tail); n != tc.tail {
				t.Errorf("%d bytes have no offset, want %d", n, tc.tail)
			}
		})
	}
}
