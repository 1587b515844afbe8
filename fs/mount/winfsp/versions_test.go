package winfsp

import (
	"testing"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/mount"
	"dfs/fs/vfs"
)

// WinFsp overwrites a file by a truncation through a new handle.
func TestOnlyTheFirstTruncationOfAHandleKeepsAVersion(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	f := pathFixture{newPathFS(t.Context(), d.FS, true), t}
	_, err := d.Meta.Apply(f.ctx, meta.SetTrashRetention{Dir: meta.Root, Keep: 3600})
	f.must("set the trash", err)
	f.writeFile("/f", "first")
	fh, _, err := f.open("/f", vfs.OpenMode{Write: true})
	f.must("open", err)
	defer f.release(fh)

	for range 3 {
		f.must("truncate", f.truncate("/f", fh, 0, false))
		_, err = f.fs.Write(f.ctx, vfs.Handle(fh), 0, []byte("next"), false)
		f.must("write", err)
		f.must("sync", f.fs.Fsync(f.ctx, vfs.Handle(fh)))
	}

	v := meta.NewView(d.Meta.Machine().At(0))
	defer v.Close()
	if trash, err := v.Trash(); trash.Entries != 1 {
		t.Errorf("%d versions (%v)", trash.Entries, err)
	}
}

// Without a person, the owner of new files says nothing about the caller.
func TestTrashRecordsUserOnlyWithConfiguredPerson(t *testing.T) {
	actors := map[*mount.WindowsUserIdentity]meta.Actor{nil: 0, annIdentity: meta.ActorOf(annIdentity.UID)}
	for person, want := range actors {
		d := fstest.NewDrive(t, vfs.Options{})
		f := pathFixture{newPathFS(t.Context(), d.FS, true), t}
		f.must("open the drive", f.setAttr("/", noHandle, meta.SetAttr{Mask: meta.SetMode, Mode: 0o777}))
		_, err := d.Meta.Apply(f.ctx, meta.SetTrashRetention{Dir: meta.Root, Keep: 3600})
		f.must("set the trash", err)

		f.person = person
		f.writeFile("/f", "first")
		f.writeFile("/f", "second")
		f.writeFile("/g", "third")
		f.must("truncate", f.truncate("/f", noHandle, 0, false))
		f.must("rename", f.rename(vfs.Caller{}, "/g", "/f", 0))
		f.must("unlink", f.unlink("/f"))
		f.must("mkdir", f.mkdir(vfs.Caller{}, "/d", 0o755))
		f.must("rmdir", f.rmdir("/d"))

		v := meta.NewView(d.Meta.Machine().At(0))
		defer v.Close()
		var entries []meta.TrashEntry
		for _, keep := range []meta.TrashRetention{meta.BriefRetention, 3600} {
			list, err := v.TrashAfter(meta.TrashKey{Keep: keep}, 10)
			f.must("list the trash", err)
			entries = append(entries, list...)
		}

		if len(entries) != 5 {
			t.Errorf("the entries are %+v", entries)
		}
		for _, e := range entries {
			if e.By.User != want {
				t.Errorf("%s has the user %d, want %d", e.Name, e.By.User, want)
			}
		}
	}
}
