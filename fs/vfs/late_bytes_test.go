package vfs_test

import (
	"strings"
	"testing"

	"dfs/fs/coherence/coherencetest"
	"dfs/fs/extent"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/fs/vfs/vfstest"
	"dfs/net/fault"
)

// lateWriteFixture is two mounts that have the file "f" open. The writes of B come late.
type lateWriteFixture struct {
	*vfstest.MountPair
	t                *testing.T
	ino              meta.Ino
	handleA, handleB vfs.Handle
}

func newLateWriteFixture(t *testing.T) lateWriteFixture {
	f := lateWriteFixture{MountPair: vfstest.NewMountPair(t), t: t}
	f.B = fstest.NewFS(f.MetaA.Machine(), f.StoreOfB(), f.Blocks, coherencetest.SingleMount{Store: f.MetaB},
		vfs.Options{
			Session:  vfstest.SessionOfB,
			Describe: fstest.Describe,
			HasLease: func() bool { return !f.Leaseless.Load() },
		})
	f.ino, f.handleA = createFile(t, f.A, "f")
	f.saveOnA(0, "....")
	opened, err := f.B.Open(bg, f.ino, readWrite)
	must(t, err)
	f.handleB = opened.Handle
	return f
}

// saveOnA writes and flushes through mount A.
func (f lateWriteFixture) saveOnA(off int64, text string) {
	writeString(f.t, f.A, f.handleA, off, text)
	must(f.t, f.A.Flush(bg, f.handleA))
}

func (f lateWriteFixture) failFlushOnB() {
	f.Blocks.OnWrite = func([]byte) error { return fault.Unreachable }
	requireKind(f.t, f.B.Flush(bg, f.handleB), fault.Unreachable)
	f.Blocks.OnWrite = nil
}

// closeAndExpect closes the file on B, and checks the beginnings of the file and of its only copy.
func (f lateWriteFixture) closeAndExpect(file, copied string) {
	f.t.Helper()
	if err := f.B.Flush(bg, f.handleB); (err != nil) != (copied != "") {
		f.t.Errorf("close: %v", err)
	}
	f.B.FlushAll(bg)
	for name, want := range map[string]string{"f": file, "f.conflict-1": copied, "f.conflict-2": ""} {
		got := ""
		if st, err := fstest.Paths(f.A).Stat(name); err == nil {
			got = string(readBytes(f.t, f.A, meta.Ino(st.Ino), 8))
		}
		if got != want {
			f.t.Errorf("%s has %q, want %q", name, got, want)
		}
	}
}

