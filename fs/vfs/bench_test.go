package vfs_test

import (
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// The benchmarks measure only this package: metadata and blocks are in memory, and there is no kernel.

func BenchmarkCreate(b *testing.B) {
	d := fstest.NewDrive(b, vfs.Options{})
	for i := range b.N {
		_, opened, err := d.FS.Create(bg, vfs.Caller{}, meta.Root, strconv.Itoa(i), 0o644,
			vfs.OpenMode{Write: true}, nil)
		if err == nil {
			err = d.FS.Flush(bg, opened.Handle)
		}
		if err != nil {
			b.Fatal(err)
		}
		d.FS.Release(opened.Handle)
	}
}

func BenchmarkSmallFiles(b *testing.B) {
	d := fstest.NewDrive(b, vfs.Options{})
	p := make([]byte, 4096)
	b.SetBytes(int64(len(p)))
	for i := range b.N {
		_, opened, err := d.FS.Create(bg, vfs.Caller{}, meta.Root, strconv.Itoa(i), 0o644,
			vfs.OpenMode{Write: true}, nil)
		if err == nil {
			_, err = d.FS.Write(bg, opened.Handle, 0, p, false)
		}
		if err == nil {
			err = d.FS.Flush(bg, opened.Handle)
		}
		if err != nil {
			b.Fatal(err)
		}
		d.FS.Release(opened.Handle)
	}
}

// benchmarkWrite writes pieces of size bytes at the offsets from nextIndex, in a file of 256 MiB.
func benchmarkWrite(b *testing.B, size int64, nextIndex func(i int) int64) {
	const fileSize = 256 << 20
	d := fstest.NewDrive(b, vfs.Options{})
	_, opened, err := d.FS.Create(bg, vfs.Caller{}, meta.Root, "f", 0o644, vfs.OpenMode{Write: true}, nil)
	if err != nil {
		b.Fatal(err)
	}
	p := make([]byte, size)
	b.SetBytes(size)
	for i := range b.N {
		if _, err := d.FS.Write(bg, opened.Handle, nextIndex(i)*size%fileSize, p, false); err != nil {
			b.Fatal(err)
		}
	}
	if err := d.FS.Flush(bg, opened.Handle); err != nil {
		b.Fatal(err)
	}
}

func BenchmarkSequentialWrite(b *testing.B) {
	benchmarkWrite(b, 128<<10, func(i int) int64 { return int64(i) })
}

func BenchmarkRandomWrite(b *testing.B) {
	r := rand.New(rand.NewPCG(1, 2))
	benchmarkWrite(b, 4096, func(int) int64 { return r.Int64N(1 << 16) })
}

// BenchmarkTinyWrites writes 8 bytes at scattered offsets of a file of 64 MiB. A request for a block takes 50 us.
func BenchmarkTinyWrites(b *testing.B) {
	d := fstest.NewDrive(b, vfs.Options{})
	_, opened, err := d.FS.Create(bg, vfs.Caller{}, meta.Root, "f", 0o644, vfs.OpenMode{Write: true}, nil)
	p := make([]byte, 1<<20)
	for i := int64(0); err == nil && i < 64; i++ {
		_, err = d.FS.Write(bg, opened.Handle, i<<20, p, false)
	}
	if err == nil {
		err = d.FS.Flush(bg, opened.Handle)
	}
	if err != nil {
		b.Fatal(err)
	}

	d.Blocks.OnRead = func(blockstore.Span) error {
		time.Sleep(50 * time.Microsecond)
		return nil
	}

	r := rand.New(rand.NewPCG(1, 2))
	b.ResetTimer()
	for range b.N {
		if _, err := d.FS.Write(bg, opened.Handle, r.Int64N(64<<20-8), p[:8], false); err != nil {
			b.Fatal(err)
		}
	}
	if err := d.FS.Flush(bg, opened.Handle); err != nil {
		b.Fatal(err)
	}
}
