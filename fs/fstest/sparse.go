package fstest

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"dfs/fs/vfs"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// SparseFile is an open file of a Tree that supports holes.
type SparseFile interface {
	File
	// Fallocate is fallocate(2). It returns fault.Unsupported if the file system does not support the mode.
	Fallocate(what AllocMode, off, n int64) error
	// Find is lseek(2) with SEEK_DATA or SEEK_HOLE. If there is no data or hole, it returns fault.NotExist.
	Find(off int64, hole bool) (int64, error)
}

// AllocMode is a mode of Fallocate.
type AllocMode uint8

const (
	Allocate AllocMode = iota
	AllocateKeep
	PunchKeep
	Zero
	ZeroKeep
)

// RunSparse runs the tests of holes, each on a new file system from open. grain is the size of its blocks, to which it
// rounds the borders of holes. allocates says that allocating a range takes blocks.
func RunSparse(t *testing.T, grain int64, allocates bool, open func(t *testing.T) Tree) {
	for _, c := range sparseCases(grain, allocates) {
		t.Run(c.Name, func(t *testing.T) { c.Test(t, open(t)) })
	}
}

func sparseCases(grain int64, allocates bool) []Case {
	withGrain := func(test func(*testing.T, Tree, int64)) func(*testing.T, Tree) {
		return func(t *testing.T, fs Tree) { test(t, fs, grain) }
	}
	cases := []Case{
		{"a hole is punched exactly", testPunch},
		{"a range is zeroed exactly, and the file may grow", testZero},
		{"allocating grows the file, or keeps its size", testAllocate},
		{"a hole never changes the size", testPunchBeyond},
		{"holes give back their blocks", withGrain(testPunchBlocks)},
		{"blocks are counted once, flushed or not", withGrain(testBlockCounts)},
		{"seeking finds data and holes, even unflushed or truncated ones", withGrain(testSeek)},
		{"a file of a tebibyte with a block in it", withGrain(testTebibyte)},
		{"changing a range updates the timestamps", testFallocateUpdatesMtime},
		{"invalid ranges are refused", testBadRanges},
		{"random holes, writes and truncations match a byte array", testModelSparse},
	}
	if !allocates {
		cases = append(cases, Case{"allocating takes no blocks", testAllocateFree})
	}
	return cases
}

// openSparse opens a file as SparseFile.
func openSparse(t *testing.T, fs Tree, path string, f Flags) SparseFile {
	t.Helper()
	file, err := fs.Open(path, f)
	must(t, "open "+path, err)
	sparse, ok := file.(SparseFile)
	if !ok {
		t.Fatalf("%T does not support holes", file)
	}
	return sparse
}

// edgeRanges are ranges at and around the borders of blocks, for a file of 20,000 bytes.
var edgeRanges = [][2]int64{
	{0, 512}, {0, 1}, {1, 511}, {0, 20000}, {100, 100}, {500, 24}, {511, 2}, {511, 514}, {512, 512}, {512, 4096},
	{700, 3000}, {4096, 8192},
	{4095, 8194}, {4097, 8190}, {19000, 1000}, {19999, 1}, {16384, 3616}, {19900, 5000}, {20000, 10}, {30000, 512},
}

// flushStates prepare a file with different parts of its bytes flushed.
var flushStates = []struct {
	name string
	make func(t *testing.T, fs Tree, data []byte) SparseFile
}{
	{"flushed", func(t *testing.T, fs Tree, data []byte) SparseFile {
		writeFile(t, fs, "f", data)
		return openSparse(t, fs, "f", ReadWrite)
	}},
	{"dirty", func(t *testing.T, fs Tree, data []byte) SparseFile {
		f := openSparse(t, fs, "f", CreateOrTruncate)
		_, err := f.WriteAt(data, 0)
		must(t, "write", err)
		return f
	}},
	{"partly dirty", func(t *testing.T, fs Tree, data []byte) SparseFile {
		writeFile(t, fs, "f", data)
		f := openSparse(t, fs, "f", ReadWrite)
		for at := int64(300); at < int64(len(data)); at += 1700 {
			p := data[at:min(at+600, int64(len(data)))]
			for i := range p {
				p[i] ^= 0x55
			}
			_, err := f.WriteAt(p, at)
			must(t, "write", err)
		}
		return f
	}},
}

