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

func TestSaveLeavesCaseVariantUntouched(t *testing.T) {
	for _, strategy := range []string{"office", "keep a backup"} {
		t.Run(strategy, func(t *testing.T) {
			f := newPathFixture(t, true)
			f.createRemotely("/doc", meta.File, ownedBy(ann, ann, 0o600))
			f.createRemotely("/Doc", meta.File, ownedBy(bob, bob, 0o666))
			saveStrategies[strategy](f)
			if got := f.readFile("/Doc"); got != "old" {
				t.Fatalf("the other file has %q", got)
			}
			f.expectRights("/doc", ownedBy(ann, ann, 0o600))
		})
	}
}

func TestVacatedNameFindsNewSpellings(t *testing.T) {
	f := newPathFixture(t, true)
	f.writeFile("/doc", "")
	f.move("/doc", "/Doc")
	f.requireShownPath("/doc", "/Doc")
	f.must("unlink", f.unlink("/Doc"))
	f.writeFile("/DOC", "")
	f.requireShownPath("/Doc", "/DOC")
}

func TestMoveFromAnotherDirectoryAddsNoReaders(t *testing.T) {
	private, public := ownedBy(ann, ann, 0o600), ownedBy(bob, bob, 0o666)
	for _, c := range []struct {
		defaults      uint32
		before, after acl.FilePerms
	}{{0o700, public, private}, {0o770, private, private}, {0o755, public, public}} {
		f := newPathFixture(t, true)
		f.chmod("/", 0o777)
		f.createRemotely("/doc", meta.File, c.before)
		f.createRemotely("/ann", meta.Dir, ownedBy(ann, ann, 0o700))
		f.setACL("/ann", meta.DefaultACL, aclOf(acl.FilePerms{Mode: c.defaults}))

		f.person = annIdentity
		f.writeFile("/ann/diary", "")
		f.move("/ann/diary", "/doc")
		f.expectRights("/doc", c.after)
	}
}

func TestSaveThroughAVacatedNameKeepsRights(t *testing.T) {
	f := newPathFixture(t, true)
	f.createRemotely("/doc", meta.File, ownedBy(ann, ann, 0o600))
	f.createRemotely("/tmp", meta.File, ownedBy(bob, bob, 0o666))
	f.move("/tmp", "/public")
	saveStrategies["replace"](f)
	f.expectRights("/doc", ownedBy(ann, ann, 0o600))

	saveStrategies["keep a backup"](f)
	f.move("/doc", "/public")
	f.expectRights("/public", ownedBy(ann, ann, 0o600))
}

// A shared link ends when the identity of its file changes.
func TestSaveKeepsIdentity(t *testing.T) {
	f := newPathFixture(t, true)
	f.createRemotely("/doc", meta.File, ownedBy(ann, ann, 0o600))
	readIdentity := func() string {
		doc, root := f.attrs("/doc"), f.attrs("/")
		return string(doc.Identity(root))
	}

	before := readIdentity()
	f.must("rename", f.rename(vfs.Caller{UID: ^uint32(0)}, "/doc", "/doc~", meta.RenameNoReplace))
	f.writeFile("/doc", "new")
	if after := readIdentity(); after != before {
		t.Errorf("the identity was %s, and is %s", before, after)
	}
}

func TestSaveRespectsSharedFolderAndSnapshot(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	f := pathFixture{newPathFS(t.Context(), d.FS, true), t}
	f.chmod("/", 0o777)
	_, err := d.Meta.Apply(f.ctx, meta.Create{Dir: meta.Root, Name: "all", Type: meta.Dir, Mode: 0o700, UID: bob})
	f.must("mkdir", err)
	_, err = d.Meta.Apply(f.ctx,
		meta.SetFolderSharingStage{Folder: meta.SharedFolder{
			Dir:   f.attrs("/all").Ino,
			GID:   family,
			Stage: meta.SharingBegins,
		}})
	f.must("share", err)

	f.createRemotely("/all/doc", meta.File, ownedBy(bob, bob, 0o600))
	f.createRemotely("/denied", meta.File, withNamedACLEntry(ownedBy(bob, bob, 0o664), acl.User, ann, 0))
	f.fs = d.Remount(d.Meta, d.Blocks, coherencetest.SingleMount{Store: d.Meta}, vfs.Options{}) // commits all
	_, err = d.Meta.Apply(f.ctx, meta.TakeSnapshot{Dir: meta.Root, Name: "s"})
	f.must("snapshot", err)

	f.person = annIdentity
	f.writeFile("/tmp", "new")
	f.requireKind("move in", f.rename(vfs.Caller{}, "/tmp", "/all/doc", 0), fault.Cross)
	f.requireKind("move into the snapshot", f.rename(vfs.Caller{}, "/tmp", "/.snapshots/s/all/doc", 0), fault.ReadOnly)
	f.expectRights("/tmp", ownedBy(ann, ann, 0o644))

	f.writeFile("/all/tmp", "new")
	f.move("/all/tmp", "/all/doc")
	f.expectRights("/all/doc", ownedBy(bob, family, 0o660))
	if got := f.readFile("/.snapshots/s/all/doc"); got != "old" {
		t.Errorf("the snapshot has %q", got)
	}

	_, _, err = f.open("/.snapshots/s/denied", vfs.OpenMode{Read: true})
	f.requireKind("open against the ACL", err, fault.Permission)
}
