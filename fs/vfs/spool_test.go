package vfs_test

import (
	"bytes"
	"context"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/mount/ledger"
	"dfs/fs/vfs"
	"dfs/fs/vfs/vfstest"
	"dfs/net/clock/clocktest"
	"dfs/net/testenv"
)

// crashingStore is a store whose caller can die just before or after a commit.
type crashingStore struct {
	meta.Store
	dies func() bool
}

func (s *crashingStore) Apply(ctx context.Context, op meta.Op) (meta.Result, error) {
	_, commit := op.(meta.Commit)
	if commit && s.dies() {
		runtime.Goexit()
	}
	r, err := s.Store.Apply(ctx, op)
	if commit && s.dies() {
		runtime.Goexit()
	}
	return r, err
}

// After each crash the file has every write once, or the loss is noticed.
func TestSpooledWritesAreReplayedOnceAfterACrash(t *testing.T) {
	rng := testenv.PCG(t, 1, 1)
	crashes := 0
	losses := 0

	round := func(t *testing.T) {
		d := fstest.NewDrive(t, vfs.Options{})
		memory := make([]byte, 2<<20)
		never := func() bool { return false }
		store := &crashingStore{d.Meta, never}
		l := ledger.New(memory, ledger.MountTerms{})
		start := func() {
			d.FS = d.BareOn(store, d.Blocks, coherencetest.SingleMount{Store: d.Meta}, vfs.Options{Ledger: l})
			must(t, d.FS.Resume(bg))
		}

		start()
		ino, h := createFile(t, d.FS, "f")
		var want []byte
		resize := func(size int) { want = append(want, make([]byte, size)...)[:size] }

		for step := 0; step < 40 && l.Valid(); step++ {
			off := rng.IntN(30000)
			text := strings.Repeat(string(rune('A'+step)), 1+rng.IntN(1<<rng.IntN(18)))
			switch rng.IntN(8) {
			case 0, 1, 2:
				writeString(t, d.FS, h, int64(off), text)
				resize(max(len(want), off+len(text)))
				copy(want[off:], text)
			case 3, 4:
				writeString(t, d.FS, h, vfs.AtEnd, text)
				want = append(want, text...)
			case 5:
				_, err := d.FS.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetSize, Size: int64(off), Time: 1})
				must(t, err)
				resize(off)
			case 6:
				store.dies = func() bool { return rng.IntN(2) == 0 }
				done := make(chan struct{})
				go func() {
					defer close(done)
					_ = d.FS.Fsync(bg, h)
				}()
				<-done
				store.dies = never
				fallthrough
			default:
				crashes++
				memory = slices.Clone(memory)
				if l = ledger.Open(memory); vfs.HasLostWrites(l) {
					losses++
					l.Invalidate()
				} else {
					start()
					if !l.Valid() || !bytes.Equal(readBytes(t, d.FS, ino, len(want)+1), want) {
						t.Fatalf("step %d: the file differs after a crash", step)
					}
				}
			}
		}
	}

	for range testenv.ByTier(12, 200, 5000) {
		clocktest.Run(t, round) // ends the round's drive and timers, which hold its memory
	}
	t.Logf("%d losses in %d crashes", losses, crashes)
	if losses > crashes/3 {
		t.Fail()
	}
}

// An append has its offset when the daemon dies. Another mount appends there while the next daemon repeats the write.
func TestRepeatedWriteSparesAnAppendOfAnotherMount(t *testing.T) {
	for _, format := range []uint32{level.Homes, level.Programs, level.Newest} {
		for _, size := range []int{5, 4096} {
			repeatBesideAnAppend(t, format, size)
		}
	}
}

func repeatBesideAnAppend(t *testing.T, format uint32, size int) {
	m := vfstest.NewMountPair(t)
	memory := make([]byte, 2<<20)
	theirs := strings.Repeat("t", size)
	_, err := m.MetaA.Propose(state.Encode(state.RaiseFormatLevel{Level: format}))
	must(t, err)
	ino, h := createFile(t, m.A, "log")
	must(t, m.A.AnswerRecall(bg, ino))

	start := func(l *ledger.Ledger, dies func() bool) *vfs.FS {
		store := &crashingStore{m.MetaB, dies}
		fs := fstest.NewFS(m.MetaB.Machine(), store, m.Blocks, coherencetest.SingleMount{Store: m.MetaB},
			vfs.Options{Session: vfstest.SessionOfB, Ledger: l})
		must(t, fs.Resume(bg))
		return fs
	}

	first := start(ledger.New(memory, ledger.MountTerms{}), func() bool { return true })
	o, err := first.Open(bg, ino, vfs.OpenMode{Write: true, Append: true})
	must(t, err)
	writeString(t, first, o.Handle, vfs.AtEnd, strings.Repeat("m", size))
	var dying sync.WaitGroup
	dying.Go(func() { _ = first.Fsync(bg, o.Handle) })
	dying.Wait()

	l := ledger.Open(slices.Clone(memory))
	start(l, sync.OnceValue(func() bool {
		writeString(t, m.A, h, vfs.AtEnd, theirs)
		must(t, m.A.Fsync(bg, h))
		return false
	}))
	if got := string(readBytes(t, m.A, ino, 2*size)); got != theirs || l.Valid() {
		t.Errorf("level %d, %d bytes: the file begins with %.5q; the mount goes on: %v", format, size, got, l.Valid())
	}
}

// Another mount overwrites the same blocks, after the next daemon has looked for other writers.
func TestRepeatedWriteSparesAnOverwriteOfAnotherMount(t *testing.T) {
	const size = 4096
	m := vfstest.NewMountPair(t)
	memory := make([]byte, 2<<20)
	theirs := strings.Repeat("t", size)
	_, err := m.MetaA.Propose(state.Encode(state.RaiseFormatLevel{Level: level.Programs}))
	must(t, err)
	ino, h := createFile(t, m.A, "f")
	writeString(t, m.A, h, 0, strings.Repeat("o", size))
	must(t, m.A.AnswerRecall(bg, ino))

	start := func(l *ledger.Ledger, atCommit func()) *vfs.FS {
		store := &crashingStore{m.MetaB, func() bool { atCommit(); return false }}
		fs := fstest.NewFS(m.MetaB.Machine(), store, m.Blocks, coherencetest.SingleMount{Store: m.MetaB},
			vfs.Options{Session: vfstest.SessionOfB, Ledger: l})
		must(t, fs.Resume(bg))
		return fs
	}

	first := start(ledger.New(memory, ledger.MountTerms{}), func() {})
	o, err := first.Open(bg, ino, vfs.OpenMode{Write: true})
	must(t, err)
	writeString(t, first, o.Handle, 0, strings.Repeat("m", size))

	l := ledger.Open(slices.Clone(memory))
	start(l, sync.OnceFunc(func() {
		writeString(t, m.A, h, 0, theirs)
		must(t, m.A.Fsync(bg, h))
	}))
	if got := string(readBytes(t, m.A, ino, size)); got != theirs || l.Valid() {
		t.Errorf("the file begins with %.5q; the mount goes on: %v", got, l.Valid())
	}
}
