package writeback

import (
	"reflect"
	"strings"
	"testing"

	"dfs/fs/meta"
	"dfs/net/fault"
)

var windowOfX = strings.Repeat("x", WindowBytes)

// writeWindow writes window w, and starts its flush.
func (fx *fileFixture) writeWindow(w int64) *Flush {
	fx.write(w*WindowBytes, windowOfX)
	return fx.file.TakeFullWindow(8 * WindowBytes)
}

// stepUntil continues a flush until it waits or ends, and expects that action to have the type of want.
func (fx *fileFixture) stepUntil(flush *Flush, want FlushAction) {
	fx.Helper()
	for result := ActionResult(nil); ; {
		switch action := fx.file.Step(fx.nextEvent(), flush, result); action.(type) {
		case AwaitFlush, AwaitFlushWithTimeout, EndFlush:
			if reflect.TypeOf(action) != reflect.TypeOf(want) {
				fx.Fatalf("the flush reaches %#v, want %T", action, want)
			}
			return
		default:
			result = fx.performAction(action)
		}
	}
}

// joinWindows returns a flush that has the first n windows.
func (fx *fileFixture) joinWindows(n int64) *Flush {
	fx.Helper()
	flush := fx.writeWindow(0)
	for w := int64(1); w < n; w++ {
		fx.stepUntil(flush, AwaitFlushWithTimeout{})
		next := fx.writeWindow(w)
		fx.stepUntil(next, AwaitFlush{})
		fx.stepUntil(flush, EndFlush{})
		flush = next
	}
	return flush
}

func TestWindowsShareACommitUntilTheBufferIsFull(t *testing.T) {
	fx := newFileFixture(t)
	fx.stepUntil(fx.joinWindows(7), EndFlush{})
	if len(fx.ops) != 1 || len(fx.ops[0].Extents) != 7 || fx.committedSize != 7*WindowBytes || fx.file.Cost() != 0 {
		t.Errorf("ops %+v leave %d bytes", fx.ops, fx.file.Cost())
	}
}

func TestCloseTakesJoinedWindowsAlong(t *testing.T) {
	fx := newFileFixture(t)
	fx.file.Delegate(0)
	fx.file.SetAttrs(fx.nextEvent(), meta.SetAttr{Mask: meta.SetMode, Mode: 0o600})
	flush := fx.joinWindows(2)
	fx.file.SetAttrs(fx.nextEvent(), meta.SetAttr{Mask: meta.SetMtime, Mtime: 5})

	last := fx.file.TakeFlush(FlushOptions{EndDelegation: true})
	fx.stepUntil(last, AwaitFlush{})
	fx.stepUntil(flush, EndFlush{})
	fx.stepUntil(last, EndFlush{})

	op := fx.ops[0]
	if len(fx.ops) != 1 || len(op.Extents) != 2 || op.End != 2*WindowBytes || !op.EndDelegation ||
		op.Attrs.Mode != 0o600 || op.Attrs.Mtime != 5 || op.Mtime != 0 {
		t.Errorf("ops %+v", fx.ops)
	}
	if !op.Synced {
		t.Error("the windows are not synced")
	}
}

func TestJoinedWindowsAreCommittedOnInterruption(t *testing.T) {
	for name, event := range map[string]func(*fileFixture){
		"a caller waits": func(fx *fileFixture) { fx.file.ExpediteLastFlush() },
		"time passes":    func(fx *fileFixture) { fx.event.Now = fx.event.Now.Add(joinWaitMax) },
		"an overwrite":   func(fx *fileFixture) { fx.stepUntil(fx.writeWindow(0), AwaitFlush{}) },
		"a new session":  func(fx *fileFixture) { fx.event.Session++; fx.stepUntil(fx.writeWindow(2), AwaitFlush{}) },
		"a failed flush": func(fx *fileFixture) {
			fx.file.Step(fx.nextEvent(), fx.writeWindow(2), ActionStopped{Err: fault.NoSpace})
		},
	} {
		t.Run(name, func(t *testing.T) {
			fx := newFileFixture(t)
			flush := fx.joinWindows(2)
			fx.stepUntil(flush, AwaitFlushWithTimeout{})
			event(fx)
			fx.stepUntil(flush, EndFlush{})
			if len(fx.ops) != 1 || len(fx.ops[0].Extents) != 2 || !fx.ops[0].Synced {
				t.Errorf("ops %+v", fx.ops)
			}
		})
	}
}

func TestPartialBlockWaitsForTheJoinedFlush(t *testing.T) {
	fx := newFileFixture(t)
	first, second := fx.writeWindow(0), fx.writeWindow(1)
	fx.write(5, "header")
	header := fx.file.TakeFlush(FlushOptions{})
	fx.stepUntil(second, AwaitFlush{})
	fx.stepUntil(first, EndFlush{})
	if a := fx.file.Step(fx.nextEvent(), header, nil); a != (AwaitFlush{}) {
		t.Errorf("%T before the rest of the block is committed", a)
	}
}

func TestFailedCommitKeepsAllJoinedWindows(t *testing.T) {
	fx := newFileFixture(t)
	flush := fx.joinWindows(3)
	fx.rewriteResult = fx.loseProposeResult
	if fx.runFlush(flush) == nil {
		t.Fatal("the flush hides its failure")
	}
	if err := fx.flush(FlushOptions{}); err != nil || len(fx.ops[1].Extents) != 3 {
		t.Errorf("the next flush: %v, ops %+v", err, fx.ops)
	}
}
