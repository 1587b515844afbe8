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
	event         EventContext
	committedSize int64                           // of the file in the log
	rewriteResult func(ActionResult) ActionResult // changes an answer; nil: none
	ops           []meta.Commit
	lastExtentID  byte
}

func newFileFixture(t *testing.T) *fileFixture {
	fx := &fileFixture{T: t, event: EventContext{Now: time.Unix(1, 0), Session: 1}}
	fx.file.Ino = 7
	return fx
}

// nextEvent returns the context of the next event.
func (fx *fileFixture) nextEvent() EventContext {
	fx.event.Now = fx.event.Now.Add(time.Millisecond)
	fx.event.Record++
	return fx.event
}

func (fx *fileFixture) write(off int64, s string) {
	fx.Helper()
	if !fx.file.Write(fx.nextEvent(), off, []byte(s)) {
		fx.Fatal("something must be flushed first")
	}
}

// flush starts one flush and runs it to its end.
func (fx *fileFixture) flush(opts FlushOptions) error {
	fx.Helper()
	return fx.runFlush(fx.file.TakeFlush(opts))
}

func (fx *fileFixture) runFlush(flush *Flush) error {
	fx.Helper()
	if flush == nil {
		fx.Fatal("nothing to flush")
	}

	var result ActionResult
	for range 100 {
		action := fx.file.Step(fx.nextEvent(), flush, result)
		if end, ok := action.(EndFlush); ok {
			return end.Err
		}
		result = fx.performAction(action)
		if fx.rewriteResult != nil {
			result = fx.rewriteResult(result)
		}
	}
	fx.Fatal("the flush does not end")
	return nil
}

