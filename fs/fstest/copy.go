package fstest

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"dfs/net/fault"
)

// CopyableFile is an open file of a Tree that can be copied without passing its bytes through the program.
type CopyableFile interface {
	SparseFile
	// CopyTo is copy_file_range(2): it copies n bytes from the offset "off" to the offset "at" of dst. It may copy
	// fewer, and copies none at the end.
	CopyTo(dst File, off, at, n int64) (int64, error)
}

// RunCopies runs the tests of copied ranges, each on a new file system from open.
func RunCopies(t *testing.T, open func(t *testing.T) Tree) {
	for _, c := range []Case{
		{"a range is copied exactly", testCopyRanges},
		{"a copy contains unflushed bytes", testCopyDirty},
		{"a copy and its source change independently", testCopyDiverges},
		{"holes are copied as holes", testCopyHoles},
		{"a range of a file is copied within it", testCopyWithin},
		{"invalid ranges are refused", testBadCopies},
		{"random copies, writes, holes and truncations match byte arrays", testModelCopies},
	} {
		t.Run(c.Name, func(t *testing.T) { c.Test(t, open(t)) })
	}
}

func openCopyable(t *testing.T, fs Tree, path string, f Flags) CopyableFile {
	t.Helper()
	file, ok := openSparse(t, fs, path, f).(CopyableFile)
	if !ok {
		t.Fatalf("%s cannot be copied from", path)
	}
	return file
}

// copyAll copies a range with as many calls as necessary, as programs do. It returns the number of copied bytes.
func copyAll(src CopyableFile, dst File, off, at, n int64) (int64, error) {
	for done := int64(0); ; {
		copied, err := src.CopyTo(dst, off+done, at+done, n-done)
		done += copied
		if err != nil || copied == 0 || done == n {
			return done, err
		}
	}
}

// withCopy returns dst after n bytes of src were copied from the offset "off" to the offset "at".
func withCopy(dst, src []byte, off, at, n int64) []byte {
	off = min(off, int64(len(src)))
	n = min(n, int64(len(src))-off)
	if n <= 0 {
		return dst
	}
	copied := slices.Clone(src[off : off+n])
	dst = extendedTo(dst, at+n)
	copy(dst[at:], copied)
	return dst
}

const largeSize = 300_000 // too large to be copied byte by byte

func testCopyRanges(t *testing.T, fs Tree) {
	data := SeededBytes(1, largeSize)
	writeFile(t, fs, "src", data)
	src := openCopyable(t, fs, "src", ReadOnly)
	defer src.Close()

	for _, dstSize := range []int{0, 1000, largeSize + 5000} {
		for _, c := range [][3]int64{
			{0, 0, largeSize}, {0, 0, largeSize + 1000}, {0, 0, 1}, {0, 512, 200_000}, {512, 0, 200_000},
			{100, 100, 250_000}, {100, 612, 250_001}, {1, 0, 200_000}, {4096, 8192, 131072}, {4096, 1 << 20, 262144},
			{largeSize - 100, 50, 1000}, {largeSize, 0, 10}, {largeSize + 10, 0, 10},
			{512, 1024, 131072 + 512}, {511, 511, 131072 + 514},
		} {
			what := fmt.Sprintf("%d bytes from %d to %d of %d", c[2], c[0], c[1], dstSize)
			model := SeededBytes(2, dstSize)
			writeFile(t, fs, "dst", model)
			dst := openCopyable(t, fs, "dst", ReadWrite)

			n, err := copyAll(src, dst, c[0], c[1], c[2])
			must(t, what, err)
			if want := max(0, min(c[2], largeSize-c[0])); n != want {
				t.Fatalf("%s: %d were copied, want %d", what, n, want)
			}

			model = withCopy(model, data, c[0], c[1], c[2])
			requireBytes(t, what, readAll(t, dst), model)
			must(t, "close", dst.Close())
			requireBytes(t, what+", closed", readFile(t, fs, "dst"), model)
			requireBytes(t, "the source", readFile(t, fs, "src"), data)
		}
	}
}

func testCopyDirty(t *testing.T, fs Tree) {
	data := SeededBytes(1, largeSize)
	src, dst := openCopyable(t, fs, "src", CreateOrTruncate), openCopyable(t, fs, "dst", CreateOrTruncate)
	_, err := src.WriteAt(data, 0)
	must(t, "write", err)
	_, err = dst.WriteAt(SeededBytes(2, 2*largeSize), 0)
	must(t, "write", err)

	n, err := copyAll(src, dst, 0, 1024, largeSize)
	if n != largeSize || err != nil {
		t.Fatalf("%d, %v", n, err)
	}
	want := withCopy(SeededBytes(2, 2*largeSize), data, 0, 1024, largeSize)
	requireBytes(t, "at once", readAll(t, dst), want)

	_, err = src.WriteAt(SeededBytes(3, largeSize), 0)
	must(t, "write", err)
	must(t, "close", src.Close())
	must(t, "close", dst.Close())
	requireBytes(t, "the copy", readFile(t, fs, "dst"), want)
	requireBytes(t, "the source", readFile(t, fs, "src"), SeededBytes(3, largeSize))
}

