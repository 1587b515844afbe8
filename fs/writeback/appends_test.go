package writeback

import (
	"testing"

	"dfs/net/fault"
)

// Only another mount's write moves appended bytes. The mount's own earlier append does not, even without an offset.
func TestAppendKeepsItsOffsetBehindAnEarlierTail(t *testing.T) {
	fx := newFileFixture(t)
	fx.file.Delegate(0)
	fx.file.Append(fx.nextEvent(), []byte("first"))
	first := fx.file.TakeFlush(FlushOptions{})
	fx.file.Append(fx.nextEvent(), []byte("second"))
	fx.write(11, "end")
	fx.file.EndDelegation()
	fx.file.Step(fx.nextEvent(), first, ActionStopped{Err: fault.Timeout})

	tail, rest := fx.file.TakeFlush(FlushOptions{}), fx.file.TakeFlush(FlushOptions{})
	for _, flush := range []*Flush{tail, rest} {
		if err := fx.runFlush(flush); err != nil {
			t.Fatal(err)
		}
	}

	if fx.committedSize != 14 {
		t.Errorf("got a size of %d, want 14; ops %+v", fx.committedSize, fx.ops)
	}
}

// A tail goes to the end of the file, so a later window that is committed first would displace it.
func TestWindowDoesNotPassAnOlderTail(t *testing.T) {
	fx := newFileFixture(t)
	fx.file.Delegate(0)
	fx.write(0, "head")
	fx.file.Append(fx.nextEvent(), []byte("appended"))
	failed := fx.file.TakeFlush(FlushOptions{})
	fx.write(WindowBytes, windowOfX)
	fx.file.EndDelegation()
	fx.file.Step(fx.nextEvent(), failed, ActionStopped{Err: fault.Timeout})
	if err := fx.flush(FlushOptions{}); err != nil { // it commits only the head
		t.Fatal(err)
	}

	if flush := fx.file.TakeFullWindow(8 * WindowBytes); flush != nil {
		t.Errorf("a flush begins that ends at %d, while the tail waits", flush.end)
	}
}