func (fx *fileFixture) performAction(action FlushAction) ActionResult {
	switch a := action.(type) {
	case QueryCommitOutcome:
		happened, index, err := a.Commit.Outcome(context.Background())
		return CommitOutcomeResult{happened, index, err}
	case AwaitFlushWithTimeout:
		return FlushWaitTimedOut{}
	case ReadFileState:
		return FileStateResult{
			Index:  1,
			Inode:  meta.Inode{Size: fx.committedSize},
			Blocks: make([]extent.Extent, len(a.PartialBlocks(fx.committedSize))),
		}
	case PlacePayloads:
		p := PayloadPlacementResult{RestartMark: 1}
		for _, payload := range a.Payloads {
			fx.lastExtentID++
			span := blockstore.Span{
				Extent: blockstore.ID{fx.lastExtentID},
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
		if a.Op.Appends() && a.Op.AppendAt != fx.committedSize {
			return ProposeResult{Err: fault.Conflict}
		}
		fx.ops = append(fx.ops, a.Op)
		fx.committedSize = max(fx.committedSize, a.Op.End)
		return ProposeResult{
			Result: meta.Result{Index: uint64(len(fx.ops)) + 1, Inode: meta.Inode{Size: fx.committedSize}},
		}
	}
	fx.Fatalf("nobody can do %T here", action)
	return nil
}

// loseProposeResult replaces the answer to the next op: it happens, and this mount does not hear of it.
func (fx *fileFixture) loseProposeResult(result ActionResult) ActionResult {
	if _, ok := result.(ProposeResult); !ok {
		return result
	}
	fx.rewriteResult = nil
	return ProposeResult{Err: fault.Timeout}
}

// An op whose answer was lost may have made the file longer than this mount knows. A truncation then goes through the
// log: cut here only, the old bytes would come back.
func TestTruncationAfterUnknownOutcomeGoesThroughLog(t *testing.T) {
	fx := newFileFixture(t)
	fx.file.Delegate(0)
	fx.write(0, strings.Repeat("x", 1000))
	fx.rewriteResult = fx.loseProposeResult
	if err := fx.flush(FlushOptions{}); !errors.Is(err, fault.Timeout) {
		t.Fatal(err)
	}

	if fx.file.Truncate(fx.nextEvent(), 10) {
		t.Error("the truncation stays here, and the log may have 1000 bytes")
	}
	if !fx.file.Truncate(fx.nextEvent(), 2000) {
		t.Error("a file that only this mount changes cannot grow here")
	}
}

// A truncation changes the delayed flush of a closed file. The journal has the new size in the same event.
func TestJournalRecordsTruncationOfClosedFile(t *testing.T) {
	fx := newFileFixture(t)
	fx.file.Delegate(0)
	fx.write(4000, "gone")
	if !fx.file.DelayFlush(fx.nextEvent()) {
		t.Fatal("the close is not delayed")
	}

	fx.file.TakeJournal()
	if !fx.file.Truncate(fx.nextEvent(), 3000) {
		t.Fatal("the truncation does not stay here")
	}
	records := fx.file.TakeJournal()
	if len(records) != 2 || records[0].Kind != KindChanges || records[1].Kind != KindRevoke ||
		records[0].Number <= records[1].Number {
		t.Fatalf("%+v", records)
	}

	var body []byte
	for _, p := range records[0].Parts {
		body = append(body, p...)
	}
	changes, err := ReadChanges(body)
	if err != nil {
		t.Fatal(err)
	}

	replayed := File{Ino: 7}
	replayed.Replay(fx.nextEvent(), changes)
	var st meta.Inode
	replayed.Stat(0, &st)
	if st.Size != 3000 || replayed.Cost() != 0 {
		t.Errorf("the next daemon has %d bytes of a file of %d", replayed.Cost(), st.Size)
	}
}

// An append is committed after earlier writes, also if a flush fails and the delegation ends meanwhile.
func TestAppendIsCommittedAfterEarlierBytes(t *testing.T) {
	fx := newFileFixture(t)
	fx.file.Delegate(0)
	fx.write(100, "first")
	flush := fx.file.TakeFlush(FlushOptions{})
	if !fx.file.Append(fx.nextEvent(), []byte("second")) {
		t.Fatal("not appended")
	}

	fx.file.EndDelegation()
	fx.rewriteResult = func(result ActionResult) ActionResult {
		fx.rewriteResult = nil
		return ActionStopped{Err: fault.NoSpace}
	}
	if err := fx.runFlush(flush); !errors.Is(err, fault.NoSpace) {
		t.Fatal(err)
	}

	var st meta.Inode
	fx.file.Stat(0, &st)
	if st.Size != 111 {
		t.Errorf("the file has %d bytes while nothing takes them", st.Size)
	}

	for fx.file.Pending() {
		if err := fx.flush(FlushOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	if len(fx.ops) != 2 || fx.ops[0].End != 105 ||
		!fx.ops[1].Append || fx.ops[1].AppendAt != 105 || fx.ops[1].End != 111 {
		t.Errorf("%+v", fx.ops)
	}
}

// An append whose answer was lost is not made again. This mount reads it although its view is older.
func TestCommittedAppendWithLostAnswerIsNotRepeated(t *testing.T) {
	fx := newFileFixture(t)
	if !fx.file.Append(fx.nextEvent(), []byte("once")) {
		t.Fatal("not appended")
	}

	fx.rewriteResult = func(result ActionResult) ActionResult {
		if _, ok := result.(ProposeResult); !ok {
			return result
		}
		fx.rewriteResult = nil
		outcome := func(context.Context) (bool, uint64, error) { return true, 5, nil }
		return ProposeResult{Err: &meta.UnknownOutcome{Err: fault.CutOff, Outcome: outcome}}
	}

	if err := fx.flush(FlushOptions{}); !errors.Is(err, fault.CutOff) {
		t.Fatal(err)
	}
	if err := fx.flush(FlushOptions{}); err != nil {
		t.Fatal(err)
	}

	for _, op := range fx.ops[1:] {
		if len(op.Extents) > 0 {
			t.Errorf("appended again: %+v", op)
		}
	}

	overlay, ok := fx.file.Overlay(4, meta.Inode{}, 0, 100)
	if !ok || overlay.End != 4 || len(overlay.Committed) != 1 {
		t.Errorf("a view without the append is covered by %+v, %v", overlay, ok)
	}
}

// The first op of a series has happened without an answer. Only the rest is committed again.
func TestCommittedPartWithLostAnswerIsNotRepeated(t *testing.T) {
	fx := newFileFixture(t)
	fx.write(0, strings.Repeat("a", sharedExtentBelow))
	fx.write(1<<20, strings.Repeat("b", sharedExtentBelow))

	answers := 0
	fx.rewriteResult = func(result ActionResult) ActionResult {
		if _, ok := result.(ProposeResult); !ok {
			return result
		}
		answers++
		switch answers {
		case 1:
			return ProposeResult{Err: fault.TooBig}
		case 2:
			outcome := func(context.Context) (bool, uint64, error) { return true, 5, nil }
			return ProposeResult{Err: &meta.UnknownOutcome{Err: fault.CutOff, Outcome: outcome}}
		}
		return result
	}

	if err := fx.flush(FlushOptions{}); !errors.Is(err, fault.CutOff) {
		t.Fatal(err)
	}

	fx.write(2<<20, "later")
	for fx.file.Pending() {
		if err := fx.flush(FlushOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	if len(fx.ops) != 4 || fx.ops[2].Extents[0].Off != 1<<20 || fx.ops[3].Extents[0].Off != 2<<20 {
		t.Errorf("%+v", fx.ops)
	}
}

// A mount was away for so long that the outcome of its commit is unknown. If it has happened, defragmentation or
// conversion may have freed the extents meanwhile. So the next commit names new ones.
func TestExtentsOfAnUnknownOutcomeAreNeverProposedAgain(t *testing.T) {
	fx := newFileFixture(t)
	fx.write(0, strings.Repeat("a", sharedExtentBelow))

	fx.rewriteResult = func(result ActionResult) ActionResult {
		if _, ok := result.(ProposeResult); !ok {
			return result
		}
		fx.rewriteResult = nil
		outcome := func(context.Context) (bool, uint64, error) { return false, 0, fault.Ended }
		return ProposeResult{Err: &meta.UnknownOutcome{Err: fault.CutOff, Outcome: outcome}}
	}

	for _, want := range []error{fault.CutOff, fault.Ended, nil} {
		if err := fx.flush(FlushOptions{}); !errors.Is(err, want) {
			t.Fatalf("%v, want %v", err, want)
		}
	}
	if len(fx.ops) != 2 || fx.ops[0].Extents[0].Span.Extent == fx.ops[1].Extents[0].Span.Extent {
		t.Errorf("%+v", fx.ops)
	}
}

// A peer that has restarted before it synced may have lost its extents. They are placed again, and then synced.
func TestExtentsArePlacedAgainIfPeerRestartsUnsynced(t *testing.T) {
	fx := newFileFixture(t)
	fx.write(0, strings.Repeat("a", sharedExtentBelow))
	fx.write(1<<20, strings.Repeat("b", sharedExtentBelow)) // an extent of its own: the sync is a request of its own

	restarts := 0
	fx.rewriteResult = func(result ActionResult) ActionResult {
		if _, ok := result.(SyncResult); !ok || restarts == 1 {
			return result
		}
		restarts++
		return SyncResult{SyncOutcome{Restarted: []cluster.PeerID{storagePeer}}}
	}

	if err := fx.flush(FlushOptions{Sync: true}); err != nil {
		t.Fatal(err)
	}
	if restarts != 1 || len(fx.ops) != 1 || !fx.ops[0].Synced || fx.ops[0].Extents[0].Span.Extent[0] != 3 {
		t.Errorf("%d restarts, %+v", restarts, fx.ops)
	}
}

// Flushes are placed at the same time and committed in their order. If one fails, the later ones do, and everything can
// be written again.
func TestFlushesAreCommittedInOrder(t *testing.T) {
	fx := newFileFixture(t)
	block := strings.Repeat("x", blockstore.Size)
	fx.write(0, block)
	first := fx.file.TakeFlush(FlushOptions{})
	fx.write(blockstore.Size, block)
	second := fx.file.TakeFlush(FlushOptions{})

	var result ActionResult
	for range 2 { // it reads the state, and places its payloads
		result = fx.performAction(fx.file.Step(fx.nextEvent(), second, result))
	}
	if action, ok := fx.file.Step(fx.nextEvent(), second, result).(AwaitFlush); !ok {
		t.Fatalf("the second flush overtakes the first: %+v", action)
	}

	if _, ok := fx.file.Step(fx.nextEvent(), first, ActionStopped{Err: fault.NoSpace}).(EndFlush); !ok {
		t.Fatal("the first flush does not end")
	}
	if end, ok := fx.file.Step(fx.nextEvent(), second, nil).(EndFlush); !ok || !errors.Is(end.Err, fault.NoSpace) ||
		len(end.Discard) != 1 {
		t.Fatalf("the second flush ends with %+v", end)
	}

	if fx.file.Flushing() || !fx.file.Pending() {
		t.Fatal("the bytes are not owed again")
	}
	if err := fx.flush(FlushOptions{}); err != nil || fx.file.Cost() != 0 || len(fx.ops) != 1 ||
		fx.ops[0].End != 2*blockstore.Size {
		t.Errorf("%v, %d bytes, %+v", err, fx.file.Cost(), fx.ops)
	}
}

// Writes under lost locks stay dropped, also if their flush had failed while another one was under way.
func TestWritesUnderLostLocksStayDroppedAfterFailedFlush(t *testing.T) {
	fx := newFileFixture(t)
	fx.write(0, strings.Repeat("x", 512))
	first := fx.file.TakeFlush(FlushOptions{})
	fx.write(512, strings.Repeat("y", 512))
	second := fx.file.TakeFlush(FlushOptions{})

	fx.file.Step(fx.nextEvent(), first, nil)
	readState := fx.file.Step(fx.nextEvent(), second, nil)
	fx.file.Step(fx.nextEvent(), first, ActionStopped{Err: fault.CutOff}) // ends; the second is still under way
	fx.file.LoseLocks(fault.Ended)
	fx.file.Step(fx.nextEvent(), second, fx.performAction(readState))
	if fx.file.Pending() {
		t.Errorf("%d bytes written under lost locks will be committed", fx.file.Cost())
	}
}

// One extent may replace more pieces than an op can keep for a snapshot.
func TestExtentTooBigForOneOpIsHalved(t *testing.T) {
	fx := newFileFixture(t)
	fx.write(0, strings.Repeat("a", 64*512))

	var committed extent.Map
	fx.rewriteResult = func(result ActionResult) ActionResult {
		if _, ok := result.(ProposeResult); !ok {
			return result
		}
		extents := extent.Map(fx.ops[len(fx.ops)-1].Extents)
		if extents.Bytes() > 16*512 {
			return ProposeResult{Err: fault.TooBig}
		}
		committed = append(committed, extents...)
		return result
	}

	if err := fx.flush(FlushOptions{}); err != nil {
		t.Fatal(err)
	}
	if committed.Check() != nil || committed.Bytes() != 64*512 || fx.file.Pending() {
		t.Errorf("%+v", committed)
	}
}

// A flush takes appended and other bytes to the log, and the lease is lost meanwhile. Another mount's append stays,
// and the bytes appended here follow it.
func TestAppendMovesToEndIfLeaseIsLostDuringFlush(t *testing.T) {
	for name, steps := range map[string]int{"before it looks": 0, "before it proposes": 2} {
		t.Run(name, func(t *testing.T) {
			fx := newFileFixture(t)
			fx.committedSize = 10
			fx.file.Delegate(10)
			fx.write(0, "HEAD")
			if !fx.file.Append(fx.nextEvent(), []byte("tail")) {
				t.Fatal("not appended")
			}
			fx.write(20, "beyond")

			flush := fx.file.TakeFlush(FlushOptions{})
			var result ActionResult
			for range steps {
				result = fx.performAction(fx.file.Step(fx.nextEvent(), flush, result))
			}

			fx.file.EndDelegation()
			fx.committedSize = 14
			if steps > 0 {
				result = fx.performAction(fx.file.Step(fx.nextEvent(), flush, result))
			}
			for ended := false; !ended; {
				action := fx.file.Step(fx.nextEvent(), flush, result)
				if _, ended = action.(EndFlush); !ended {
					result = fx.performAction(action)
				}
			}

			if len(fx.ops) != 2 || fx.ops[0].Appends() || fx.ops[0].End != 26 || fx.ops[1].AppendAt != 26 ||
				fx.ops[1].End != 30 {
				t.Errorf("%+v", fx.ops)
			}
			if fx.file.Unflushed() || fx.file.Cost() != 0 {
				t.Errorf("%d bytes are left", fx.file.Cost())
			}
		})
	}
}

// When the delegation of a file ends, exactly the appended bytes lose their offset.
func TestOnlyAppendsLoseOffsetWhenDelegationEnds(t *testing.T) {
	writeHead := func(fx *fileFixture) { fx.write(0, "HEAD") }
	addTail := func(fx *fileFixture) {
		if !fx.file.Append(fx.nextEvent(), []byte("tail")) {
			fx.Fatal("not appended")
		}
	}
	truncate := func(fx *fileFixture) {
		if !fx.file.Truncate(fx.nextEvent(), 12) {
			fx.Fatal("the truncation does not stay here")
		}
	}

	for name, tc := range map[string]struct {
		events []func(*fileFixture)
		tail   int
	}{
		"appended only":   {[]func(*fileFixture){addTail, addTail}, 8},
		"then written":    {[]func(*fileFixture){addTail, addTail, writeHead}, 8},
		"written before":  {[]func(*fileFixture){writeHead, addTail, addTail}, 8},
		"written between": {[]func(*fileFixture){addTail, writeHead, addTail}, 8},
		"overwritten":     {[]func(*fileFixture){addTail, func(fx *fileFixture) { fx.write(8, "xxx") }}, 4},
		"cut":             {[]func(*fileFixture){writeHead, addTail, truncate}, 2},
		"cut and more":    {[]func(*fileFixture){writeHead, addTail, truncate, addTail}, 6},
		"written, cut, more": {[]func(*fileFixture){
			func(fx *fileFixture) { fx.write(10, "xxxx") }, addTail, truncate, addTail,
		}, 4},
	} {
		t.Run(name, func(t *testing.T) {
			fx := newFileFixture(t)
			fx.committedSize = 10
			fx.file.Delegate(10)

			for _, event := range tc.events {
				event(fx)
			}
			fx.file.EndDelegation()

			if n := len(fx.file.buffered.tail); n != tc.tail {
				t.Errorf("%d bytes have no offset, want %d", n, tc.tail)
			}
		})
	}
}