// forEachRange changes ranges of a file in every state and compares its bytes with model: at once, after closing it,
// and through another open. In the short tier, the states take turns.
func forEachRange(
	t *testing.T, fs Tree, change func(f SparseFile, off, n int64) error, model func(data []byte, off, n int64) []byte,
) {
	t.Helper()
	stride := testenv.ByTier(len(flushStates), 1, 1)
	for first, state := range flushStates {
		for i := first % stride; i < len(edgeRanges); i += stride {
			byteRange := edgeRanges[i]
			what := fmt.Sprintf("%s, %d bytes at %d", state.name, byteRange[1], byteRange[0])
			data := SeededBytes(uint64(byteRange[0]*31+byteRange[1]), 20000)
			f := state.make(t, fs, data)

			before, err := f.Stat()
			must(t, "stat", err)
			must(t, what, change(f, byteRange[0], byteRange[1]))
			data = model(data, byteRange[0], byteRange[1])
			requireBytes(t, what, readAll(t, f), data)
			after, err := f.Stat()
			must(t, "stat", err)
			if after.Size != int64(len(data)) || after.Mtime < before.Mtime {
				t.Fatalf("%s: %d bytes of %d, %d of %d", what, after.Size, after.Mtime, len(data), before.Mtime)
			}

			must(t, "close", f.Close())
			requireBytes(t, what+", closed", readFile(t, fs, "f"), data)
			must(t, "remove", fs.Remove("f"))
		}
	}
}

// zeroed returns data with a range cleared, but never longer.
func zeroed(data []byte, off, n int64) []byte {
	out := slices.Clone(data)
	clear(out[min(off, int64(len(out))):min(off+n, int64(len(out)))])
	return out
}

// extendedTo returns data extended to end.
func extendedTo(data []byte, end int64) []byte {
	return append(slices.Clone(data), make([]byte, max(0, end-int64(len(data))))...)
}

func testPunch(t *testing.T, fs Tree) {
	forEachRange(t, fs, func(f SparseFile, off, n int64) error { return f.Fallocate(PunchKeep, off, n) }, zeroed)
}

func testZero(t *testing.T, fs Tree) {
	forEachRange(t, fs, func(f SparseFile, off, n int64) error { return f.Fallocate(ZeroKeep, off, n) }, zeroed)
	forEachRange(t, fs, func(f SparseFile, off, n int64) error { return f.Fallocate(Zero, off, n) },
		func(data []byte, off, n int64) []byte { return extendedTo(zeroed(data, off, n), off+n) })
}

func testAllocate(t *testing.T, fs Tree) {
	forEachRange(t, fs, func(f SparseFile, off, n int64) error { return f.Fallocate(AllocateKeep, off, n) },
		func(data []byte, _, _ int64) []byte { return data })
	forEachRange(t, fs, func(f SparseFile, off, n int64) error { return f.Fallocate(Allocate, off, n) },
		func(data []byte, off, n int64) []byte { return extendedTo(data, off+n) })
}

func testPunchBeyond(t *testing.T, fs Tree) {
	f := openSparse(t, fs, "f", CreateOrTruncate)
	must(t, "an empty file", f.Fallocate(PunchKeep, 0, 1<<20))
	must(t, "truncate", f.Truncate(777))
	must(t, "across the end", f.Fallocate(PunchKeep, 512, 1<<30))
	st, err := f.Stat()
	must(t, "stat", err)
	if st.Size != 777 || st.Blocks != 0 {
		t.Fatalf("%d bytes in %d blocks", st.Size, st.Blocks)
	}
	must(t, "close", f.Close())
}

// requireBlocks fails the test unless the file has the wanted number of blocks.
func requireBlocks(t *testing.T, what string, f File, want int64) {
	t.Helper()
	st, err := f.Stat()
	must(t, "stat", err)
	if int64(st.Blocks) != want {
		t.Fatalf("%s: %d blocks, want %d", what, st.Blocks, want)
	}
}

func testPunchBlocks(t *testing.T, fs Tree, grain int64) {
	blocksPerGrain := grain / 512
	f := openSparse(t, fs, "f", CreateOrTruncate)
	_, err := f.WriteAt(SeededBytes(1, int(64*grain)), 0)
	must(t, "write", err)
	must(t, "sync", f.Sync())
	requireBlocks(t, "written", f, 64*blocksPerGrain)

	must(t, "punch", f.Fallocate(PunchKeep, 8*grain, 16*grain))
	requireBlocks(t, "punched", f, 48*blocksPerGrain)
	must(t, "punch", f.Fallocate(PunchKeep, 23*grain+1, 2*grain-2))
	requireBlocks(t, "punched without the edges", f, 48*blocksPerGrain)
	must(t, "punch", f.Fallocate(PunchKeep, 9*grain+1, 100))
	requireBlocks(t, "punched in a hole", f, 48*blocksPerGrain)

	_, err = f.WriteAt(SeededBytes(2, int(2*grain)), 9*grain)
	must(t, "write", err)
	must(t, "sync", f.Sync())
	requireBlocks(t, "written in the hole", f, 50*blocksPerGrain)

	must(t, "truncate", f.Truncate(10*grain+1))
	must(t, "sync", f.Sync())
	requireBlocks(t, "truncated", f, 10*blocksPerGrain)
	must(t, "punch", f.Fallocate(PunchKeep, 0, 1<<40))
	requireBlocks(t, "punched as a whole", f, 0)
	must(t, "close", f.Close())
}

