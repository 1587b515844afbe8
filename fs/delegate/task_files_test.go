package delegate_test

import (
	"context"
	"path"
	"slices"
	"testing"
	"testing/synctest"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// writeAs creates or opens a file as a process, writes to its beginning, closes it, and queues the commit.
func (m lateMount) writeAs(t *testing.T, process uint32, file, text string) {
	t.Helper()
	ctx := fstest.ContextOfThread(process)
	mode := vfs.OpenMode{Write: true, PID: process}
	_, opened, err := m.fs.Create(ctx, fstest.CurrentUser, inoOf(t, m, path.Dir(file)), path.Base(file),
		0o644, mode, nil)
	must(t, err)
	_, err = m.fs.Write(ctx, opened.Handle, 0, []byte(text), false)
	must(t, err)
	must(t, m.fs.Flush(ctx, opened.Handle))
	m.fs.Release(opened.Handle)

	canceledCtx, cancel := context.WithCancel(ctx)
	cancel()
	m.fs.FlushAll(canceledCtx) // does not wait for the log, nor for a flush in the background
	synctest.Wait()
	if m.fs.Unflushed(inoOf(t, m, file)) {
		t.Fatal("the commit is not queued")
	}
}

// The files are closed, so only queued ops have their names or bytes. After a crash nobody knows who wrote them.
func TestRefusedFilesOfTasksGoToLostFound(t *testing.T) {
	forEachLateMount(t, "files", func(t *testing.T, mount lateMount) {
		defer mount.fs.Programs().AddSidecar(fstest.Sidecar)()
		for _, name := range []string{"old", "old-mixed"} {
			mount.writeAs(t, fstest.Task, name, "")
		}
		must(t, mount.manager.WaitLogged(t.Context()))

		mount.log.freeze()
		must(t, mount.Mkdir("dir"))
		must(t, mount.Mkdir("dir/sub"))
		must(t, mount.Mkdir("dir-mixed"))
		mount.writeAs(t, fstest.Person, "old-mixed", "late")
		mount.writeAs(t, fstest.Person, "dir-mixed/letter", "late")
		for _, name := range []string{"old", "old-mixed", "new", "new-mixed", "dir/sub/f", "dir-mixed/f"} {
			mount.writeAs(t, fstest.Task, name, "late")
		}
		mount.writeAs(t, fstest.Person, "new-mixed", "late")

		var root fstest.Tree
		other := mount.deliverLate(t, func(other fstest.Tree, _ meta.Store) {
			root = other.(subtree).Tree
			for _, name := range []string{"old", "old-mixed", "new", "new-mixed", "dir", "dir-mixed"} {
				writeFile(t, other, name, "newer")
			}
		})

		copies := []string{"own/old-mixed.conflict-1", "own/new-mixed.conflict-1", "own/dir-mixed.conflict-1/f"}
		if mount.crash {
			copies = append(copies, "own/old.conflict-1", "own/new.conflict-1", "own/dir.conflict-1/sub/f")
		} else {
			copies = append(copies, fstest.LostFound+"/old", fstest.LostFound+"/new", fstest.LostFound+"/dir/sub/f")
		}
		for _, name := range copies {
			if got := readText(t, root, name); got != "late" {
				t.Errorf("%s has %q", name, got)
			}
		}
		if names, err := other.List(""); err != nil || slices.Contains(names, "new.conflict-1") != mount.crash {
			t.Errorf("the directory has %q: %v", names, err)
		}
	})
}
