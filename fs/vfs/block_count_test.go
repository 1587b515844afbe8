package vfs_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/testenv"
)

// blockModel models a file as the set of its blocks that are not holes.
type blockModel struct {
	size   int64
	blocks map[int64]bool
}

func (b *blockModel) write(off, n int64) {
	for at := off / 512; at*512 < off+n; at++ {
		b.blocks[at] = true
	}
	b.size = max(b.size, off+n)
}

func (b *blockModel) truncate(size int64) {
	maps.DeleteFunc(b.blocks, func(at int64, _ bool) bool { return at*512 >= size })
	b.size = size
}

func (b *blockModel) punch(off, n int64) {
	maps.DeleteFunc(b.blocks, func(at int64, _ bool) bool { return at*512 >= off && at*512+512 <= off+n })
}

// A file's number of blocks is exact, flushed or not.
func TestBlockCountMatchesModel(t *testing.T) {
	ops := []string{"truncate", "punch", "flush", "append", "fsync", "copy", "write", "write", "write",
		"write", "write"}
	for seed := range testenv.Seeds(t, testenv.ByTier(40, 200, 200)) {
		r := rand.New(rand.NewPCG(seed, 3))
		fs, other, _, _ := newGatedMounts(t, vfs.Options{})
		ino, h := createFile(t, fs, "f")
		if seed%2 == 0 { // it is not delegated
			must(t, fs.AnswerRecall(bg, ino))
		}

		_, src := createFile(t, fs, "src") // 150 blocks, a hole of 100, 150 blocks
		for _, at := range []int64{0, 250 * 512} {
			_, err := fs.Write(bg, src, at, make([]byte, 150*512), false)
			must(t, err)
		}

		opened, err := fs.Open(bg, ino, vfs.OpenMode{Write: true, Append: true})
		must(t, err)
		want := blockModel{blocks: map[int64]bool{}}
		var history []string

		for range 40 {
			off, n := r.Int64N(12000), 1+r.Int64N(3000)
			if r.IntN(3) == 0 {
				off, n = off&^511, (n+511)&^511
			}

			op := ops[r.IntN(len(ops))]
			switch op {
			case "truncate":
				_, err = fs.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetSize, Size: off})
				want.truncate(off)
			case "punch":
				err = fs.Fallocate(bg, h, vfs.Punch, off, n, true, false)
				want.punch(off, n)
			case "flush":
				err = fs.Flush(bg, h)
			case "append":
				_, err = fs.Write(bg, opened.Handle, 0, make([]byte, n), false)
				want.write(want.size, n)
			case "fsync":
				err = fs.Fsync(bg, h)
			case "copy":
				from := r.Int64N(200) * 512
				off, n = off&^511, 65<<10+n&^511
				_, err = fs.CopyRange(bg, src, from, h, off, n, false)
				for at := range n / 512 {
					if k := from/512 + at; k < 150 || k >= 250 {
						want.blocks[off/512+at] = true
					} else {
						delete(want.blocks, off/512+at)
					}
				}
				want.size = max(want.size, off+n)
			default:
				_, err = fs.Write(bg, h, off, make([]byte, n), false)
				want.write(off, n)
			}
			must(t, err)
			history = append(history, fmt.Sprintf("%s %d+%d", op, off, n))

			attr, err := fs.Getattr(bg, ino)
			must(t, err)
			if last := want.size / 512; op == "truncate" && want.blocks[last] &&
				int(attr.Inode.Blocks) == len(want.blocks)-1 {
				delete(want.blocks, last) // the truncation removed everything that was written
			}
			if attr.Inode.Blocks != uint64(len(want.blocks)) || attr.Inode.Size != want.size {
				t.Fatalf("seed %d: %d blocks of %d bytes, want %d of %d: %v after %q", seed, attr.Inode.Blocks,
					attr.Inode.Size, len(want.blocks), want.size, slices.Sorted(maps.Keys(want.blocks)), history)
			}
		}

		must(t, fs.Flush(bg, h))
		if attr, err := other.Getattr(bg, ino); err != nil || attr.Inode.Blocks != uint64(len(want.blocks)) {
			t.Fatalf("seed %d: %d blocks on another mount, want %d, %v", seed, attr.Inode.Blocks, len(want.blocks), err)
		}
	}
}

// The number of blocks is exact for any distance between the writes.
func TestBlockCountIsExactForScatteredWrites(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	ino, h := createFile(t, d.FS, "f")
	const windows = 1500
	for _, state := range []string{"new", "written again", "beside what is there"} {
		at := int64(0)
		want := uint64(windows)
		if state == "beside what is there" {
			at = 512
			want = 2 * windows
		}
		for w := range int64(windows) {
			writeString(t, d.FS, h, w*4<<20+at, "x")
		}
		if attr, err := d.FS.Getattr(bg, ino); err != nil || attr.Inode.Blocks != want {
			t.Errorf("%s: %d blocks, want %d, %v", state, attr.Inode.Blocks, want, err)
		}
		must(t, d.FS.Flush(bg, h))
	}
}