func testBlockCounts(t *testing.T, fs Tree, grain int64) {
	blocksPerGrain := grain / 512
	f := openSparse(t, fs, "f", CreateOrTruncate)
	write := func(off, n int64) {
		t.Helper()
		_, err := f.WriteAt(SeededBytes(uint64(off), int(n)), off)
		must(t, "write", err)
	}

	write(0, 4*grain)
	write(0, 1)
	must(t, "sync", f.Sync())
	requireBlocks(t, "four", f, 4*blocksPerGrain)

	write(grain, grain)
	write(3*grain, 2*grain)
	write(100*grain+5, 1)
	write(100*grain+7, grain-7)
	must(t, "sync", f.Sync())
	requireBlocks(t, "two more", f, 6*blocksPerGrain)

	if grain == 512 { // other file systems allocate blocks later
		write(2*grain, 2)
		write(99*grain+100, grain)
		requireBlocks(t, "not flushed", f, 7*blocksPerGrain)
		write(99*grain, 10*grain)
		requireBlocks(t, "not flushed", f, 15*blocksPerGrain)
		must(t, "sync", f.Sync())
		requireBlocks(t, "flushed", f, 15*blocksPerGrain)
	}
	must(t, "close", f.Close())
}

func testSeek(t *testing.T, fs Tree, grain int64) {
	f := openSparse(t, fs, "f", CreateOrTruncate)
	requireFind := func(off int64, hole bool, want int64) {
		t.Helper()
		got, err := f.Find(off, hole)
		if want < 0 && KindOf(err) == fault.NotExist {
			return
		}
		if err != nil || got != want {
			t.Fatalf("from %d, hole %v: %d, %v; want %d", off, hole, got, err, want)
		}
	}

	requireFind(0, false, -1)
	requireFind(0, true, -1)
	_, err := f.WriteAt(SeededBytes(1, int(4*grain)), 16*grain)
	must(t, "write", err)
	requireFind(0, true, 0)
	requireFind(0, false, 16*grain)
	requireFind(17*grain+1, false, 17*grain+1)
	requireFind(16*grain, true, 20*grain)
	requireFind(20*grain, true, -1)

	must(t, "sync", f.Sync())
	must(t, "punch", f.Fallocate(PunchKeep, 17*grain, grain))
	requireFind(16*grain, true, 17*grain)
	requireFind(17*grain, false, 18*grain)
	must(t, "truncate", f.Truncate(19*grain+100))
	requireFind(18*grain, true, 19*grain+100)
	requireFind(19*grain+99, false, 19*grain+99)
	requireFind(19*grain+100, false, -1)

	must(t, "truncate", f.Truncate(40*grain))
	requireFind(20*grain, true, 20*grain)
	requireFind(20*grain, false, -1)
	_, err = f.WriteAt([]byte("x"), 30*grain+1)
	must(t, "write", err)
	requireFind(20*grain, false, 30*grain)
	requireFind(30*grain, true, 31*grain)
	must(t, "close", f.Close())
}

func testTebibyte(t *testing.T, fs Tree, grain int64) {
	const size = int64(1) << 40
	f := openSparse(t, fs, "f", CreateOrTruncate)
	must(t, "truncate", f.Truncate(size))
	requireBlocks(t, "empty", f, 0)

	_, err := f.WriteAt(SeededBytes(1, int(grain)), size/2)
	must(t, "write", err)
	must(t, "sync", f.Sync())
	requireBlocks(t, "with a block in it", f, grain/512)
	if at, err := f.Find(0, false); err != nil || at != size/2 {
		t.Fatalf("the data is at %d, %v", at, err)
	}
	if at, err := f.Find(size/2, true); err != nil || at != size/2+grain {
		t.Fatalf("the hole is at %d, %v", at, err)
	}

	p := make([]byte, 100)
	if n, err := f.ReadAt(p, size-100); n != 100 || err != nil || !bytes.Equal(p, make([]byte, 100)) {
		t.Fatalf("at the end: %d, %v", n, err)
	}

	must(t, "punch", f.Fallocate(PunchKeep, 0, size))
	requireBlocks(t, "punched", f, 0)
	if _, err := f.Find(0, false); KindOf(err) != fault.NotExist {
		t.Fatalf("data: %v", err)
	}
	must(t, "close", f.Close())
}

