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
func (l *fileFixture) writeWindow(w int64) *Flush {
	l.write(w*WindowBytes, windowOfX)
	return l.file.TakeFullWindow(8 * WindowBytes)
}

// stepUntil continues a flush until it waits or ends, and expects that action to have the type of want.
func (l *fileFixture) stepUntil(fl *Flush, want FlushAction) {
	l.Helper()
	for a := ActionResult(nil); ; {
		switch action := l.file.Step(l.now(), fl, a); action.(type) {
		case AwaitFlush, AwaitFlushWithTimeout, EndFlush:
			if reflect.TypeOf(action) != reflect.TypeOf(want) {
				l.Fatalf("the flush reaches %#v, want %T", action, want)
			}
			return
		default:
			a = l.performAction(action)
		}
	}
}

// gatherWindows returns a flush that has the first n windows.
func (l *fileFixture) gatherWindows(n int64) *Flush {
	l.Helper()
	fl := l.writeWindow(0)
	for w := int64(1); w < n; w++ {
		l.stepUntil(fl, AwaitFlushWithTimeout{})
		next := l.writeWindow(w)
		l.stepUntil(next, AwaitFlush{})
		l.stepUntil(fl, EndFlush{})
		fl = next
	}
	return fl
}

func TestWindowsShareACommitUntilTheBufferIsFull(t *testing.T) {
	l := newFileFixture(t)
	l.stepUntil(l.gatherWindows(7), EndFlush{})
	if len(l.ops) != 1 || len(l.ops[0].Extents) != 7 || l.committedSize != 7*WindowBytes || l.file.Cost() != 0 {
		t.Errorf("ops %+v leave %d bytes", l.ops, l.file.Cost())
	}
}

func TestCloseTakesGatheredWindowsAlong(t *testing.T) {
	l := newFileFixture(t)
	l.file.Delegate(0)
	l.file.SetAttrs(l.now(), meta.SetAttr{Mask: meta.SetMode, Mode: 0o600})
	fl := l.gatherWindows(2)
	l.file.SetAttrs(l.now(), meta.SetAttr{Mask: meta.SetMtime, Mtime: 5})

	last := l.file.TakeFlush(FlushOptions{EndDelegation: true})
	l.stepUntil(last, AwaitFlush{})
	l.stepUntil(fl, EndFlush{})
	l.stepUntil(last, EndFlush{})

	op := l.ops[0]
	if len(l.ops) != 1 || len(op.Extents) != 2 || op.End != 2*WindowBytes || !op.EndDelegation ||
		op.Attrs.Mode != 0o600 || op.Attrs.Mtime != 5 || op.Mtime != 0 {
		t.Errorf("ops %+v", l.ops)
	}
	if !op.Synced {
		t.Error("the windows are not synced")
	}
}

func TestGatheredWindowsAreCommittedOnInterruption(t *testing.T) {
	for name, event := range map[string]func(*fileFixture){
		"a caller waits": func(l *fileFixture) { l.file.ExpediteLastFlush() },
		"time passes":    func(l *fileFixture) { l.at.Now = l.at.Now.Add(mergeWaitMax) },
		"an overwrite":   func(l *fileFixture) { l.stepUntil(l.writeWindow(0), AwaitFlush{}) },
		"a new session":  func(l *fileFixture) { l.at.Session++; l.stepUntil(l.writeWindow(2), AwaitFlush{}) },
		"a failed flush": func(l *fileFixture) {
			l.file.Step(l.now(), l.writeWindow(2), ActionStopped{Err: fault.NoSpace})
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newFileFixture(t)
			fl := l.gatherWindows(2)
			l.stepUntil(fl, AwaitFlushWithTimeout{})
			event(l)
			l.stepUntil(fl, EndFlush{})
			if len(l.ops) != 1 || len(l.ops[0].Extents) != 2 || !l.ops[0].Synced {
				t.Errorf("ops %+v", l.ops)
			}
		})
	}
}

func TestPartialBlockWaitsForTheJoinedFlush(t *testing.T) {
	l := newFileFixture(t)
	first, second := l.writeWindow(0), l.writeWindow(1)
	l.write(5, "header")
	header := l.file.TakeFlush(FlushOptions{})
	l.stepUntil(second, AwaitFlush{})
	l.stepUntil(first, EndFlush{})
	if a := l.file.Step(l.now(), header, nil); a != (AwaitFlush{}) {
		t.Errorf("%T before the rest of the block is committed", a)
	}
}

func TestFailedCommitKeepsAllGatheredWindows(t *testing.T) {
	l := newFileFixture(t)
	fl := l.gatherWindows(3)
	l.rewriteResult = l.loseProposeResult
	if l.runFlush(fl) == nil {
		t.Fatal("the flush hides its failure")
	}
	if err := l.flush(FlushOptions{}); err != nil || len(l.ops[1].Extents) != 3 {
		t.Errorf("the next flush: %v, ops %+v", err, l.ops)
	}
}
