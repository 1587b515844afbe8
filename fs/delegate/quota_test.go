package delegate_test

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

const mib = 1 << 20

// setQuota gives the directory "own" a quota, as the log does when another peer asks for it.
func (m *mountFixture) setQuota(bytes, files int64) meta.Ino {
	m.t.Helper()
	st, err := fstest.Paths(m.fs).Stat("own")
	if err == nil {
		op := meta.SetQuota{Dir: meta.Ino(st.Ino), MaxBytes: bytes, MaxFiles: files}
		_, err = m.log.Local.Apply(m.t.Context(), op)
	}
	if err != nil {
		m.t.Fatal(err)
	}
	return meta.Ino(st.Ino)
}

// quotaUsage returns the only quota, with everything that this mount has written.
func (m *mountFixture) quotaUsage() meta.Quota {
	m.t.Helper()
	m.fs.FlushAll(m.t.Context())
	v := meta.NewView(m.log.Newest())
	defer v.Close()
	list, err := v.Quotas()
	if err != nil || len(list) != 1 {
		m.t.Fatal(list, err)
	}
	return list[0]
}

// writeUntilError writes files of some pieces each, until a write fails. It returns the bytes that were accepted.
func writeUntilError(tree fstest.Tree, prefix string, pieces, size int) (accepted int64, err error) {
	piece := make([]byte, size)
	for i := 0; accepted < 1<<30; i++ {
		f, err := tree.Open(fmt.Sprint(prefix, i), fstest.CreateOrTruncate)
		if err != nil {
			return accepted, err
		}
		for k := 0; k < pieces && err == nil; k++ {
			if _, err = f.WriteAt(piece, int64(k*size)); err == nil {
				accepted += int64(size)
			}
		}
		if err = errors.Join(err, f.Close()); err != nil {
			return accepted, err
		}
	}
	return accepted, nil
}

func requireQuotaError(t *testing.T, what string, err error) {
	t.Helper()
	if !errors.Is(err, fault.Quota) {
		t.Fatalf("%s: %v, want %v", what, err, fault.Quota)
	}
}

func TestQueuedCreatesRespectTheFileQuota(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		mount := newMount(t, t.TempDir())
		tree := mount.newDelegatedTree()
		writeFile(t, tree, "queued", "before the quota")
		mount.setQuota(meta.NoLimit, 100)

		_, err := writeUntilError(tree, "f", 1, 512)
		requireQuotaError(t, "create", err)
		requireQuotaError(t, "mkdir", tree.Mkdir("d"))
		requireQuotaError(t, "symlink", tree.Symlink("t", "s"))

		if q := mount.quotaUsage(); q.Files != 100 {
			t.Fatalf("%+v", q)
		}
		if mount.log.directOps > 20 {
			t.Errorf("%d ops have waited for the log", mount.log.directOps)
		}
		if err := errors.Join(tree.Remove("f0"), tree.Mkdir("d")); err != nil {
			t.Fatal("a queued removal makes no room: ", err)
		}
	})
}

func TestSingleMountRespectsTheByteQuota(t *testing.T) {
	for _, pieces := range []int{1, 1000} {
		clocktest.Run(t, func(t *testing.T) {
			mount := newMount(t, t.TempDir())
			tree := mount.newDelegatedTree()
			writeFile(t, tree, "queued", "")
			dir := mount.setQuota(mib, meta.NoLimit)

			accepted, err := writeUntilError(tree, "f", pieces, 4096)
			requireQuotaError(t, "write", err)
			if q := mount.quotaUsage(); q.Bytes != mib || accepted != mib {
				t.Fatalf("%+v after %d bytes", q, accepted)
			}
			if s, err := mount.fs.Statfs(t.Context(), dir); err != nil || s.Total != mib || s.Free != 0 ||
				s.Writable != 0 {
				t.Fatalf("%+v %v", s, err)
			}

			st, _ := tree.Stat("f0")
			opened, err := mount.fs.Open(t.Context(), meta.Ino(st.Ino), vfs.OpenMode{Write: true})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := mount.fs.Write(t.Context(), opened.Handle, 100, make([]byte, 1000), false); err != nil {
				t.Fatal("overwrite: ", err)
			}

			_, err = mount.fs.Write(t.Context(), opened.Handle, vfs.AtEnd, []byte("x"), false)
			requireQuotaError(t, "append", err)
			requireQuotaError(t, "fallocate",
				mount.fs.Fallocate(t.Context(), opened.Handle, vfs.Allocate, 0, 2*mib, false, false))

			mount.fs.Release(opened.Handle)
			if err := tree.Remove("f0"); err != nil {
				t.Fatal(err)
			}
			writeFile(t, tree, "after", "a queued removal makes room")
		})
	}
}

// A mount whose batches do not reach the log sees the same usage all the time, and other mounts may use up the same
// room. So it must stop after 64 MiB, however much room it sees. Without the limit it would go on for a second.
func TestUncountedBytesOfAMountAreBounded(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		mount := newMount(t, "")
		tree := mount.newDelegatedTree()
		writeFile(t, tree, "first", "")
		mount.setQuota(100*mib, meta.NoLimit)
		mount.quotaUsage()

		mount.log.setPaused(true)
		var writer sync.WaitGroup
		var err error
		writer.Go(func() { _, err = writeUntilError(tree, "f", 1000, mib) })
		synctest.Wait()
		st, _ := tree.Stat("f0")
		mount.log.setPaused(false)
		writer.Wait()

		if st.Size == 0 || st.Size > 64*mib {
			t.Errorf("%d bytes were accepted that no other mount can know of", st.Size)
		}
		requireQuotaError(t, "write", err)
		if q := mount.quotaUsage(); q.Bytes != 100*mib {
			t.Fatalf("%+v", q)
		}
	})
}

func TestMovingAnUnflushedFileInChecksTheQuota(t *testing.T) {
	mount := newMount(t, "")
	mount.newDelegatedTree()
	mount.setQuota(4096, meta.NoLimit)
	root := fstest.Paths(mount.fs)
	f, err := root.Open("outside", fstest.CreateOrTruncate)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt(make([]byte, 8192), 0); err != nil {
		t.Fatal(err)
	}
	requireQuotaError(t, "rename", root.Rename("outside", "own/inside"))
}