func testFallocateUpdatesMtime(t *testing.T, fs Tree) {
	writeFile(t, fs, "f", SeededBytes(1, 10000))
	for _, mode := range []AllocMode{PunchKeep, Zero, ZeroKeep, Allocate, AllocateKeep} {
		for _, byteRange := range [][2]int64{{0, 4096}, {0, 4096}, {100, 50}, {9000, 5000}} {
			must(t, "utimes", fs.Chtimes("f", 1e9))
			f := openSparse(t, fs, "f", ReadWrite)
			must(t, "fallocate", f.Fallocate(mode, byteRange[0], byteRange[1]))
			must(t, "close", f.Close())
			st, err := fs.Stat("f")
			must(t, "stat", err)
			if st.Mtime == 1e9 {
				t.Fatalf("mode %d, %d bytes at %d: the mtime did not change", mode, byteRange[1], byteRange[0])
			}
		}
	}
}

func testBadRanges(t *testing.T, fs Tree) {
	f := openSparse(t, fs, "f", CreateOrTruncate)
	for _, mode := range []AllocMode{PunchKeep, Zero, ZeroKeep, Allocate, AllocateKeep} {
		requireKind(t, "an empty range", f.Fallocate(mode, 0, 0), fault.Invalid)
		requireKind(t, "before the start", f.Fallocate(mode, -1, 10), fault.Invalid)
		requireKind(t, "less than nothing", f.Fallocate(mode, 0, -1), fault.Invalid)
		requireKind(t, "too large", f.Fallocate(mode, 1<<62, 1<<62), fault.TooBig)
	}
	must(t, "close", f.Close())
}

func testAllocateFree(t *testing.T, fs Tree) {
	f := openSparse(t, fs, "f", CreateOrTruncate)
	must(t, "allocate", f.Fallocate(Allocate, 0, 10<<20))
	must(t, "allocate", f.Fallocate(AllocateKeep, 5<<20, 10<<20))
	must(t, "zero", f.Fallocate(Zero, 5<<20, 10<<20))
	must(t, "sync", f.Sync())
	requireBlocks(t, "allocated", f, 0)
	must(t, "close", f.Close())
}

func testModelSparse(t *testing.T, fs Tree) {
	r := newRand(t)
	var model []byte
	f := openSparse(t, fs, "f", CreateOrTruncate)

	history := ""
	for range *stepsFlag {
		var err error
		off, n := int64(randomOffset(r)), int64(1+r.IntN(9000))
		if r.IntN(3) == 0 {
			off, n = off&^511, (n+511)&^511
		}

		action := r.IntN(12)
		switch {
		case action < 4:
			data := SeededBytes(r.Uint64(), int(n))
			model = extendedTo(model, off+n)
			copy(model[off:], data)
			_, err = f.WriteAt(data, off)
		case action < 5:
			if off <= int64(len(model)) {
				model = slices.Clone(model[:off])
			}
			model = extendedTo(model, off)
			err = f.Truncate(off)
		case action < 7:
			model = zeroed(model, off, n)
			err = f.Fallocate(PunchKeep, off, n)
		case action < 8:
			model = extendedTo(zeroed(model, off, n), off+n)
			err = f.Fallocate(Zero, off, n)
		case action < 9:
			model = zeroed(model, off, n)
			err = f.Fallocate(ZeroKeep, off, n)
		case action < 10:
			model = extendedTo(model, off+n)
			err = f.Fallocate(Allocate, off, n)
		case action < 11:
			err = f.Sync()
		default:
			must(t, "close", f.Close())
			f = openSparse(t, fs, "f", ReadWrite)
		}

		history += fmt.Sprintf("%d: %d at %d\n", action, n, off)
		if err != nil {
			t.Fatalf("%v\n%s", err, history)
		}
		if got := readAll(t, f); !bytes.Equal(got, model) {
			t.Fatalf("%d bytes, want %d, or the content differs\n%s", len(got), len(model), history)
		}
	}

	must(t, "close", f.Close())
	requireBytes(t, "at the end", readFile(t, fs, "f"), model)
}

// Fallocate implements SparseFile.
func (f *pathFile) Fallocate(mode AllocMode, off, n int64) error {
	vfsModes := map[AllocMode]vfs.FallocateMode{
		Allocate:     vfs.Allocate,
		AllocateKeep: vfs.Allocate,
		PunchKeep:    vfs.Punch,
		Zero:         vfs.Zero,
		ZeroKeep:     vfs.Zero,
	}
	keepSize := mode == AllocateKeep || mode == PunchKeep || mode == ZeroKeep
	return f.fs.Fallocate(ctx, f.h, vfsModes[mode], off, n, keepSize, false)
}

// Find implements SparseFile.
func (f *pathFile) Find(off int64, hole bool) (int64, error) { return f.fs.Seek(ctx, f.h, off, hole) }

// CopyTo implements CopyableFile.
func (f *pathFile) CopyTo(dst File, off, at, n int64) (int64, error) {
	return f.fs.CopyRange(ctx, f.h, off, dst.(*pathFile).h, at, n, false)
}
