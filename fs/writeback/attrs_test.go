package writeback

import (
	"slices"
	"strings"
	"testing"

	"dfs/fs/meta"
	"dfs/net/fault"
)

func (fx *fileFixture) setAttrs(op meta.SetAttr) {
	fx.Helper()
	event := fx.nextEvent()
	op.Ino = fx.file.Ino
	op.Time = event.time()
	if !fx.file.SetAttrs(event, op) {
		fx.Fatal("the file is not delegated")
	}
}

// refuseNextOp answers the next op with err, and does not apply it.
func (fx *fileFixture) refuseNextOp(err error) {
	size := fx.committedSize
	fx.rewriteResult = func(result ActionResult) ActionResult {
		if _, ok := result.(ProposeResult); !ok {
			return result
		}
		fx.rewriteResult = nil
		fx.ops = nil
		fx.committedSize = size
		return ProposeResult{Err: err}
	}
}

// failFlush starts a flush, calls duringFlush, and then lets the flush fail.
func (fx *fileFixture) failFlush(duringFlush func()) {
	fx.Helper()
	flush := fx.file.TakeFlush(FlushOptions{})
	duringFlush()
	fx.refuseNextOp(fault.Timeout)
	if fx.runFlush(flush) == nil {
		fx.Fatal("the flush has succeeded")
	}
}

func (fx *fileFixture) flushAll() {
	fx.Helper()
	for fx.file.Pending() {
		if err := fx.flush(FlushOptions{}); err != nil {
			fx.Fatal(err)
		}
	}
}

// splitCommitCases has the cases in which writes need two commits. Each calls afterWrites when it has written all
// bytes.
var splitCommitCases = map[string]func(fx *fileFixture, afterWrites func()){
	"an op is too big": func(fx *fileFixture, afterWrites func()) {
		fx.write(0, strings.Repeat("a", sharedExtentBelow))
		fx.write(1<<20, strings.Repeat("b", sharedExtentBelow))
		afterWrites()
		fx.refuseNextOp(fault.TooBig)
	},
	"a window is full": func(fx *fileFixture, afterWrites func()) {
		fx.write(0, strings.Repeat("a", WindowBytes+1))
		afterWrites()
		if err := fx.runFlush(fx.file.TakeFullWindow(1 << 30)); err != nil {
			fx.Fatal(err)
		}
	},
	"the delegation ends after an append": func(fx *fileFixture, afterWrites func()) {
		fx.write(0, "a")
		fx.file.Append(fx.nextEvent(), []byte("b"))
		afterWrites()
		fx.file.EndDelegation()
	},
	"the delegation ends during a flush that fails": func(fx *fileFixture, afterWrites func()) {
		fx.write(0, "a")
		fx.file.Append(fx.nextEvent(), []byte("b"))
		afterWrites()
		fx.failFlush(fx.file.EndDelegation)
	},
}

// A daemon may die between two commits. The bytes of the first one must then have the mode under which they were
// written.
func TestEachCommitCarriesModeOfItsWrites(t *testing.T) {
	chmod := func(mode uint32) func(*fileFixture) {
		return func(fx *fileFixture) { fx.setAttrs(meta.SetAttr{Mask: meta.SetMode, Mode: mode}) }
	}
	doNothing := func(*fileFixture) {}
	for _, c := range []struct {
		name          string
		before, after func(*fileFixture)
		want          []uint32
	}{
		{"chmod before", chmod(0o600), doNothing, []uint32{0o600, 0o600}},
		{"chmod after", doNothing, chmod(0o644), []uint32{0o4755, 0o644}},
		{"chmod before and after", chmod(0o600), chmod(0o644), []uint32{0o600, 0o644}},
		{"setuid is cleared", func(fx *fileFixture) { fx.file.KillPriv(fx.nextEvent()) },
			doNothing, []uint32{0o755, 0o755}},
		{"setuid is cleared and set", func(fx *fileFixture) { fx.file.KillPriv(fx.nextEvent()) },
			chmod(0o4755), []uint32{0o755, 0o4755}},
	} {
		for name, splitCommit := range splitCommitCases {
			t.Run(c.name+"/"+name, func(t *testing.T) {
				fx := newFileFixture(t)
				fx.file.Delegate(0)
				c.before(fx)

				splitCommit(fx, func() { c.after(fx) })
				fx.flushAll()

				st := meta.Inode{Mode: 0o4755}
				var got []uint32
				for _, op := range fx.ops {
					op.Attrs.ApplyTo(&st)
					got = append(got, st.Mode)
				}
				if !slices.Equal(got, c.want) {
					t.Errorf("modes %o, want %o", got, c.want)
				}
			})
		}
	}
}

