package vfs_test

import (
	"bytes"
	"context"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/ledger"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/fs/vfs/vfstest"
	"dfs/net/clock/clocktest"
	"dfs/net/testenv"
)

// crashingStore is a store whose caller can die just before or after a commit.
type crashingStore struct {
	meta.Store
	shouldDie func() bool
}

func (s *crashingStore) Apply(ctx context.Context, op meta.Op) (meta.Result, error) {
	_, commit := op.(meta.Commit)
	if commit && s.shouldDie() {
		runtime.Goexit()
	}
	r, err := s.Store.Apply(ctx, op)
	if commit && s.shouldDie() {
		runtime.Goexit()
	}
	return r, err
}

// After each crash the file has every write once, or the loss is noticed.
func TestSpooledWritesAreReplayedOnceAfterACrash(t *testing.T) {
	rng := testenv.PCG(t, 1, 1)
	crashes := 0
	losses := 0

	runRound := func(t *testing.T) {
		d := fstest.NewDrive(t, vfs.Options{})
		memory := make([]byte, 2<<20)
		never := func() bool { return false }
		store := &crashingStore{d.Meta, never}
		mountLedger := ledger.New(memory, ledger.MountTerms{})
		startDaemon := func() {
			d.FS = d.NewPlainFSOn(store, d.Blocks, coherencetest.SingleMount{Store: d.Meta},
				vfs.Options{Ledger: mountLedger})
			must(t, d.FS.Resume(bg))
		}

		startDaemon()
		ino, h := createFile(t, d.FS, "f")
		var want []byte
		resize := func(size int) { want = append(want, make([]byte, size)...)[:size] }

		for step := 0; step < 40 && mountLedger.Valid(); step++ {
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
				store.shouldDie = func() bool { return rng.IntN(2) == 0 }
				done := make(chan struct{})
				go func() {
					defer close(done)
					_ = d.FS.Fsync(bg, h)
				}()
				<-done
				store.shouldDie = never
				fallthrough
			default:
				crashes++
				memory = slices.Clone(memory)
				if mountLedger = ledger.Open(memory); vfs.HasLostWrites(mountLedger) {
					losses++
					mountLedger.Invalidate()
				} else {
					startDaemon()
					if !mountLedger.Valid() || !bytes.Equal(readBytes(t, d.FS, ino, len(want)+1), want) {
						t.Fatalf("step %d: the file differs after a crash", step)
					}
				}
			}
		}
	}

	for range testenv.ByTier(12, 200, 5000) {
		clocktest.Run(t, runRound) // ends the round's drive and timers, which hold its memory
	}
	t.Logf("%d losses in %d crashes", losses, crashes)
	if losses > crashes/3 {
		t.Fail()
	}
}

// An append has its offset when the daemon dies. Another mount appends there while the next daemon repeats the write.
func TestRepeatedWriteSparesAnAppendOfAnotherMount(t *testing.T) {
	for _, size := range []int{5, 4096} {
		repeatBesideAnAppend(t, size)
	}
}

func repeatBesideAnAppend(t *testing.T, size int) {
	mounts := vfstest.NewMountPair(t)
	memory := make([]byte, 2<<20)
	otherText := strings.Repeat("t", size)
	ino, h := createFile(t, mounts.A, "log")
	must(t, mounts.A.AnswerRecall(bg, ino))

	startDaemon := func(l *ledger.Ledger, shouldDie func() bool) *vfs.FS {
		store := &crashingStore{mounts.MetaB, shouldDie}
		fs := fstest.NewFS(mounts.MetaB.Machine(), store, mounts.Blocks, coherencetest.SingleMount{Store: mounts.MetaB},
			vfs.Options{Session: vfstest.SessionOfB, Ledger: l})
		must(t, fs.Resume(bg))
		return fs
	}

	first := startDaemon(ledger.New(memory, ledger.MountTerms{}), func() bool { return true })
	opened, err := first.Open(bg, ino, vfs.OpenMode{Write: true, Append: true})
	must(t, err)
	writeString(t, first, opened.Handle, vfs.AtEnd, strings.Repeat("m", size))
	var dying sync.WaitGroup
	dying.Go(func() { _ = first.Fsync(bg, opened.Handle) })
	dying.Wait()

	l := ledger.Open(slices.Clone(memory))
	startDaemon(l, sync.OnceValue(func() bool {
		writeString(t, mounts.A, h, vfs.AtEnd, otherText)
		must(t, mounts.A.Fsync(bg, h))
		return false
	}))
	if got := string(readBytes(t, mounts.A, ino, 2*size)); got != otherText || l.Valid() {
		t.Errorf("%d bytes: the file begins with %.5q; the mount goes on: %v", size, got, l.Valid())
	}
}

// Another mount overwrites the same blocks, after the next daemon has looked for other writers.
func TestRepeatedWriteSparesAnOverwriteOfAnotherMount(t *testing.T) {
	const size = 4096
	mounts := vfstest.NewMountPair(t)
	memory := make([]byte, 2<<20)
	otherText := strings.Repeat("t", size)
	ino, h := createFile(t, mounts.A, "f")
	writeString(t, mounts.A, h, 0, strings.Repeat("o", size))
	must(t, mounts.A.AnswerRecall(bg, ino))

	startDaemon := func(l *ledger.Ledger, atCommit func()) *vfs.FS {
		store := &crashingStore{mounts.MetaB, func() bool { atCommit(); return false }}
		fs := fstest.NewFS(mounts.MetaB.Machine(), store, mounts.Blocks, coherencetest.SingleMount{Store: mounts.MetaB},
			vfs.Options{Session: vfstest.SessionOfB, Ledger: l})
		must(t, fs.Resume(bg))
		return fs
	}

	first := startDaemon(ledger.New(memory, ledger.MountTerms{}), func() {})
	opened, err := first.Open(bg, ino, vfs.OpenMode{Write: true})
	must(t, err)
	writeString(t, first, opened.Handle, 0, strings.Repeat("m", size))

	l := ledger.Open(slices.Clone(memory))
	startDaemon(l, sync.OnceFunc(func() {
		writeString(t, mounts.A, h, 0, otherText)
		must(t, mounts.A.Fsync(bg, h))
	}))
	if got := string(readBytes(t, mounts.A, ino, size)); got != otherText || l.Valid() {
		t.Errorf("the file begins with %.5q; the mount goes on: %v", got, l.Valid())
	}
}
