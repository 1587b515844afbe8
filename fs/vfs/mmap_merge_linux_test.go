package vfs_test

import (
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"dfs/blockstore"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/ledger"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/fs/vfs/vfstest"
	"dfs/fs/writeback"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// mappedPageFixture is a file of one page of dots, which the kernel of B has cached.
type mappedPageFixture struct {
	lateWriteFixture
	page []byte
}

func newMappedPageFixture(t *testing.T) mappedPageFixture {
	f := mappedPageFixture{newLateWriteFixture(t), make([]byte, writeback.PageBytes)}
	f.saveOnA(0, strings.Repeat(".", len(f.page)))
	f.fill()
	return f
}

func (f mappedPageFixture) fill() {
	_, err := f.B.ReadLending(bg, f.handleB, 0, f.page, nil, true)
	must(f.t, err)
}

// storeAndSend changes a byte of the cached page, and sends the whole page.
func (f mappedPageFixture) storeAndSend(off int, value byte) {
	f.page[off] = value
	_, err := f.B.WriteMapped(bg, f.handleB, 0, f.page, false)
	must(f.t, err)
}

// loseOldBytes makes all blocks unreadable.
func (f mappedPageFixture) loseOldBytes() (restore func()) {
	f.Blocks.OnRead = func(blockstore.Span) error { return fault.NotExist }
	return func() { f.Blocks.OnRead = nil }
}

func TestMappedPageKeepsTheBytesOfOtherMounts(t *testing.T) {
	for name, scenario := range map[string]func(*testing.T, mappedPageFixture){
		"the page comes after the other write": func(_ *testing.T, f mappedPageFixture) {
			f.saveOnA(0, "a")
			f.storeAndSend(1, 'b')
			f.closeAndExpect("ab......", "")
		},
		"the page is buffered already": func(_ *testing.T, f mappedPageFixture) {
			f.storeAndSend(1, 'b')
			f.saveOnA(0, "a")
			f.closeAndExpect("ab......", "")
		},
		"a byte returns to its old value": func(t *testing.T, f mappedPageFixture) {
			f.storeAndSend(1, 'b')
			must(t, f.B.Flush(bg, f.handleB))
			f.saveOnA(0, "a")
			f.storeAndSend(1, '.')
			f.closeAndExpect("a.......", "")
		},
		"a refilled page may undo the other write": func(_ *testing.T, f mappedPageFixture) {
			f.saveOnA(0, "aa")
			f.fill()
			f.storeAndSend(1, '.')
			f.closeAndExpect("a.......", "")
		},
		"so may a write call": func(t *testing.T, f mappedPageFixture) {
			f.storeAndSend(2, 'b')
			f.saveOnA(0, "aa")
			writeString(t, f.B, f.handleB, 1, ".")
			f.closeAndExpect("a.b.....", "")
		},
		"a read shows both": func(t *testing.T, f mappedPageFixture) {
			f.storeAndSend(1, 'b')
			f.saveOnA(0, "a")
			f.fill()
			if got := string(f.page[:3]); got != "ab." {
				t.Errorf("got %q, want \"ab.\"", got)
			}
		},
		"the drop of the pages secures the old bytes": func(t *testing.T, f mappedPageFixture) {
			f.saveOnA(0, "a")
			dropped := f.B.DroppingPages(f.ino)
			f.storeAndSend(1, 'b')
			dropped()
			f.Blocks.OnRead = func(s blockstore.Span) error {
				if s.Count > 1 { // only the merge reads the whole page
					return fault.NotExist
				}
				return nil
			}
			must(t, f.B.Flush(bg, f.handleB))
			f.Blocks.OnRead = nil
			f.closeAndExpect("ab......", "")
		},
		"the old bytes are gone": func(t *testing.T, f mappedPageFixture) {
			f.saveOnA(0, "a")
			f.storeAndSend(1, 'b')
			restore := f.loseOldBytes()
			f.B.DroppingPages(f.ino)()
			restore()
			f.closeAndExpect("a.......", ".b......")
		},
		"the lease is lost": func(_ *testing.T, f mappedPageFixture) {
			f.storeAndSend(1, 'b')
			f.B.LoseDelegations()
			f.saveOnA(0, "a")
			f.closeAndExpect("ab......", "")
		},
		"the page comes without a lease": func(_ *testing.T, f mappedPageFixture) {
			f.Leaseless.Store(true)
			f.B.LoseDelegations()
			f.saveOnA(0, "a")
			f.storeAndSend(1, 'b')
			f.closeAndExpect("ab......", "")
		},
		"a flush has failed": func(_ *testing.T, f mappedPageFixture) {
			f.storeAndSend(1, 'b')
			f.failFlushOnB()
			f.saveOnA(0, "a")
			f.closeAndExpect("ab......", "")
		},
		"a late write call follows the page": func(t *testing.T, f mappedPageFixture) {
			f.storeAndSend(1, 'b')
			writeString(t, f.B, f.handleB, 0, "w")
			f.B.LoseDelegations()
			f.saveOnA(0, "a")
			f.closeAndExpect("a.......", "wb......")
		},
		"a late write call precedes the page": func(t *testing.T, f mappedPageFixture) {
			writeString(t, f.B, f.handleB, 0, "w")
			f.page[0] = 'w'
			f.storeAndSend(1, 'b')
			f.B.LoseDelegations()
			f.saveOnA(0, "a")
			f.closeAndExpect("a.......", "wb......")
		},
		"both store the same value": func(t *testing.T, f mappedPageFixture) {
			f.storeAndSend(1, 'x')
			f.saveOnA(0, "ax")
			must(t, f.B.Fsync(bg, f.handleB))
			f.closeAndExpect("ax......", "")
		},
		"a snapshot hides the other write": func(_ *testing.T, f mappedPageFixture) {
			f.MuteChanges.Store(true)
			f.saveOnA(0, "a")
			f.B.Reset()
			f.MuteChanges.Store(false)
			f.storeAndSend(1, 'b')
			f.closeAndExpect("a.......", ".b......")
		},
		"a snapshot hides nothing": func(_ *testing.T, f mappedPageFixture) {
			f.B.Reset()
			f.storeAndSend(1, 'b')
			f.closeAndExpect(".b......", "")
		},
	} {
		t.Run(name, func(t *testing.T) { scenario(t, newMappedPageFixture(t)) })
	}
}

func TestCollidingStoreKeepsItsWordAndFailsOneFsync(t *testing.T) {
	const otherText = "aaaaaaaaaa"
	for name, collide := range map[string]func(*testing.T, mappedPageFixture){
		"the page comes after the other write": func(_ *testing.T, f mappedPageFixture) {
			f.saveOnA(0, otherText)
			f.storeAndSend(1, 'b')
		},
		"the page is merged already": func(_ *testing.T, f mappedPageFixture) {
			f.storeAndSend(1, 'b')
			f.saveOnA(9, "a")
			f.B.DroppingPages(f.ino)()
			f.saveOnA(0, otherText)
		},
		"the page is late": func(_ *testing.T, f mappedPageFixture) {
			f.storeAndSend(1, 'b')
			f.B.LoseDelegations()
			f.saveOnA(0, otherText)
		},
		"the handle has O_SYNC": func(t *testing.T, f mappedPageFixture) {
			opened, err := f.B.Open(bg, f.ino, vfs.OpenMode{Read: true, Write: true, Sync: true})
			must(t, err)
			f.handleB = opened.Handle
			f.saveOnA(0, otherText)
			f.storeAndSend(1, 'b')
		},
		"the merge begins while the other write is prepared": func(t *testing.T, f mappedPageFixture) {
			f.storeAndSend(1, 'b')
			written := meta.WrittenRanges{Ino: f.ino, Ranges: []meta.ByteRange{{End: int64(len(otherText))}}}
			index := f.MetaA.Machine().Applied() + 1
			f.B.Preparing(meta.Change{Index: index, Writes: []meta.WrittenRanges{written}})
			synctest.Wait()
			f.saveOnA(0, otherText)
		},
	} {
		t.Run(name, func(t *testing.T) {
			clocktest.Run(t, func(t *testing.T) {
				f := newMappedPageFixture(t)

				collide(t, f)

				const want = ".b......aa.."
				f.fill()
				if !strings.HasPrefix(string(f.page), want) {
					t.Errorf("the mount reads %.12q, want %q", f.page, want)
				}
				requireKind(t, f.B.Fsync(bg, f.handleB), fault.Ended)
				must(t, f.B.Fsync(bg, f.handleB))
				f.closeAndExpect(want[:8], "")
			})
		})
	}
}

func TestMappedPageIsNotReadUnlessAnotherMountWritesToIt(t *testing.T) {
	f := newMappedPageFixture(t)
	f.saveOnA(writeback.PageBytes, "another page")
	written := meta.WrittenRanges{Ino: f.ino, Ranges: []meta.ByteRange{{End: 1}}}
	f.B.Preparing(meta.Change{Index: f.MetaA.Machine().Applied() + 1, Writes: []meta.WrittenRanges{written}})
	f.B.Unprepared()
	_, readsBefore := f.Blocks.Counts()

	f.storeAndSend(1, 'b')
	must(t, f.B.Flush(bg, f.handleB))

	if _, reads := f.Blocks.Counts(); reads != readsBefore {
		t.Errorf("got %d reads, want none", reads-readsBefore)
	}
}

// crashingPageFixture is a mappedPageFixture in which the daemon of B can be replaced.
type crashingPageFixture struct {
	mappedPageFixture
	memory []byte // of the ledger
}

func newCrashingPageFixture(t *testing.T) *crashingPageFixture {
	f := &crashingPageFixture{newMappedPageFixture(t), make([]byte, 2<<20)}
	f.startDaemon(ledger.New(f.memory, ledger.MountTerms{}))
	opened, err := f.B.Open(bg, f.ino, readWrite)
	must(t, err)
	f.handleB = opened.Handle
	f.fill()
	return f
}

func (f *crashingPageFixture) startDaemon(l *ledger.Ledger) {
	f.restoreDaemon(l)
	must(f.t, f.B.Resume(bg))
}

func (f *crashingPageFixture) restoreDaemon(l *ledger.Ledger) {
	f.B = fstest.NewFS(f.MetaB.Machine(), f.StoreOfB(), f.Blocks, coherencetest.SingleMount{Store: f.MetaB},
		vfs.Options{Session: vfstest.SessionOfB, Describe: fstest.Describe, Ledger: l})
}

func (f *crashingPageFixture) crash() {
	f.memory = slices.Clone(f.memory)
	f.startDaemon(ledger.Open(f.memory))
}

func (f *crashingPageFixture) acknowledgeAll() { f.B.Acknowledged(f.MetaB.Machine().Applied()) }

func TestDirtyPageUndoesNoWriteThatTheLastDaemonHasApplied(t *testing.T) {
	for name, scenario := range map[string]func(*crashingPageFixture){
		"the write is not acknowledged": func(f *crashingPageFixture) {
			f.crash()
			f.storeAndSend(1, 'b')
			f.closeAndExpect("a.......", ".b......")
		},
		"the write is acknowledged without a notify, in a reload": func(f *crashingPageFixture) {
			f.B.NotifiesEnded()
			f.acknowledgeAll()
			f.crash()
			f.storeAndSend(1, 'b')
			f.closeAndExpect("a.......", ".b......")
		},
		"the next daemon dies before it has dropped the pages": func(f *crashingPageFixture) {
			f.crash()
			f.acknowledgeAll()
			f.crash()
			f.storeAndSend(1, 'b')
			f.closeAndExpect("a.......", ".b......")
		},
		"the next daemon fills the page again": func(f *crashingPageFixture) {
			f.crash()
			f.fill()
			f.storeAndSend(1, 'b')
			f.closeAndExpect("ab......", "")
		},
		"the write is acknowledged": func(f *crashingPageFixture) {
			f.acknowledgeAll()
			f.fill()
			f.crash()
			f.storeAndSend(1, 'b')
			f.closeAndExpect("ab......", "")
		},
		"the next daemon has dropped the pages": func(f *crashingPageFixture) {
			f.crash()
			f.acknowledgeAll()
			f.B.OpenPagesDropped()
			f.fill()
			f.crash()
			f.storeAndSend(1, 'b')
			f.closeAndExpect("ab......", "")
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newCrashingPageFixture(t)
			f.saveOnA(0, "a")
			scenario(f)
		})
	}
}

