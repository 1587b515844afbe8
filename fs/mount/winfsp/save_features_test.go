package winfsp

import (
	"testing"

	"dfs/fs/acl"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

func TestSaveSparesAnotherSpelling(t *testing.T) {
	for _, way := range []string{"office", "keep a backup"} {
		t.Run(way, func(t *testing.T) {
			f := newForest(t, true)
			f.plant("/doc", meta.File, owned(ann, ann, 0o600))
			f.plant("/Doc", meta.File, owned(bob, bob, 0o666))
			saves[way](f)
			if got := f.read("/Doc"); got != "old" {
				t.Fatalf("the other file has %q", got)
			}
			f.wantRights("/doc", owned(ann, ann, 0o600))
		})
	}
}

func TestVacatedNameFindsNewSpellings(t *testing.T) {
	f := newForest(t, true)
	f.write("/doc", "")
	f.move("/doc", "/Doc")
	f.real("/doc", "/Doc")
	f.ok("unlink", f.unlink("/Doc"))
	f.write("/DOC", "")
	f.real("/Doc", "/DOC")
}

func TestMoveFromAnotherDirectoryAddsNoReaders(t *testing.T) {
	private, public := owned(ann, ann, 0o600), owned(bob, bob, 0o666)
	for _, c := range []struct {
		defaults      uint32
		before, after acl.FilePerms
	}{{0o700, public, private}, {0o770, private, private}, {0o755, public, public}} {
		f := newForest(t, true)
		f.chmod("/", 0o777)
		f.plant("/doc", meta.File, c.before)
		f.plant("/ann", meta.Dir, owned(ann, ann, 0o700))
		f.setList("/ann", meta.DefaultACL, aclOf(acl.FilePerms{Mode: c.defaults}))
		f.person = annsMount
		f.write("/ann/diary", "")
		f.move("/ann/diary", "/doc")
		f.wantRights("/doc", c.after)
	}
}

func TestSaveThroughAVacatedName(t *testing.T) {
	f := newForest(t, true)
	f.plant("/doc", meta.File, owned(ann, ann, 0o600))
	f.plant("/tmp", meta.File, owned(bob, bob, 0o666))
	f.move("/tmp", "/public")
	saves["replace"](f)
	f.wantRights("/doc", owned(ann, ann, 0o600))

	saves["keep a backup"](f)
	f.move("/doc", "/public")
	f.wantRights("/public", owned(ann, ann, 0o600))
}

// A shared link ends when the identity of its file changes.
func TestSaveKeepsIdentity(t *testing.T) {
	f := newForest(t, true)
	f.plant("/doc", meta.File, owned(ann, ann, 0o600))
	identity := func() string {
		doc, root := f.attrs("/doc"), f.attrs("/")
		return string(doc.Identity(root))
	}

	before := identity()
	f.ok("rename", f.rename(vfs.Caller{UID: ^uint32(0)}, "/doc", "/doc~", meta.RenameNoReplace))
	f.write("/doc", "new")
	if after := identity(); after != before {
		t.Errorf("the identity was %s, and is %s", before, after)
	}
}

func TestSaveInSharedFolderWithSnapshot(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	f := forest{newPathFS(t.Context(), d.FS, true), t}
	f.chmod("/", 0o777)
	_, err := d.Meta.Apply(f.ctx, meta.Create{Dir: meta.Root, Name: "all", Type: meta.Dir, Mode: 0o700, UID: bob})
	f.ok("mkdir", err)
	_, err = d.Meta.Apply(f.ctx,
		meta.SetFolderSharingStage{Folder: meta.GroupSharedFolder{Dir: f.attrs("/all").Ino, GID: family,
			Stage: meta.SharingBegins}})
	f.ok("share", err)

	f.plant("/all/doc", meta.File, owned(bob, bob, 0o600))
	f.plant("/denied", meta.File, naming(owned(bob, bob, 0o664), acl.User, ann, 0))
	f.fs = d.Remount(d.Meta, d.Blocks, coherencetest.SingleMount{Store: d.Meta}, vfs.Options{}) // commits all
	_, err = d.Meta.Apply(f.ctx, meta.TakeSnapshot{Dir: meta.Root, Name: "s"})
	f.ok("snapshot", err)

	f.person = annsMount
	f.write("/tmp", "new")
	f.want("move in", f.rename(vfs.Caller{}, "/tmp", "/all/doc", 0), fault.Cross)
	f.want("move into the snapshot", f.rename(vfs.Caller{}, "/tmp", "/.snapshots/s/all/doc", 0), fault.ReadOnly)
	f.wantRights("/tmp", owned(ann, ann, 0o644))

	f.write("/all/tmp", "new")
	f.move("/all/tmp", "/all/doc")
	f.wantRights("/all/doc", owned(bob, family, 0o660))
	if got := f.read("/.snapshots/s/all/doc"); got != "old" {
		t.Errorf("the snapshot has %q", got)
	}

	_, _, err = f.open("/.snapshots/s/denied", vfs.OpenMode{Read: true})
	f.want("open against the ACL", err, fault.Permission)
}
