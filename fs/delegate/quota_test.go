package delegate_test

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

const mib = 1 << 20

// setQuota gives the directory "own" a quota, as the log does when another peer asks for it.
func (r *mountFixture) setQuota(bytes, files int64) meta.Ino {
	r.t.Helper()
	st, err := fstest.Paths(r.fs).Stat("own")
	if err == nil {
		_, err = r.log.Propose(state.Encode(state.RaiseFormatLevel{Level: level.Newest}))
	}
	if err == nil {
		op := meta.SetQuota{Dir: meta.Ino(st.Ino), MaxBytes: bytes, MaxFiles: files}
		_, err = r.log.Local.Apply(r.t.Context(), op)
	}
	if err != nil {
		r.t.Fatal(err)
	}
	return meta.Ino(st.Ino)
}

// quotaUsage returns the only quota, with everything that this mount has written.
func (r *mountFixture) quotaUsage() meta.Quota {
	r.t.Helper()
	r.fs.FlushAll(r.t.Context())
	v := meta.NewView(r.log.Newest())
	defer v.Close()
	list, err := v.Quotas()
	if err != nil || len(list) != 1 {
		r.t.Fatal(list, err)
	}
	return list[0]
}

// writeUntilError writes files of some pieces each, until a write fails. It returns the bytes that were accepted.
func writeUntilError(tree fstest.Tree, prefix string, pieces, size int) (accepted int64, err error) {
	piece := make([]byte, size)
	for i := 0; accepted < 1<<30; i++ {
		f, err := tree.Open(fmt.Sprint(prefix, i), fstest.Fresh)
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
		r := newMount(t, t.TempDir())
		own := r.newDelegatedTree()
		writeFile(t, own, "queued", "before the quota")
		r.setQuota(meta.NoLimit, 100)

		_, err := writeUntilError(own, "f", 1, 512)
		requireQuotaError(t, "create", err)
		requireQuotaError(t, "mkdir", own.Mkdir("d"))
		requireQuotaError(t, "symlink", own.Symlink("t", "s"))

		if q := r.quotaUsage(); q.Files != 100 {
			t.Fatalf("%+v", q)
		}
		if r.log.directOps > 20 {
			t.Errorf("%d ops have waited for the log", r.log.directOps)
		}
		if err := errors.Join(own.Remove("f0"), own.Mkdir("d")); err != nil {
			t.Fatal("a queued removal makes no room: ", err)
		}
	})
}

func TestSingleMountRespectsTheByteQuota(t *testing.T) {
	for _, pieces := range []int{1, 1000} {
		clocktest.Run(t, func(t *testing.T) {
			r := newMount(t, t.TempDir())
			own := r.newDelegatedTree()
			writeFile(t, own, "queued", "")
			dir := r.setQuota(mib, meta.NoLimit)

			accepted, err := writeUntilError(own, "f", pieces, 4096)
			requireQuotaError(t, "write", err)
			if q := r.quotaUsage(); q.Bytes != mib || accepted != mib {
				t.Fatalf("%+v after %d bytes", q, accepted)
			}
			if s, err := r.fs.Statfs(t.Context(), dir); err != nil || s.Total != mib || s.Free != 0 || s.Writable != 0 {
				t.Fatalf("%+v %v", s, err)
			}

			st, _ := own.Stat("f0")
			o, err := r.fs.Open(t.Context(), meta.Ino(st.Ino), vfs.OpenMode{Write: true})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := r.fs.Write(t.Context(), o.Handle, 100, make([]byte, 1000), false); err != nil {
				t.Fatal("overwrite: ", err)
			}

			_, err = r.fs.Write(t.Context(), o.Handle, vfs.AtEnd, []byte("x"), false)
			requireQuotaError(t, "append", err)
			requireQuotaError(t, "fallocate",
				r.fs.Fallocate(t.Context(), o.Handle, vfs.Allocate, 0, 2*mib, false, false))

			r.fs.Release(o.Handle)
			if err := own.Remove("f0"); err != nil {
				t.Fatal(err)
			}
			writeFile(t, own, "after", "a queued removal makes room")
		})
	}
}

// A mount whose batches do not reach the log sees the same usage all the time, and other mounts may use up the same
// room. So it must stop after 64 MiB, however much room it sees. Without the limit it would go on for a second.
func TestUncountedBytesOfAMountAreBounded(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newMount(t, "")
		own := r.newDelegatedTree()
		writeFile(t, own, "first", "")
		r.setQuota(100*mib, meta.NoLimit)
		r.quotaUsage()

		r.log.setPaused(true)
		var writer sync.WaitGroup
		var err error
		writer.Go(func() { _, err = writeUntilError(own, "f", 1000, mib) })
		synctest.Wait()
		st, _ := own.Stat("f0")
		r.log.setPaused(false)
		writer.Wait()

		if st.Size == 0 || st.Size > 64*mib {
			t.Errorf("%d bytes were accepted that no other mount can know of", st.Size)
		}
		requireQuotaError(t, "write", err)
		if q := r.quotaUsage(); q.Bytes != 100*mib {
			t.Fatalf("%+v", q)
		}
	})
}

func TestMovingAnUnflushedFileInChecksTheQuota(t *testing.T) {
	r := newMount(t, "")
	r.newDelegatedTree()
	r.setQuota(4096, meta.NoLimit)
	top := fstest.Paths(r.fs)
	f, err := top.Open("outside", fstest.Fresh)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt(make([]byte, 8192), 0); err != nil {
		t.Fatal(err)
	}
	requireQuotaError(t, "rename", top.Rename("outside", "own/inside"))
}