func TestLateBytesGoIntoFileOrConflictCopy(t *testing.T) {
	changeUnnoticed := func(f lateWriteFixture, change func()) {
		f.failFlushOnB()
		f.MuteChanges.Store(true)
		change()
		f.B.Reset()
		f.MuteChanges.Store(false)
	}

	for name, scenario := range map[string]func(*testing.T, lateWriteFixture){
		"without trouble the last flush wins": func(t *testing.T, f lateWriteFixture) {
			writeString(t, f.B, f.handleB, 0, "bb")
			f.saveOnA(1, "aa")
			f.closeAndExpect("bba.", "")
		},
		"all changes go together": func(t *testing.T, f lateWriteFixture) {
			writeString(t, f.B, f.handleB, 0, "bb")
			f.failFlushOnB()
			f.saveOnA(0, "a")
			writeString(t, f.B, f.handleB, 5, "c")
			f.closeAndExpect("a...", "bb\x00\x00\x00c")
		},
		"a write that waits for the copy fails": func(t *testing.T, f lateWriteFixture) {
			writeString(t, f.B, f.handleB, 0, "bb")
			f.failFlushOnB()
			f.saveOnA(0, "a")
			_, err := f.B.Write(bg, f.handleB, vfs.AtEnd, []byte("c"), false)
			requireKind(t, err, fault.Ended)
			f.closeAndExpect("a...", "bb")
		},
		"so does a truncation": func(t *testing.T, f lateWriteFixture) {
			writeString(t, f.B, f.handleB, 0, "bb")
			f.failFlushOnB()
			f.saveOnA(0, "a")
			_, err := f.B.Fsetattr(bg, f.handleB, meta.SetAttr{Mask: meta.SetSize, Time: 1})
			requireKind(t, err, fault.Ended)
			f.closeAndExpect("a...", "bb")
		},
		"a snapshot hides the range": func(t *testing.T, f lateWriteFixture) {
			writeString(t, f.B, f.handleB, 2, "b")
			changeUnnoticed(f, func() { f.saveOnA(0, "a") })
			f.closeAndExpect("a...", "\x00\x00b")
		},
		"a snapshot hides nothing": func(t *testing.T, f lateWriteFixture) {
			writeString(t, f.B, f.handleB, 2, "b")
			changeUnnoticed(f, func() { createFile(t, f.A, "other") })
			f.closeAndExpect("..b.", "")
		},
		"a snapshot hides an append": func(t *testing.T, f lateWriteFixture) {
			writeString(t, f.B, f.handleB, vfs.AtEnd, "b")
			changeUnnoticed(f, func() { f.saveOnA(vfs.AtEnd, "a") })
			f.closeAndExpect("....ab", "")
		},
		"a snapshot hides a truncation": func(t *testing.T, f lateWriteFixture) {
			writeString(t, f.B, f.handleB, vfs.AtEnd, "b")
			changeUnnoticed(f, func() {
				_, err := f.A.Setattr(bg, f.ino, meta.SetAttr{Mask: meta.SetSize, Size: 1, Time: 1})
				must(t, err)
			})
			f.closeAndExpect(".", "b")
		},
		"an append misses the truncation of an empty file": func(t *testing.T, f lateWriteFixture) {
			empty := meta.SetAttr{Mask: meta.SetSize, Time: 1}
			must(t, errorOf(f.A.Setattr(bg, f.ino, empty)))
			writeString(t, f.B, f.handleB, vfs.AtEnd, "b")
			f.failFlushOnB()
			must(t, errorOf(f.A.Setattr(bg, f.ino, empty)))
			f.saveOnA(0, "a")
			f.closeAndExpect("a", "b")
		},
		"an append without a lease is late at once": func(t *testing.T, f lateWriteFixture) {
			f.Leaseless.Store(true)
			f.B.LoseDelegations()
			writeString(t, f.B, f.handleB, vfs.AtEnd, "b")
			must(t, errorOf(f.A.Setattr(bg, f.ino, meta.SetAttr{Mask: meta.SetSize, Size: 1, Time: 1})))
			f.Leaseless.Store(false)
			f.closeAndExpect(".", "b")
		},
		"an append under the next lease is not late": func(t *testing.T, f lateWriteFixture) {
			f.B.LoseDelegations()
			writeString(t, f.B, f.handleB, vfs.AtEnd, "b")
			must(t, errorOf(f.A.Setattr(bg, f.ino, meta.SetAttr{Mask: meta.SetSize, Size: 1, Time: 1})))
			f.closeAndExpect(".b", "")
		},
		"a busy writer elsewhere starves nobody": func(t *testing.T, f lateWriteFixture) {
			writeString(t, f.B, f.handleB, 0, "b")
			f.failFlushOnB()
			f.BeforeOp = func(meta.Op) { f.saveOnA(4096, "a") }
			f.closeAndExpect("b...\x00\x00\x00\x00", "")
		},
		"a commit is overtaken on its way": func(t *testing.T, f lateWriteFixture) {
			f.saveOnA(0, strings.Repeat(".", 512))
			writeString(t, f.B, f.handleB, 0, strings.Repeat("b", 512))
			f.BeforeOp = func(meta.Op) {
				f.BeforeOp = nil
				f.B.LoseDelegations()
				f.saveOnA(0, "a")
			}
			f.closeAndExpect("a.......", "bbbbbbbb")
		},
		"nobody reads a mixture of the versions": func(t *testing.T, f lateWriteFixture) {
			writeString(t, f.B, f.handleB, 0, "bb")
			f.failFlushOnB()
			f.saveOnA(0, "aaa")
			requireKind(t, errorOf(f.B.Read(bg, f.handleB, 0, make([]byte, 4))), fault.Ended)
			if got := readContent(t, f.B, f.ino); got != "aaa." {
				t.Errorf("the late mount shows %q", got)
			}
			f.closeAndExpect("aaa.", "bb")
		},
		"a later open writes to the newer version": func(t *testing.T, f lateWriteFixture) {
			writeString(t, f.B, f.handleB, 0, "bb")
			changeUnnoticed(f, func() { f.saveOnA(0, "a") })
			opened, err := f.B.Open(bg, f.ino, readWrite)
			must(t, err)
			writeString(t, f.B, opened.Handle, 3, "c")
			must(t, f.B.Flush(bg, opened.Handle))
			f.closeAndExpect("a..c", "bb")
		},
		"a full quota sends the copy to lost+found": func(t *testing.T, f lateWriteFixture) {
			dir, err := f.A.Mkdir(bg, vfs.Caller{}, meta.Root, "d", 0o755, nil)
			must(t, err)
			must(t, errorOf(f.MetaA.Apply(bg, meta.SetQuota{Dir: dir.Inode.Ino, MaxBytes: meta.NoLimit, MaxFiles: 2})))
			must(t, f.A.Rename(bg, meta.Root, "f", dir.Inode.Ino, "f", 0))
			must(t, errorOf(f.MetaA.Apply(bg, meta.SetQuota{Dir: dir.Inode.Ino, MaxBytes: meta.NoLimit, MaxFiles: 1})))

			writeString(t, f.B, f.handleB, 0, "bb")
			f.failFlushOnB()
			f.saveOnA(0, "a")
			f.B.FlushAll(bg)

			st, err := fstest.Paths(f.A).Stat("lost+found-0/f")
			must(t, err)
			if readContent(t, f.A, meta.Ino(st.Ino)) != "bb" || readContent(t, f.B, f.ino) != "a..." {
				t.Error("the file or its copy has wrong bytes")
			}
		},
		"a busy writer of the same bytes starves nobody": func(t *testing.T, f lateWriteFixture) {
			writeString(t, f.B, f.handleB, 0, strings.Repeat("b", 512))
			f.BeforeOp = func(meta.Op) {
				for range 40 {
					f.saveOnA(0, strings.Repeat("a", 512))
				}
			}
			f.closeAndExpect("bbbbbbbb", "")
		},
		"an outage follows many tries": func(t *testing.T, f lateWriteFixture) {
			writeString(t, f.B, f.handleB, 0, strings.Repeat("b", 512))
			tries := 0
			f.BeforeOp = func(meta.Op) {
				tries++
				if tries == 5 {
					f.BeforeOp = nil
					f.B.LoseDelegations()
					f.ClockSkew.Add(int64(meta.RaceWindow))
				}
				f.saveOnA(0, strings.Repeat("a", 512))
			}
			f.closeAndExpect("aaaaaaaa", "bbbbbbbb")
		},
		"the rest follows a refused batch": func(t *testing.T, f lateWriteFixture) {
			writeString(t, f.B, f.handleB, 6, "b")
			f.failFlushOnB()
			refused := meta.Commit{Ino: f.ino, End: 6, Extents: []extent.Extent{extent.NewInline(1, "queued")}}
			f.B.Overtaken(bg, meta.LastKnownFileAttrs{}, []meta.Commit{refused}, true, func() {})
			f.closeAndExpect("....", "queuedb")
		},
	} {
		t.Run(name, func(t *testing.T) { scenario(t, newLateWriteFixture(t)) })
	}
}
