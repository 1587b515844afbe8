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
	mount := newMount(b, b.TempDir())
	ctx := b.Context()
	dir, err := mount.fs.Mkdir(ctx, vfs.Caller{}, meta.Root, "own", 0o755, nil)
	if err != nil {
		b.Fatal(err)
	}
	mount.setQuota(limit, limit)

	data := make([]byte, 4096)
	b.ReportAllocs()
	b.ResetTimer()
	for i := range b.N {
		_, opened, err := mount.fs.Create(ctx, vfs.Caller{}, dir.Inode.Ino, fmt.Sprint(i), 0o644,
			vfs.OpenMode{Write: true}, nil)
		if err == nil {
			_, err = mount.fs.Write(ctx, opened.Handle, 0, data, false)
		}
		if err == nil {
			err = mount.fs.Flush(ctx, opened.Handle)
		}
		if err != nil {
			b.Fatal(err)
		}
		mount.fs.Release(opened.Handle)
	}

	mount.fs.FlushAll(ctx)
}
