package writeback

import (
	"slices"
	"strings"
	"testing"

	"dfs/fs/meta"
	"dfs/net/fault"
)

func (l *fileFixture) setAttrs(s meta.SetAttr) {
	l.Helper()
	at := l.now()
	s.Ino = l.file.Ino
	s.Time = at.time()
	if !l.file.SetAttrs(at, s) {
		l.Fatal("the file is not delegated")
	}
}

// refuseNextOp answers the next op with err, and does not apply it.
func (l *fileFixture) refuseNextOp(err error) {
	size := l.committedSize
	l.rewriteResult = func(a ActionResult) ActionResult {
		if _, ok := a.(ProposeResult); !ok {
			return a
		}
		l.rewriteResult = nil
		l.ops = nil
		l.committedSize = size
		return ProposeResult{Err: err}
	}
}

// failFlush starts a flush, calls the function "meanwhile", and then lets the flush fail.
func (l *fileFixture) failFlush(meanwhile func()) {
	l.Helper()
	fl := l.file.TakeFlush(FlushOptions{})
	meanwhile()
	l.refuseNextOp(fault.Timeout)
	if l.runFlush(fl) == nil {
		l.Fatal("the flush has succeeded")
	}
}

func (l *fileFixture) flushAll() {
	l.Helper()
	for l.file.Pending() {
		if err := l.flush(FlushOptions{}); err != nil {
			l.Fatal(err)
		}
	}
}

// splitCommitCases has the cases in which writes need two commits. Each calls "after" when it has written all bytes.
var splitCommitCases = map[string]func(l *fileFixture, after func()){
	"an op is too big": func(l *fileFixture, after func()) {
		l.write(0, strings.Repeat("a", sharedExtentBelow))
		l.write(1<<20, strings.Repeat("b", sharedExtentBelow))
		after()
		l.refuseNextOp(fault.TooBig)
	},
	"a window is full": func(l *fileFixture, after func()) {
		l.write(0, strings.Repeat("a", WindowBytes+1))
		after()
		if err := l.runFlush(l.file.TakeFullWindow(1 << 30)); err != nil {
			l.Fatal(err)
		}
	},
	"the delegation ends after an append": func(l *fileFixture, after func()) {
		l.write(0, "a")
		l.file.Append(l.now(), []byte("b"))
		after()
		l.file.EndDelegation()
	},
	"the delegation ends during a flush that fails": func(l *fileFixture, after func()) {
		l.write(0, "a")
		l.file.Append(l.now(), []byte("b"))
		after()
		l.failFlush(l.file.EndDelegation)
	},
}

// A daemon may die between two commits. The bytes of the first one must then have the mode under which they were
// written.
func TestEachCommitCarriesModeOfItsWrites(t *testing.T) {
	chmod := func(mode uint32) func(*fileFixture) {
		return func(l *fileFixture) { l.setAttrs(meta.SetAttr{Mask: meta.SetMode, Mode: mode}) }
	}
	nothing := func(*fileFixture) {}
	for _, c := range []struct {
		name          string
		before, after func(*fileFixture)
		want          []uint32
	}{
		{"chmod before", chmod(0o600), nothing, []uint32{0o600, 0o600}},
		{"chmod after", nothing, chmod(0o644), []uint32{0o4755, 0o644}},
		{"chmod before and after", chmod(0o600), chmod(0o644), []uint32{0o600, 0o644}},
		{"setuid is cleared", func(l *fileFixture) { l.file.KillPriv(l.now()) }, nothing, []uint32{0o755, 0o755}},
		{"setuid is cleared and set", func(l *fileFixture) { l.file.KillPriv(l.now()) },
			chmod(0o4755), []uint32{0o755, 0o4755}},
	} {
		for name, split := range splitCommitCases {
			t.Run(c.name+"/"+name, func(t *testing.T) {
				l := newFileFixture(t)
				l.file.Delegate(0)
				c.before(l)

				split(l, func() { c.after(l) })
				l.flushAll()

				st := meta.Inode{Mode: 0o4755}
				var got []uint32
				for _, op := range l.ops {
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
	write := func(l *fileFixture) { l.write(0, "a") }
	utimes := func(l *fileFixture) { l.setAttrs(meta.SetAttr{Mask: meta.SetMtime, Mtime: 5}) }
	for _, c := range []struct {
		first, second func(*fileFixture)
		set           bool
	}{{write, utimes, true}, {utimes, write, false}} {
		l := newFileFixture(t)
		l.file.Delegate(0)
		c.first(l)
		l.failFlush(func() { c.second(l) })

		l.flushAll()
		if op := l.ops[0]; (op.Attrs.Mask&meta.SetMtime != 0) != c.set || (op.Mtime == 0) != c.set {
			t.Errorf("utimes is last: %v; the op is %+v", c.set, op)
		}
	}
}

// A truncation through the log is newer than the attributes that wait for a flush.
func TestTruncationOvertakesPendingAttributes(t *testing.T) {
	l := newFileFixture(t)
	l.committedSize = 5000
	l.file.Delegate(l.committedSize)
	l.setAttrs(meta.SetAttr{Mask: meta.SetMode | meta.SetMtime, Mode: 0o4755, Mtime: 5})

	at := l.now()
	if l.file.Truncate(at, 10) {
		t.Fatal("committed bytes were cut off without an op")
	}
	op := meta.SetAttr{Ino: l.file.Ino, Mask: meta.SetSize | meta.KillPriv, Size: 10, Time: at.time()}
	l.file.Truncated(at, op, 0)
	l.committedSize = 10
	l.flushAll()

	st := meta.Inode{Mode: 0o644, Mtime: at.time()}
	set := l.ops[0].Attrs
	set.ApplyTo(&st)
	if st.Mode != 0o755 || st.Mtime != at.time() || set.Mask&meta.SetSize != 0 {
		t.Errorf("mode %o and mtime %d after %+v", st.Mode, st.Mtime, set)
	}
}

// A truncation clears setuid for the first commit of a series, too. It adds no attribute to the next commit.
func TestTruncationClearsSetuidForAllSplitCommits(t *testing.T) {
	l := newFileFixture(t)
	l.committedSize = 8 << 20
	l.file.Delegate(l.committedSize)
	l.setAttrs(meta.SetAttr{Mask: meta.SetMode, Mode: 0o4755})
	splitCommitCases["an op is too big"](l, func() {
		l.committedSize = 4 << 20
		op := meta.SetAttr{
			Ino:   l.file.Ino,
			Mask:  meta.SetSize | meta.SetMtime | meta.SetUID,
			Size:  l.committedSize,
			Mtime: 5,
		}
		l.file.Truncated(l.now(), op, 0)
	})

	l.flushAll()
	if len(l.ops) != 2 {
		t.Fatalf("%d ops", len(l.ops))
	}
	for _, op := range l.ops {
		if op.Attrs.Mask != meta.SetMode|meta.KillPriv || op.Attrs.Mode != 0o755 {
			t.Errorf("a commit sets %+v", op.Attrs)
		}
	}
}