func TestOutdatedPageIsNotSpooledBeforeItsMerge(t *testing.T) {
	f := newCrashingPageFixture(t)
	f.saveOnA(0, "a")
	crashed := make(chan struct{})
	f.Blocks.OnRead = func(blockstore.Span) error { <-crashed; return nil } // holds up the merge

	f.storeAndSend(1, 'b')
	afterCrash := ledger.Open(slices.Clone(f.memory))
	close(crashed)

	if !vfs.HasLostWrites(afterCrash) {
		t.Error("the next daemon would repeat the whole page, and undo the other mount's write")
	}
	f.closeAndExpect("ab......", "")
	if vfs.HasLostWrites(ledger.Open(slices.Clone(f.memory))) {
		t.Error("the committed page still counts as lost")
	}
}

// The mount survives a crash unless another mount has written to the bytes that the next daemon repeats.
func TestRepeatedWriteConflictsOnlyWithWritesToItsBytes(t *testing.T) {
	for _, c := range []struct {
		name                    string
		beforeCrash, afterCrash string // written at offset 0; the spooled write is at offset 1
		want                    string
	}{
		{"other bytes before the crash", "a", "", "ab......"},
		{"other bytes after the crash", "", "a", "ab......"},
		{"other bytes at both times", "a", "c", "cb......"},
		{"the same bytes before the crash", "aa", "c", "ca......"},
		{"the same bytes after the crash", "a", "cc", "cc......"},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newCrashingPageFixture(t)
			f.saveOnA(7, ".")
			writeString(t, f.B, f.handleB, 1, "b")
			f.saveOnA(0, c.beforeCrash)

			l := ledger.Open(slices.Clone(f.memory))
			f.restoreDaemon(l)
			f.saveOnA(0, c.afterCrash)
			must(t, f.B.Resume(bg))

			if got := string(readBytes(t, f.A, f.ino, 8)); got != c.want {
				t.Errorf("the file has %q, want %q", got, c.want)
			}
			if want := strings.Contains(c.want, "b"); l.Valid() != want {
				t.Errorf("the mount goes on: %v, want %v", l.Valid(), want)
			}
		})
	}
}

// An append is proposed at the old end of the file, and the daemon sees another mount's append there before it dies.
func TestRepeatedAppendSparesAnAppendThatTheLastDaemonHasSeen(t *testing.T) {
	f := newCrashingPageFixture(t)
	f.saveOnA(7, ".")
	writeString(t, f.B, f.handleB, vfs.AtEnd, "b")
	var memory []byte
	f.BeforeOp = func(meta.Op) {
		f.BeforeOp = nil
		f.saveOnA(vfs.AtEnd, "a")
		memory = slices.Clone(f.memory)
		runtime.Goexit()
	}
	var dying sync.WaitGroup
	dying.Go(func() { _ = f.B.Fsync(bg, f.handleB) })
	dying.Wait()

	f.startDaemon(ledger.Open(memory))

	if got := string(readBytes(t, f.A, f.ino, len(f.page)+1)[len(f.page):]); got != "a" {
		t.Errorf("the file has %q at its old end, want the other mount's byte", got)
	}
}
