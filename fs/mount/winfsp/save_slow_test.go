package winfsp

import (
	"testing"
	"time"

	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

func TestInterruptedSaveSparesAnotherSpelling(t *testing.T) {
	for name, meanwhile := range map[string]func(forest){
		"time passes": func(forest) { time.Sleep(2 * saveWindow) },
		"many files leave": func(f forest) {
			for i := range 2 * recentMax {
				f.formerFiles.put(foldedName{dir: meta.Ino(i)}, formerFilePerms{})
			}
		},
		"the other is saved here": func(f forest) {
			f.move("/Doc", "/aside")
			f.write("/Doc", "old")
		},
		"the other is saved elsewhere": func(f forest) {
			f.linux().write("/next", "old")
			f.linux().move("/next", "/Doc")
		},
	} {
		t.Run(name, func(t *testing.T) {
			clocktest.Run(t, func(t *testing.T) {
				f := newForest(t, true)
				f.plant("/doc", meta.File, owned(ann, ann, 0o600))
				f.plant("/Doc", meta.File, owned(bob, bob, 0o666))
				f.write("/tmp", "new")
				f.move("/doc", "/doc~")

				meanwhile(f)
				_, err := f.walkExisting("/DOC")
				f.move("/tmp", "/doc")
				if doc, other := f.read("/doc"), f.read("/Doc"); doc != "new" || other != "old" {
					t.Errorf("the document has %q, the other file %q", doc, other)
				}
				f.want("a third spelling", err, fault.NotExist)
			})
		})
	}
}

func TestTwinsKeepTheirOwnRights(t *testing.T) {
	f := newForest(t, true)
	f.plant("/doc", meta.File, owned(ann, ann, 0o600))
	f.plant("/Doc", meta.File, owned(bob, bob, 0o666))
	f.move("/doc", "/one")
	f.move("/Doc", "/two")
	f.write("/doc", "new")
	f.wantRights("/doc", owned(ann, ann, 0o600))
}

func TestSlowSaveKeepsRights(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		f := newForest(t, true)
		f.plant("/doc", meta.File, owned(ann, ann, 0o600))
		f.move("/doc", "/doc~")
		f.write("/tmp", "new")
		time.Sleep(2 * saveWindow)
		f.move("/tmp", "/doc")
		f.wantRights("/doc", owned(ann, ann, 0o600))
	})
}

func TestSaveKeepsXattrs(t *testing.T) {
	for _, way := range []string{"office", "replace", "keep a backup"} {
		f := newForest(t, true)
		f.write("/doc", "old")
		for _, name := range []string{"user.tag", "trusted.tag"} {
			x := meta.SetXattr{Name: name, Value: []byte("red")}
			f.ok("tag", f.fs.Setxattr(f.ctx, vfs.Caller{}, f.attrs("/doc").Ino, x))
		}
		saves[way](f)
		for name, want := range map[string]string{"user.tag": "red", "trusted.tag": ""} {
			if got, err := f.fs.Getxattr(f.ctx, f.attrs("/doc").Ino, name); string(got) != want {
				t.Errorf("%s: %s is %q, %v", way, name, got, err)
			}
		}
	}
}
