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

// rivals are mates that have the file "f" open. b is the one that comes late.
type rivals struct {
	*vfstest.MountPair
	t      *testing.T
	ino    meta.Ino
	ha, hb vfs.Handle
}

func newRivals(t *testing.T) rivals {
	r := rivals{MountPair: vfstest.NewMountPair(t), t: t}
	_, err := r.MetaA.Propose(state.Encode(state.RaiseFormatLevel{Level: level.Newest}))
	must(t, err)
	r.B = fstest.NewFS(r.MetaA.Machine(), r.StoreOfB(), r.Blocks, coherencetest.SingleMount{Store: r.MetaB},
		vfs.Options{Session: vfstest.SessionOfB, Describe: fstest.Describe,
			HasLease: func() bool { return !r.Leaseless.Load() }})
	r.ino, r.ha = create(t, r.A, "f")
	r.save(0, "....")
	o, err := r.B.Open(bg, r.ino, update)
	must(t, err)
	r.hb = o.Handle
	return r
}

// save writes through a.
func (r rivals) save(off int64, text string) {
	put(r.t, r.A, r.ha, off, text)
	must(r.t, r.A.Flush(bg, r.ha))
}

func (r rivals) failFlush() {
	r.Blocks.OnWrite = func([]byte) error { return fault.Unreachable }
	isKind(r.t, r.B.Flush(bg, r.hb), fault.Unreachable)
	r.Blocks.OnWrite = nil
}

// want closes the file on b, and checks the beginnings of the file and of its only copy.
func (r rivals) want(file, copied string) {
	r.t.Helper()
	if err := r.B.Flush(bg, r.hb); (err != nil) != (copied != "") {
		r.t.Errorf("close: %v", err)
	}
	r.B.FlushAll(bg)
	for name, want := range map[string]string{"f": file, "f.conflict-1": copied, "f.conflict-2": ""} {
		got := ""
		if st, err := fstest.Paths(r.A).Stat(name); err == nil {
			got = string(whole(r.t, r.A, meta.Ino(st.Ino), 8))
		}
		if got != want {
			r.t.Errorf("%s has %q, want %q", name, got, want)
		}
	}
}

