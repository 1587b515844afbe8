package delegate_test

import (
	"fmt"
	"testing"

	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// BenchmarkSmallFiles creates, writes and closes files of 4 KiB in a delegated directory.
func BenchmarkSmallFiles(b *testing.B) {
	b.Run("plain", func(b *testing.B) { benchmarkSmallFiles(b, meta.NoLimit) })
	b.Run("quota", func(b *testing.B) { benchmarkSmallFiles(b, 1<<40) })
}

func benchmarkSmallFiles(b *testing.B, limit int64) {
	r := newMount(b, b.TempDir())
	bg := b.Context()
	dir, err := r.fs.Mkdir(bg, vfs.Caller{}, meta.Root, "own", 0o755, nil)
	if err != nil {
		b.Fatal(err)
	}
	r.setQuota(limit, limit)

	data := make([]byte, 4096)
	b.ReportAllocs()
	b.ResetTimer()
	for i := range b.N {
		_, o, err := r.fs.Create(bg, vfs.Caller{}, dir.Inode.Ino, fmt.Sprint(i), 0o644, vfs.OpenMode{Write: true}, nil)
		if err == nil {
			_, err = r.fs.Write(bg, o.Handle, 0, data, false)
		}
		if err == nil {
			err = r.fs.Flush(bg, o.Handle)
		}
		if err != nil {
			b.Fatal(err)
		}
		r.fs.Release(o.Handle)
	}

	r.fs.FlushAll(bg)
}