func testCopyDiverges(t *testing.T, fs Tree) {
	data := SeededBytes(1, largeSize)
	writeFile(t, fs, "a", data)
	for _, name := range []string{"b", "c"} {
		src, dst := openCopyable(t, fs, "a", ReadOnly), openCopyable(t, fs, name, CreateOrTruncate)
		_, err := copyAll(src, dst, 0, 0, largeSize)
		must(t, "copy", err)
		must(t, "close", dst.Close())
		must(t, "close", src.Close())
	}

	a, b := openCopyable(t, fs, "a", ReadWrite), openCopyable(t, fs, "b", ReadWrite)
	_, err := a.WriteAt([]byte("here"), 100_000)
	must(t, "write", err)
	must(t, "sync", a.Sync())
	requireBytes(t, "b", readAll(t, b), data)
	must(t, "punch", b.Fallocate(PunchKeep, 4096, 65536))
	must(t, "truncate", b.Truncate(200_000))
	must(t, "truncate", b.Truncate(largeSize))
	must(t, "close", a.Close())
	must(t, "close", b.Close())

	want := slices.Clone(data)
	copy(want[100_000:], "here")
	requireBytes(t, "a", readFile(t, fs, "a"), want)
	must(t, "remove", fs.Remove("a"))
	requireBytes(t, "c", readFile(t, fs, "c"), data)
	want = zeroed(zeroed(data, 4096, 65536), 200_000, largeSize)
	requireBytes(t, "b", readFile(t, fs, "b"), want)
}

func testCopyHoles(t *testing.T, fs Tree) {
	src, dst := openCopyable(t, fs, "src", CreateOrTruncate), openCopyable(t, fs, "dst", CreateOrTruncate)
	_, err := src.WriteAt(SeededBytes(1, 65536), 1<<20)
	must(t, "write", err)
	must(t, "truncate", src.Truncate(4<<20))
	_, err = dst.WriteAt(SeededBytes(2, 2<<20), 0)
	must(t, "write", err)

	n, err := copyAll(src, dst, 0, 0, 4<<20)
	if n != 4<<20 || err != nil {
		t.Fatalf("%d, %v", n, err)
	}

	requireBytes(t, "dst", readAll(t, dst), readAll(t, src))
	must(t, "close", src.Close())
	must(t, "close", dst.Close())
	requireBytes(t, "dst", readFile(t, fs, "dst"), readFile(t, fs, "src"))
}

func testCopyWithin(t *testing.T, fs Tree) {
	data := SeededBytes(1, 2*largeSize)
	writeFile(t, fs, "f", data)
	f := openCopyable(t, fs, "f", ReadWrite)

	_, err := copyAll(f, f, 512, largeSize+212, 270_000)
	must(t, "copy", err)
	data = withCopy(data, data, 512, largeSize+212, 270_000)
	_, err = copyAll(f, f, 4096, 2*largeSize+4096, 200_000)
	must(t, "copy", err)
	data = withCopy(data, data, 4096, 2*largeSize+4096, 200_000)
	requireBytes(t, "f", readAll(t, f), data)

	_, err = f.CopyTo(f, 0, 100, 200)
	requireKind(t, "a range onto itself", err, fault.Invalid)
	must(t, "close", f.Close())
	requireBytes(t, "f", readFile(t, fs, "f"), data)
}

func testBadCopies(t *testing.T, fs Tree) {
	writeFile(t, fs, "f", SeededBytes(1, 1000))
	f, g := openCopyable(t, fs, "f", ReadOnly), openCopyable(t, fs, "g", CreateOrTruncate)
	_, err := f.CopyTo(g, 0, 1<<62, 10)
	requireKind(t, "beyond the largest file", err, fault.TooBig)
	must(t, "close", f.Close())
	must(t, "close", g.Close())
}

func testModelCopies(t *testing.T, fs Tree) {
	r := newRand(t)
	const files = 3
	var f [files]CopyableFile
	var model [files][]byte
	for i := range f {
		f[i] = openCopyable(t, fs, string(rune('a'+i)), CreateOrTruncate)
	}

	history := ""
	for range *stepsFlag / 2 {
		i, j := r.IntN(files), r.IntN(files)
		off, at, n := int64(r.IntN(400_000)), int64(r.IntN(400_000)), int64(1+r.IntN(300_000))
		if r.IntN(3) > 0 {
			off, at = off&^511, at&^511
		}

		var err error
		action := r.IntN(10)
		history += fmt.Sprintf("%d: %d from %d of %d to %d of %d\n", action, n, off, i, at, j)
		switch {
		case action < 5:
			if i == j { // a longer range would overlap the part by which the file grows
				n = min(n, int64(len(model[i]))-off)
			}
			if n <= 0 || (i == j && max(off-at, at-off) < n) {
				continue
			}
			_, err = copyAll(f[i], f[j], off, at, n)
			model[j] = withCopy(model[j], model[i], off, at, n)
		case action < 7:
			data := SeededBytes(r.Uint64(), int(n))
			model[i] = extendedTo(model[i], off+n)
			copy(model[i][off:], data)
			_, err = f[i].WriteAt(data, off)
		case action < 8:
			model[i] = zeroed(model[i], off, n)
			err = f[i].Fallocate(PunchKeep, off, n)
		case action < 9:
			if off <= int64(len(model[i])) {
				model[i] = slices.Clone(model[i][:off])
			}
			model[i] = extendedTo(model[i], off)
			err = f[i].Truncate(off)
		default:
			must(t, "close", f[i].Close())
			f[i] = openCopyable(t, fs, string(rune('a'+i)), ReadWrite)
		}

		if err != nil {
			t.Fatalf("%v\n%s", err, history)
		}
		if got := readAll(t, f[j]); !bytes.Equal(got, model[j]) {
			t.Fatalf("file %d: %d bytes, want %d, or the content differs\n%s", j, len(got), len(model[j]), history)
		}
	}

	for i := range f {
		must(t, "close", f[i].Close())
		requireBytes(t, "at the end", readFile(t, fs, string(rune('a'+i))), model[i])
	}
}
