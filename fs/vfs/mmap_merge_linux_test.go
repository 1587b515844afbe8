package vfs_test

import (
	"slices"
	"strings"
	"testing"

	"dfs/blockstore"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/ledger"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/fs/vfs/vfstest"
	"dfs/fs/writeback"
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
	f.B = fstest.NewFS(f.MetaB.Machine(), f.MetaB, f.Blocks, coherencetest.SingleMount{Store: f.MetaB},
		vfs.Options{Session: vfstest.SessionOfB, Describe: fstest.Describe, Ledger: l})
	must(f.t, f.B.Resume(bg))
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
