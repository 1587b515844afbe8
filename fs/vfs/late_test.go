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
	"dfs/net/fault"
)

// rivals are mates that have the file "f" open. b is the one that comes late.
type rivals struct {
	*mates
	t      *testing.T
	ino    meta.Ino
	ha, hb vfs.Handle
}

func newRivals(t *testing.T) rivals {
	r := rivals{mates: newMates(t), t: t}
	_, err := r.am.Propose(state.Encode(state.SetLevel{Level: level.Newest}))
	must(t, err)
	r.b = fstest.NewFS(r.am.Machine(), mate{r.bm, r.mates}, r.blocks, coherencetest.SingleMount{Store: r.bm},
		vfs.Options{Session: mateSession})
	r.ino, r.ha = create(t, r.a, "f")
	r.save(0, "....")
	o, err := r.b.Open(bg, r.ino, update)
	must(t, err)
	r.hb = o.Handle
	return r
}

// save writes through a.
func (r rivals) save(off int64, text string) {
	put(r.t, r.a, r.ha, off, text)
	must(r.t, r.a.Flush(bg, r.ha))
}

func (r rivals) failFlush() {
	r.blocks.OnWrite = func([]byte) error { return fault.Unreachable }
	isKind(r.t, r.b.Flush(bg, r.hb), fault.Unreachable)
	r.blocks.OnWrite = nil
}

// want closes the file on b, and checks the beginnings of the file and of its only copy.
func (r rivals) want(file, copied string) {
	r.t.Helper()
	if err := r.b.Flush(bg, r.hb); (err != nil) != (copied != "") {
		r.t.Errorf("close: %v", err)
	}
	r.b.FlushAll(bg)
	for name, want := range map[string]string{"f": file, "f.conflict-1": copied, "f.conflict-2": ""} {
		got := ""
		if st, err := fstest.Paths(r.a).Stat(name); err == nil {
			got = string(whole(r.t, r.a, meta.Ino(st.Ino), 8))
		}
		if got != want {
			r.t.Errorf("%s has %q, want %q", name, got, want)
		}
	}
}

