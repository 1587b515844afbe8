package winfsp

import (
	"testing"
	"time"

	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

func TestInterruptedSaveLeavesCaseVariantUntouched(t *testing.T) {
	for name, interruptSave := range map[string]func(pathFixture){
		"time passes": func(pathFixture) { time.Sleep(2 * saveWindow) },
		"many files leave": func(f pathFixture) {
			for i := range 2 * recentMax {
				f.formerFiles.put(foldedName{dir: meta.Ino(i)}, formerFilePerms{})
			}
		},
		"the other is saved here": func(f pathFixture) {
			f.move("/Doc", "/aside")
			f.writeFile("/Doc", "old")
		},
		"the other is saved elsewhere": func(f pathFixture) {
			f.linuxView().writeFile("/next", "old")
			f.linuxView().move("/next", "/Doc")
		},
	} {
		t.Run(name, func(t *testing.T) {
			clocktest.Run(t, func(t *testing.T) {
				f := newPathFixture(t, true)
				f.createRemotely("/doc", meta.File, ownedBy(ann, ann, 0o600))
				f.createRemotely("/Doc", meta.File, ownedBy(bob, bob, 0o666))
				f.writeFile("/tmp", "new")
				f.move("/doc", "/doc~")

				interruptSave(f)
				_, err := f.walkExisting("/DOC")
				f.move("/tmp", "/doc")
				if doc, other := f.readFile("/doc"), f.readFile("/Doc"); doc != "new" || other != "old" {
					t.Errorf("the document has %q, the other file %q", doc, other)
				}
				f.requireKind("a third spelling", err, fault.NotExist)
			})
		})
	}
}

func TestCaseVariantsKeepTheirOwnRights(t *testing.T) {
	f := newPathFixture(t, true)
	f.createRemotely("/doc", meta.File, ownedBy(ann, ann, 0o600))
	f.createRemotely("/Doc", meta.File, ownedBy(bob, bob, 0o666))
	f.move("/doc", "/one")
	f.move("/Doc", "/two")
	f.writeFile("/doc", "new")
	f.expectRights("/doc", ownedBy(ann, ann, 0o600))
}

func TestSlowSaveKeepsRights(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		f := newPathFixture(t, true)
		f.createRemotely("/doc", meta.File, ownedBy(ann, ann, 0o600))
		f.move("/doc", "/doc~")
		f.writeFile("/tmp", "new")
		time.Sleep(2 * saveWindow)
		f.move("/tmp", "/doc")
		f.expectRights("/doc", ownedBy(ann, ann, 0o600))
	})
}

func TestSaveKeepsXattrs(t *testing.T) {
	for _, strategy := range []string{"office", "replace", "keep a backup"} {
		f := newPathFixture(t, true)
		f.writeFile("/doc", "old")
		for _, name := range []string{"user.tag", "trusted.tag"} {
			xattr := meta.SetXattr{Name: name, Value: []byte("red")}
			f.must("tag", f.fs.Setxattr(f.ctx, vfs.Caller{}, f.attrs("/doc").Ino, xattr))
		}

		saveStrategies[strategy](f)
		for name, want := range map[string]string{"user.tag": "red", "trusted.tag": ""} {
			if got, err := f.fs.Getxattr(f.ctx, f.attrs("/doc").Ino, name); string(got) != want {
				t.Errorf("%s: %s is %q, %v", strategy, name, got, err)
			}
		}
	}
}