// After a failed flush, the later one of a write and a call of utimes still decides the mtime.
func TestLaterChangeDecidesMtimeAfterFailedFlush(t *testing.T) {
	write := func(fx *fileFixture) { fx.write(0, "a") }
	utimes := func(fx *fileFixture) { fx.setAttrs(meta.SetAttr{Mask: meta.SetMtime, Mtime: 5}) }
	for _, c := range []struct {
		first, second func(*fileFixture)
		utimesWins    bool
	}{{write, utimes, true}, {utimes, write, false}} {
		fx := newFileFixture(t)
		fx.file.Delegate(0)
		c.first(fx)
		fx.failFlush(func() { c.second(fx) })

		fx.flushAll()
		if op := fx.ops[0]; (op.Attrs.Mask&meta.SetMtime != 0) != c.utimesWins || (op.Mtime == 0) != c.utimesWins {
			t.Errorf("utimes is last: %v; the op is %+v", c.utimesWins, op)
		}
	}
}

// A truncation through the log is newer than the attributes that wait for a flush.
func TestTruncationOvertakesPendingAttributes(t *testing.T) {
	fx := newFileFixture(t)
	fx.committedSize = 5000
	fx.file.Delegate(fx.committedSize)
	fx.setAttrs(meta.SetAttr{Mask: meta.SetMode | meta.SetMtime, Mode: 0o4755, Mtime: 5})

	event := fx.nextEvent()
	if fx.file.Truncate(event, 10) {
		t.Fatal("committed bytes were cut off without an op")
	}
	op := meta.SetAttr{Ino: fx.file.Ino, Mask: meta.SetSize | meta.KillPriv, Size: 10, Time: event.time()}
	fx.file.Truncated(event, op, 0)
	fx.committedSize = 10
	fx.flushAll()

	st := meta.Inode{Mode: 0o644, Mtime: event.time()}
	attrs := fx.ops[0].Attrs
	attrs.ApplyTo(&st)
	if st.Mode != 0o755 || st.Mtime != event.time() || attrs.Mask&meta.SetSize != 0 {
		t.Errorf("mode %o and mtime %d after %+v", st.Mode, st.Mtime, attrs)
	}
}

// A truncation clears setuid for the first commit of a series, too. It adds no attribute to the next commit.
func TestTruncationClearsSetuidForAllSplitCommits(t *testing.T) {
	fx := newFileFixture(t)
	fx.committedSize = 8 << 20
	fx.file.Delegate(fx.committedSize)
	fx.setAttrs(meta.SetAttr{Mask: meta.SetMode, Mode: 0o4755})
	splitCommitCases["an op is too big"](fx, func() {
		fx.committedSize = 4 << 20
		op := meta.SetAttr{
			Ino:   fx.file.Ino,
			Mask:  meta.SetSize | meta.SetMtime | meta.SetUID,
			Size:  fx.committedSize,
			Mtime: 5,
		}
		fx.file.Truncated(fx.nextEvent(), op, 0)
	})

	fx.flushAll()
	if len(fx.ops) != 2 {
		t.Fatalf("%d ops", len(fx.ops))
	}
	for _, op := range fx.ops {
		if op.Attrs.Mask != meta.SetMode|meta.KillPriv || op.Attrs.Mode != 0o755 {
			t.Errorf("a commit sets %+v", op.Attrs)
		}
	}
}