func TestLateBytes(t *testing.T) {
	unheard := func(r rivals, change func()) {
		r.failFlush()
		r.deaf.Store(true)
		change()
		r.b.Reset()
		r.deaf.Store(false)
	}
	for name, story := range map[string]func(*testing.T, rivals){
		"without trouble the last flush wins": func(t *testing.T, r rivals) {
			put(t, r.b, r.hb, 0, "bb")
			r.save(1, "aa")
			r.want("bba.", "")
		},
		"all changes go together": func(t *testing.T, r rivals) {
			put(t, r.b, r.hb, 0, "bb")
			r.failFlush()
			r.save(0, "a")
			put(t, r.b, r.hb, 5, "c")
			r.want("a...", "bb\x00\x00\x00c")
		},
		"a write that waits for the copy fails": func(t *testing.T, r rivals) {
			put(t, r.b, r.hb, 0, "bb")
			r.failFlush()
			r.save(0, "a")
			_, err := r.b.Write(bg, r.hb, vfs.AtEnd, []byte("c"), false)
			isKind(t, err, fault.Ended)
			r.want("a...", "bb")
		},
		"so does a truncation": func(t *testing.T, r rivals) {
			put(t, r.b, r.hb, 0, "bb")
			r.failFlush()
			r.save(0, "a")
			_, err := r.b.Fsetattr(bg, r.hb, meta.SetAttr{Mask: meta.SetSize, Time: 1})
			isKind(t, err, fault.Ended)
			r.want("a...", "bb")
		},
		"a snapshot hides the range": func(t *testing.T, r rivals) {
			put(t, r.b, r.hb, 2, "b")
			unheard(r, func() { r.save(0, "a") })
			r.want("a...", "\x00\x00b")
		},
		"a snapshot hides nothing": func(t *testing.T, r rivals) {
			put(t, r.b, r.hb, 2, "b")
			unheard(r, func() { create(t, r.a, "other") })
			r.want("..b.", "")
		},
		"a snapshot hides an append": func(t *testing.T, r rivals) {
			put(t, r.b, r.hb, vfs.AtEnd, "b")
			unheard(r, func() { r.save(vfs.AtEnd, "a") })
			r.want("....ab", "")
		},
		"a snapshot hides a truncation": func(t *testing.T, r rivals) {
			put(t, r.b, r.hb, vfs.AtEnd, "b")
			unheard(r, func() {
				_, err := r.a.Setattr(bg, r.ino, meta.SetAttr{Mask: meta.SetSize, Size: 1, Time: 1})
				must(t, err)
			})
			r.want(".", "b")
		},
		"a busy writer elsewhere starves nobody": func(t *testing.T, r rivals) {
			put(t, r.b, r.hb, 0, "b")
			r.failFlush()
			r.hold = func(meta.Op) { r.save(4096, "a") }
			r.want("b...\x00\x00\x00\x00", "")
		},
		"a commit is overtaken on its way": func(t *testing.T, r rivals) {
			r.save(0, strings.Repeat(".", 512))
			put(t, r.b, r.hb, 0, strings.Repeat("b", 512))
			r.hold = func(meta.Op) {
				r.hold = nil
				r.b.LoseDelegations()
				r.save(0, "a")
			}
			r.want("a.......", "bbbbbbbb")
		},
		"nobody reads a mixture of the versions": func(t *testing.T, r rivals) {
			put(t, r.b, r.hb, 0, "bb")
			r.failFlush()
			r.save(0, "aaa")
			isKind(t, errorOf(r.b.Read(bg, r.hb, 0, make([]byte, 4))), fault.Ended)
			if got := content(t, r.b, r.ino); got != "aaa." {
				t.Errorf("the late mount shows %q", got)
			}
			r.want("aaa.", "bb")
		},
		"a later open writes to the newer version": func(t *testing.T, r rivals) {
			put(t, r.b, r.hb, 0, "bb")
			unheard(r, func() { r.save(0, "a") })
			o, err := r.b.Open(bg, r.ino, update)
			must(t, err)
			put(t, r.b, o.Handle, 3, "c")
			must(t, r.b.Flush(bg, o.Handle))
			r.want("a..c", "bb")
		},
		"a full quota sends the copy to lost+found": func(t *testing.T, r rivals) {
			dir, err := r.a.Mkdir(bg, vfs.Caller{}, meta.Root, "d", 0o755, nil)
			must(t, err)
			must(t, errorOf(r.am.Apply(bg, meta.SetQuota{Dir: dir.Inode.Ino, MaxBytes: meta.NoLimit, MaxFiles: 2})))
			must(t, r.a.Rename(bg, meta.Root, "f", dir.Inode.Ino, "f", 0))
			must(t, errorOf(r.am.Apply(bg, meta.SetQuota{Dir: dir.Inode.Ino, MaxBytes: meta.NoLimit, MaxFiles: 1})))
			put(t, r.b, r.hb, 0, "bb")
			r.failFlush()
			r.save(0, "a")
			r.b.FlushAll(bg)
			st, err := fstest.Paths(r.a).Stat("lost+found-0/f")
			if must(t, err); content(t, r.a, meta.Ino(st.Ino)) != "bb" || content(t, r.b, r.ino) != "a..." {
				t.Error("the file or its copy has wrong bytes")
			}
		},
		"a busy writer of the same bytes starves nobody": func(t *testing.T, r rivals) {
			put(t, r.b, r.hb, 0, strings.Repeat("b", 512))
			r.hold = func(meta.Op) {
				for range 40 {
					r.save(0, strings.Repeat("a", 512))
				}
			}
			r.want("bbbbbbbb", "")
		},
		"an outage follows many tries": func(t *testing.T, r rivals) {
			put(t, r.b, r.hb, 0, strings.Repeat("b", 512))
			tries := 0
			r.hold = func(meta.Op) {
				if tries++; tries == 5 {
					r.hold = nil
					r.b.LoseDelegations()
					r.skipped.Add(int64(meta.RaceWindow))
				}
				r.save(0, strings.Repeat("a", 512))
			}
			r.want("aaaaaaaa", "bbbbbbbb")
		},
		"the rest follows a refused batch": func(t *testing.T, r rivals) {
			put(t, r.b, r.hb, 6, "b")
			r.failFlush()
			refused := meta.Commit{Ino: r.ino, End: 6, Extents: []extent.Extent{extent.InInode(1, "queued")}}
			r.b.Overtaken(bg, meta.Label{}, []meta.Commit{refused}, true, func() {})
			r.want("....", "queuedb")
		},
	} {
		t.Run(name, func(t *testing.T) { story(t, newRivals(t)) })
	}
}
