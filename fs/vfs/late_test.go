package vfs_test

import (
	"strings"
	"testing"

	"dfs/cluster/level"
	"dfs/cluster/state"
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
	r := lateWriteFixture{MountPair: vfstest.NewMountPair(t), t: t}
	_, err := r.MetaA.Propose(state.Encode(state.RaiseFormatLevel{Level: level.Newest}))
	must(t, err)
	r.B = fstest.NewFS(r.MetaA.Machine(), r.StoreOfB(), r.Blocks, coherencetest.SingleMount{Store: r.MetaB},
		vfs.Options{
			Session:  vfstest.SessionOfB,
			Describe: fstest.Describe,
			HasLease: func() bool { return !r.Leaseless.Load() },
		})
	r.ino, r.handleA = createFile(t, r.A, "f")
	r.saveOnA(0, "....")
	o, err := r.B.Open(bg, r.ino, readWrite)
	must(t, err)
	r.handleB = o.Handle
	return r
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
	changeUnnoticed := func(r lateWriteFixture, change func()) {
		r.failFlushOnB()
		r.MuteChanges.Store(true)
		change()
		r.B.Reset()
		r.MuteChanges.Store(false)
	}

	for name, scenario := range map[string]func(*testing.T, lateWriteFixture){
		"without trouble the last flush wins": func(t *testing.T, r lateWriteFixture) {
			writeString(t, r.B, r.handleB, 0, "bb")
			r.saveOnA(1, "aa")
			r.closeAndExpect("bba.", "")
		},
		"all changes go together": func(t *testing.T, r lateWriteFixture) {
			writeString(t, r.B, r.handleB, 0, "bb")
			r.failFlushOnB()
			r.saveOnA(0, "a")
			writeString(t, r.B, r.handleB, 5, "c")
			r.closeAndExpect("a...", "bb\x00\x00\x00c")
		},
		"a write that waits for the copy fails": func(t *testing.T, r lateWriteFixture) {
			writeString(t, r.B, r.handleB, 0, "bb")
			r.failFlushOnB()
			r.saveOnA(0, "a")
			_, err := r.B.Write(bg, r.handleB, vfs.AtEnd, []byte("c"), false)
			requireKind(t, err, fault.Ended)
			r.closeAndExpect("a...", "bb")
		},
		"so does a truncation": func(t *testing.T, r lateWriteFixture) {
			writeString(t, r.B, r.handleB, 0, "bb")
			r.failFlushOnB()
			r.saveOnA(0, "a")
			_, err := r.B.Fsetattr(bg, r.handleB, meta.SetAttr{Mask: meta.SetSize, Time: 1})
			requireKind(t, err, fault.Ended)
			r.closeAndExpect("a...", "bb")
		},
		"a snapshot hides the range": func(t *testing.T, r lateWriteFixture) {
			writeString(t, r.B, r.handleB, 2, "b")
			changeUnnoticed(r, func() { r.saveOnA(0, "a") })
			r.closeAndExpect("a...", "\x00\x00b")
		},
		"a snapshot hides nothing": func(t *testing.T, r lateWriteFixture) {
			writeString(t, r.B, r.handleB, 2, "b")
			changeUnnoticed(r, func() { createFile(t, r.A, "other") })
			r.closeAndExpect("..b.", "")
		},
		"a snapshot hides an append": func(t *testing.T, r lateWriteFixture) {
			writeString(t, r.B, r.handleB, vfs.AtEnd, "b")
			changeUnnoticed(r, func() { r.saveOnA(vfs.AtEnd, "a") })
			r.closeAndExpect("....ab", "")
		},
		"a snapshot hides a truncation": func(t *testing.T, r lateWriteFixture) {
			writeString(t, r.B, r.handleB, vfs.AtEnd, "b")
			changeUnnoticed(r, func() {
				_, err := r.A.Setattr(bg, r.ino, meta.SetAttr{Mask: meta.SetSize, Size: 1, Time: 1})
				must(t, err)
			})
			r.closeAndExpect(".", "b")
		},
		"an append misses the truncation of an empty file": func(t *testing.T, r lateWriteFixture) {
			empty := meta.SetAttr{Mask: meta.SetSize, Time: 1}
			must(t, errorOf(r.A.Setattr(bg, r.ino, empty)))
			writeString(t, r.B, r.handleB, vfs.AtEnd, "b")
			r.failFlushOnB()
			must(t, errorOf(r.A.Setattr(bg, r.ino, empty)))
			r.saveOnA(0, "a")
			r.closeAndExpect("a", "b")
		},
		"an append without a lease is late at once": func(t *testing.T, r lateWriteFixture) {
			r.Leaseless.Store(true)
			r.B.LoseDelegations()
			writeString(t, r.B, r.handleB, vfs.AtEnd, "b")
			must(t, errorOf(r.A.Setattr(bg, r.ino, meta.SetAttr{Mask: meta.SetSize, Size: 1, Time: 1})))
			r.Leaseless.Store(false)
			r.closeAndExpect(".", "b")
		},
		"an append under the next lease is not late": func(t *testing.T, r lateWriteFixture) {
			r.B.LoseDelegations()
			writeString(t, r.B, r.handleB, vfs.AtEnd, "b")
			must(t, errorOf(r.A.Setattr(bg, r.ino, meta.SetAttr{Mask: meta.SetSize, Size: 1, Time: 1})))
			r.closeAndExpect(".b", "")
		},
		"a busy writer elsewhere starves nobody": func(t *testing.T, r lateWriteFixture) {
			writeString(t, r.B, r.handleB, 0, "b")
			r.failFlushOnB()
			r.BeforeOp = func(meta.Op) { r.saveOnA(4096, "a") }
			r.closeAndExpect("b...\x00\x00\x00\x00", "")
		},
		"a commit is overtaken on its way": func(t *testing.T, r lateWriteFixture) {
			r.saveOnA(0, strings.Repeat(".", 512))
			writeString(t, r.B, r.handleB, 0, strings.Repeat("b", 512))
			r.BeforeOp = func(meta.Op) {
				r.BeforeOp = nil
				r.B.LoseDelegations()
				r.saveOnA(0, "a")
			}
			r.closeAndExpect("a.......", "bbbbbbbb")
		},
		"nobody reads a mixture of the versions": func(t *testing.T, r lateWriteFixture) {
			writeString(t, r.B, r.handleB, 0, "bb")
			r.failFlushOnB()
			r.saveOnA(0, "aaa")
			requireKind(t, errorOf(r.B.Read(bg, r.handleB, 0, make([]byte, 4))), fault.Ended)
			if got := readContent(t, r.B, r.ino); got != "aaa." {
				t.Errorf("the late mount shows %q", got)
			}
			r.closeAndExpect("aaa.", "bb")
		},
		"a later open writes to the newer version": func(t *testing.T, r lateWriteFixture) {
			writeString(t, r.B, r.handleB, 0, "bb")
			changeUnnoticed(r, func() { r.saveOnA(0, "a") })
			o, err := r.B.Open(bg, r.ino, readWrite)
			must(t, err)
			writeString(t, r.B, o.Handle, 3, "c")
			must(t, r.B.Flush(bg, o.Handle))
			r.closeAndExpect("a..c", "bb")
		},
		"a full quota sends the copy to lost+found": func(t *testing.T, r lateWriteFixture) {
			dir, err := r.A.Mkdir(bg, vfs.Caller{}, meta.Root, "d", 0o755, nil)
			must(t, err)
			must(t, errorOf(r.MetaA.Apply(bg, meta.SetQuota{Dir: dir.Inode.Ino, MaxBytes: meta.NoLimit, MaxFiles: 2})))
			must(t, r.A.Rename(bg, meta.Root, "f", dir.Inode.Ino, "f", 0))
			must(t, errorOf(r.MetaA.Apply(bg, meta.SetQuota{Dir: dir.Inode.Ino, MaxBytes: meta.NoLimit, MaxFiles: 1})))

			writeString(t, r.B, r.handleB, 0, "bb")
			r.failFlushOnB()
			r.saveOnA(0, "a")
			r.B.FlushAll(bg)

			st, err := fstest.Paths(r.A).Stat("lost+found-0/f")
			must(t, err)
			if readContent(t, r.A, meta.Ino(st.Ino)) != "bb" || readContent(t, r.B, r.ino) != "a..." {
				t.Error("the file or its copy has wrong bytes")
			}
		},
		"a busy writer of the same bytes starves nobody": func(t *testing.T, r lateWriteFixture) {
			writeString(t, r.B, r.handleB, 0, strings.Repeat("b", 512))
			r.BeforeOp = func(meta.Op) {
				for range 40 {
					r.saveOnA(0, strings.Repeat("a", 512))
				}
			}
			r.closeAndExpect("bbbbbbbb", "")
		},
		"an outage follows many tries": func(t *testing.T, r lateWriteFixture) {
			writeString(t, r.B, r.handleB, 0, strings.Repeat("b", 512))
			tries := 0
			r.BeforeOp = func(meta.Op) {
				tries++
				if tries == 5 {
					r.BeforeOp = nil
					r.B.LoseDelegations()
					r.ClockSkew.Add(int64(meta.RaceWindow))
				}
				r.saveOnA(0, strings.Repeat("a", 512))
			}
			r.closeAndExpect("aaaaaaaa", "bbbbbbbb")
		},
		"the rest follows a refused batch": func(t *testing.T, r lateWriteFixture) {
			writeString(t, r.B, r.handleB, 6, "b")
			r.failFlushOnB()
			refused := meta.Commit{Ino: r.ino, End: 6, Extents: []extent.Extent{extent.NewInline(1, "queued")}}
			r.B.Overtaken(bg, meta.LastKnownFileAttrs{}, []meta.Commit{refused}, true, func() {})
			r.closeAndExpect("....", "queuedb")
		},
	} {
		t.Run(name, func(t *testing.T) { scenario(t, newLateWriteFixture(t)) })
	}
}
