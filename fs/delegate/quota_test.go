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

// limit gives the directory "own" a quota, as the log does when another peer asks for it.
func (r *rig) limit(bytes, files int64) meta.Ino {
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

// used returns the only quota, with everything that this mount has written.
func (r *rig) used() meta.Quota {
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

// fill writes files of some pieces each, until a write fails. It returns the bytes that were accepted.
func fill(tree fstest.Tree, prefix string, pieces, size int) (accepted int64, err error) {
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

func overQuota(t *testing.T, what string, err error) {
	t.Helper()
	if !errors.Is(err, fault.Quota) {
		t.Fatalf("%s: %v, want %v", what, err, fault.Quota)
	}
}

func TestQueuedCreatesKeepTheLimit(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newRig(t, t.TempDir())
		own := r.own()
		write(t, own, "queued", "before the quota")
		r.limit(meta.NoLimit, 100)

		_, err := fill(own, "f", 1, 512)
		overQuota(t, "create", err)
		overQuota(t, "mkdir", own.Mkdir("d"))
		overQuota(t, "symlink", own.Symlink("t", "s"))

		if q := r.used(); q.Files != 100 {
			t.Fatalf("%+v", q)
		}
		if r.log.throughLog > 20 {
			t.Errorf("%d ops have waited for the log", r.log.throughLog)
		}
		if err := errors.Join(own.Remove("f0"), own.Mkdir("d")); err != nil {
			t.Fatal("a queued removal makes no room: ", err)
		}
	})
}

func TestOneMountKeepsTheLimitOnBytes(t *testing.T) {
	for _, pieces := range []int{1, 1000} {
		clocktest.Run(t, func(t *testing.T) {
			r := newRig(t, t.TempDir())
			own := r.own()
			write(t, own, "queued", "")
			dir := r.limit(mib, meta.NoLimit)

			accepted, err := fill(own, "f", pieces, 4096)
			overQuota(t, "write", err)
			if q := r.used(); q.Bytes != mib || accepted != mib {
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
			overQuota(t, "append", err)
			overQuota(t, "fallocate", r.fs.Fallocate(t.Context(), o.Handle, vfs.Allocate, 0, 2*mib, false, false))

			r.fs.Release(o.Handle)
			if err := own.Remove("f0"); err != nil {
				t.Fatal(err)
			}
			write(t, own, "after", "a queued removal makes room")
		})
	}
}

// A mount whose batches do not reach the log sees the same usage all the time, and other mounts may use up the same
// room. So it must stop after 64 MiB, however much room it sees. Without the limit it would go on for a second.
func TestUncountedBytesOfAMountAreBounded(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newRig(t, "")
		own := r.own()
		write(t, own, "first", "")
		r.limit(100*mib, meta.NoLimit)
		r.used()

		r.log.hold(true)
		var writer sync.WaitGroup
		var err error
		writer.Go(func() { _, err = fill(own, "f", 1000, mib) })
		synctest.Wait()
		st, _ := own.Stat("f0")
		r.log.hold(false)
		writer.Wait()

		if st.Size == 0 || st.Size > 64*mib {
			t.Errorf("%d bytes were accepted that no other mount can know of", st.Size)
		}
		overQuota(t, "write", err)
		if q := r.used(); q.Bytes != 100*mib {
			t.Fatalf("%+v", q)
		}
	})
}

func TestMovingAnUnflushedFileInChecksTheQuota(t *testing.T) {
	r := newRig(t, "")
	r.own()
	r.limit(4096, meta.NoLimit)
	top := fstest.Paths(r.fs)
	f, err := top.Open("outside", fstest.Fresh)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt(make([]byte, 8192), 0); err != nil {
		t.Fatal(err)
	}
	overQuota(t, "rename", top.Rename("outside", "own/inside"))
}
