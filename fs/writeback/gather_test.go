package writeback

import (
	"reflect"
	"strings"
	"testing"

	"dfs/fs/meta"
	"dfs/net/fault"
)

var windowOfX = strings.Repeat("x", WindowBytes)

// window writes window w, and starts its flush.
func (l *lab) window(w int64) *Flush {
	l.write(w*WindowBytes, windowOfX)
	return l.f.TakeFullWindow(8 * WindowBytes)
}

// reach continues a flush until it waits or ends, and expects that action to have the type of want.
func (l *lab) reach(fl *Flush, want FlushAction) {
	l.Helper()
	for a := ActionResult(nil); ; {
		switch action := l.f.Step(l.now(), fl, a); action.(type) {
		case AwaitFlush, AwaitFlushWithTimeout, EndFlush:
			if reflect.TypeOf(action) != reflect.TypeOf(want) {
				l.Fatalf("the flush reaches %#v, want %T", action, want)
			}
			return
		default:
			a = l.act(action)
		}
	}
}

// gathered returns a flush that has the first n windows.
func (l *lab) gathered(n int64) *Flush {
	l.Helper()
	fl := l.window(0)
	for w := int64(1); w < n; w++ {
		l.reach(fl, AwaitFlushWithTimeout{})
		next := l.window(w)
		l.reach(next, AwaitFlush{})
		l.reach(fl, EndFlush{})
		fl = next
	}
	return fl
}

func TestWindowsShareACommitUntilTheBufferIsFull(t *testing.T) {
	l := newLab(t)
	l.reach(l.gathered(7), EndFlush{})
	if len(l.ops) != 1 || len(l.ops[0].Extents) != 7 || l.size != 7*WindowBytes || l.f.Cost() != 0 {
		t.Errorf("ops %+v leave %d bytes", l.ops, l.f.Cost())
	}
}

func TestCloseTakesGatheredWindowsAlong(t *testing.T) {
	l := newLab(t)
	l.f.Delegate(0)
	l.f.SetAttrs(l.now(), meta.SetAttr{Mask: meta.SetMode, Mode: 0o600})
	fl := l.gathered(2)
	l.f.SetAttrs(l.now(), meta.SetAttr{Mask: meta.SetMtime, Mtime: 5})

	last := l.f.TakeFlush(FlushOptions{EndDelegation: true})
	l.reach(last, AwaitFlush{})
	l.reach(fl, EndFlush{})
	l.reach(last, EndFlush{})

	op := l.ops[0]
	if len(l.ops) != 1 || len(op.Extents) != 2 || op.End != 2*WindowBytes || !op.EndDelegation ||
		op.Attrs.Mode != 0o600 || op.Attrs.Mtime != 5 || op.Mtime != 0 {
		t.Errorf("ops %+v", l.ops)
	}
	if !op.Synced {
		t.Error("the windows are not synced")
	}
}

func TestGatheringEnds(t *testing.T) {
	for name, event := range map[string]func(*lab){
		"a caller waits": func(l *lab) { l.f.ExpediteLastFlush() },
		"time passes":    func(l *lab) { l.at.Now = l.at.Now.Add(mergeWaitMax) },
		"an overwrite":   func(l *lab) { l.reach(l.window(0), AwaitFlush{}) },
		"a new session":  func(l *lab) { l.at.Session++; l.reach(l.window(2), AwaitFlush{}) },
		"a failed flush": func(l *lab) { l.f.Step(l.now(), l.window(2), ActionStopped{Err: fault.NoSpace}) },
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			fl := l.gathered(2)
			l.reach(fl, AwaitFlushWithTimeout{})
			event(l)
			l.reach(fl, EndFlush{})
			if len(l.ops) != 1 || len(l.ops[0].Extents) != 2 || !l.ops[0].Synced {
				t.Errorf("ops %+v", l.ops)
			}
		})
	}
}

func TestPartialBlockWaitsForTheJoinedFlush(t *testing.T) {
	l := newLab(t)
	first, second := l.window(0), l.window(1)
	l.write(5, "header")
	header := l.f.TakeFlush(FlushOptions{})
	l.reach(second, AwaitFlush{})
	l.reach(first, EndFlush{})
	if a := l.f.Step(l.now(), header, nil); a != (AwaitFlush{}) {
		t.Errorf("%T before the rest of the block is committed", a)
	}
}

func TestFailedCommitKeepsAllGatheredWindows(t *testing.T) {
	l := newLab(t)
	fl := l.gathered(3)
	l.answer = l.lost
	if l.carry(fl) == nil {
		t.Fatal("the flush hides its failure")
	}
	if err := l.flush(FlushOptions{}); err != nil || len(l.ops[1].Extents) != 3 {
		t.Errorf("the next flush: %v, ops %+v", err, l.ops)
	}
}