func TestLateBytes(t *testing.T) {
	unheard := func(r rivals, change func()) {
		r.failFlush()
		r.Deaf.Store(true)
		change()
		r.B.Reset()
		r.Deaf.Store(false)
	}

	for name, story := range map[string]func(*testing.T, rivals){
		"without trouble the last flush wins": func(t *testing.T, r rivals) {
			put(t, r.B, r.hb, 0, "bb")
			r.save(1, "aa")
			r.want("bba.", "")
		},
		"all changes go together": func(t *testing.T, r rivals) {
			put(t, r.B, r.hb, 0, "bb")
			r.failFlush()
			r.save(0, "a")
			put(t, r.B, r.hb, 5, "c")
			r.want("a...", "bb\x00\x00\x00c")
		},
		"a write that waits for the copy fails": func(t *testing.T, r rivals) {
			put(t, r.B, r.hb, 0, "bb")
			r.failFlush()
			r.save(0, "a")
			_, err := r.B.Write(bg, r.hb, vfs.AtEnd, []byte("c"), false)
			isKind(t, err, fault.Ended)
			r.want("a...", "bb")
		},
		"so does a truncation": func(t *testing.T, r rivals) {
			put(t, r.B, r.hb, 0, "bb")
			r.failFlush()
			r.save(0, "a")
			_, err := r.B.Fsetattr(bg, r.hb, meta.SetAttr{Mask: meta.SetSize, Time: 1})
			isKind(t, err, fault.Ended)
			r.want("a...", "bb")
		},
		"a snapshot hides the range": func(t *testing.T, r rivals) {
			put(t, r.B, r.hb, 2, "b")
			unheard(r, func() { r.save(0, "a") })
			r.want("a...", "\x00\x00b")
		},
		"a snapshot hides nothing": func(t *testing.T, r rivals) {
			put(t, r.B, r.hb, 2, "b")
			unheard(r, func() { create(t, r.A, "other") })
			r.want("..b.", "")
		},
		"a snapshot hides an append": func(t *testing.T, r rivals) {
			put(t, r.B, r.hb, vfs.AtEnd, "b")
			unheard(r, func() { r.save(vfs.AtEnd, "a") })
			r.want("....ab", "")
		},
		"a snapshot hides a truncation": func(t *testing.T, r rivals) {
			put(t, r.B, r.hb, vfs.AtEnd, "b")
			unheard(r, func() {
				_, err := r.A.Setattr(bg, r.ino, meta.SetAttr{Mask: meta.SetSize, Size: 1, Time: 1})
				must(t, err)
			})
			r.want(".", "b")
		},
		"an append misses the truncation of an empty file": func(t *testing.T, r rivals) {
			empty := meta.SetAttr{Mask: meta.SetSize, Time: 1}
			must(t, errorOf(r.A.Setattr(bg, r.ino, empty)))
			put(t, r.B, r.hb, vfs.AtEnd, "b")
			r.failFlush()
			must(t, errorOf(r.A.Setattr(bg, r.ino, empty)))
			r.save(0, "a")
			r.want("a", "b")
		},
		"an append without a lease is late at once": func(t *testing.T, r rivals) {
			r.Leaseless.Store(true)
			r.B.LoseDelegations()
			put(t, r.B, r.hb, vfs.AtEnd, "b")
			must(t, errorOf(r.A.Setattr(bg, r.ino, meta.SetAttr{Mask: meta.SetSize, Size: 1, Time: 1})))
			r.Leaseless.Store(false)
			r.want(".", "b")
		},
		"an append under the next lease is not late": func(t *testing.T, r rivals) {
			r.B.LoseDelegations()
			put(t, r.B, r.hb, vfs.AtEnd, "b")
			must(t, errorOf(r.A.Setattr(bg, r.ino, meta.SetAttr{Mask: meta.SetSize, Size: 1, Time: 1})))
			r.want(".b", "")
		},
		"a busy writer elsewhere starves nobody": func(t *testing.T, r rivals) {
			put(t, r.B, r.hb, 0, "b")
			r.failFlush()
			r.Hold = func(meta.Op) { r.save(4096, "a") }
			r.want("b...\x00\x00\x00\x00", "")
		},
		"a commit is overtaken on its way": func(t *testing.T, r rivals) {
			r.save(0, strings.Repeat(".", 512))
			put(t, r.B, r.hb, 0, strings.Repeat("b", 512))
			r.Hold = func(meta.Op) {
				r.Hold = nil
				r.B.LoseDelegations()
				r.save(0, "a")
			}
			r.want("a.......", "bbbbbbbb")
		},
		"nobody reads a mixture of the versions": func(t *testing.T, r rivals) {
			put(t, r.B, r.hb, 0, "bb")
			r.failFlush()
			r.save(0, "aaa")
			isKind(t, errorOf(r.B.Read(bg, r.hb, 0, make([]byte, 4))), fault.Ended)
			if got := content(t, r.B, r.ino); got != "aaa." {
				t.Errorf("the late mount shows %q", got)
			}
			r.want("aaa.", "bb")
		},
		"a later open writes to the newer version": func(t *testing.T, r rivals) {
			put(t, r.B, r.hb, 0, "bb")
			unheard(r, func() { r.save(0, "a") })
			o, err := r.B.Open(bg, r.ino, update)
			must(t, err)
			put(t, r.B, o.Handle, 3, "c")
			must(t, r.B.Flush(bg, o.Handle))
			r.want("a..c", "bb")
		},
		"a full quota sends the copy to lost+found": func(t *testing.T, r rivals) {
			dir, err := r.A.Mkdir(bg, vfs.Caller{}, meta.Root, "d", 0o755, nil)
			must(t, err)
			must(t, errorOf(r.MetaA.Apply(bg, meta.SetQuota{Dir: dir.Inode.Ino, MaxBytes: meta.NoLimit, MaxFiles: 2})))
			must(t, r.A.Rename(bg, meta.Root, "f", dir.Inode.Ino, "f", 0))
			must(t, errorOf(r.MetaA.Apply(bg, meta.SetQuota{Dir: dir.Inode.Ino, MaxBytes: meta.NoLimit, MaxFiles: 1})))

			put(t, r.B, r.hb, 0, "bb")
			r.failFlush()
			r.save(0, "a")
			r.B.FlushAll(bg)

			st, err := fstest.Paths(r.A).Stat("lost+found-0/f")
			must(t, err)
			if content(t, r.A, meta.Ino(st.Ino)) != "bb" || content(t, r.B, r.ino) != "a..." {
				t.Error("the file or its copy has wrong bytes")
			}
		},
		"a busy writer of the same bytes starves nobody": func(t *testing.T, r rivals) {
			put(t, r.B, r.hb, 0, strings.Repeat("b", 512))
			r.Hold = func(meta.Op) {
				for range 40 {
					r.save(0, strings.Repeat("a", 512))
				}
			}
			r.want("bbbbbbbb", "")
		},
		"an outage follows many tries": func(t *testing.T, r rivals) {
			put(t, r.B, r.hb, 0, strings.Repeat("b", 512))
			tries := 0
			r.Hold = func(meta.Op) {
				tries++
				if tries == 5 {
					r.Hold = nil
					r.B.LoseDelegations()
					r.Skipped.Add(int64(meta.RaceWindow))
				}
				r.save(0, strings.Repeat("a", 512))
			}
			r.want("aaaaaaaa", "bbbbbbbb")
		},
		"the rest follows a refused batch": func(t *testing.T, r rivals) {
			put(t, r.B, r.hb, 6, "b")
			r.failFlush()
			refused := meta.Commit{Ino: r.ino, End: 6, Extents: []extent.Extent{extent.NewInline(1, "queued")}}
			r.B.Overtaken(bg, meta.LastKnownFileAttrs{}, []meta.Commit{refused}, true, func() {})
			r.want("....", "queuedb")
		},
	} {
		t.Run(name, func(t *testing.T) { story(t, newRivals(t)) })
	}
}
