package fstest

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"

	"dfs/net/fault"
	"dfs/net/testenv"
)

var fileCases = []Case{
	{"a file of each size reads back as written", testFileSizes},
	{"overwriting the head of a file leaves the rest", testOverwriteHead},
	{"overwriting the middle of a file leaves the rest", testOverwriteMiddle},
	{"small writes at odd offsets add up", testSmallWrites},
	{"a gap reads as zeros and takes no blocks", testSparse},
	{"a file truncated and extended again reads zeros there", testRegrow},
	{"opening with truncation empties the file", testOpenTrunc},
	{"written bytes can be read before the flush", testReadOwnWrites},
	{"two handles of a file see each other's writes", testTwoHandles},
	{"appends go to the end, from every handle", testAppend},
	{"a file unlinked while open lives until it is closed", testUnlinkOpen},
	{"attributes set while a file is open stay", testAttrsOpen},
	{"reading beyond the end gives nothing", testBeyondEnd},
	{"writing to a directory is refused", testWriteDir},
}

// SeededBytes returns n bytes that depend only on seed.
func SeededBytes(seed uint64, n int) []byte {
	b := make([]byte, n)
	r := rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8), byte(seed >> 16)})
	r.Read(b)
	return b
}

// writeFile creates a file with the given content.
func writeFile(t *testing.T, fs Tree, path string, data []byte) {
	t.Helper()
	f, err := fs.Open(path, CreateOrTruncate)
	must(t, "open "+path, err)
	if len(data) > 0 {
		_, err = f.WriteAt(data, 0)
		must(t, "write "+path, err)
	}
	must(t, "close "+path, f.Close())
}

// readFile returns the content of a file.
func readFile(t *testing.T, fs Tree, path string) []byte {
	t.Helper()
	f, err := fs.Open(path, ReadOnly)
	must(t, "open "+path, err)
	defer f.Close()
	return readAll(t, f)
}

func readAll(t *testing.T, f File) []byte {
	t.Helper()
	var r io.Reader = io.NewSectionReader(f, 0, 1<<40)
	if !testenv.All() { // io.ReadAll makes many small calls
		r = bufio.NewReaderSize(r, 50_000)
	}
	data, err := io.ReadAll(r)
	must(t, "read", err)
	return data
}

// requireBytes fails the test if the contents differ, and reports the first difference.
func requireBytes(t *testing.T, what string, got, want []byte) {
	t.Helper()
	if bytes.Equal(got, want) {
		return
	}
	at := 0
	for at < min(len(got), len(want)) && got[at] == want[at] {
		at++
	}
	t.Fatalf("%s: %d bytes, want %d; they differ from byte %d on", what, len(got), len(want), at)
}

var boundarySizes = []int{0, 1, 511, 512, 513, 4095, 4096, 4097, 4<<20 - 1, 4 << 20, 4<<20 + 1}

func testFileSizes(t *testing.T, fs Tree) {
	for _, n := range boundarySizes {
		name := fmt.Sprintf("f%d", n)
		data := SeededBytes(uint64(n), n)
		writeFile(t, fs, name, data)
		requireBytes(t, name, readFile(t, fs, name), data)
		st, err := fs.Stat(name)
		must(t, "stat", err)
		if st.Size != int64(n) || st.Blocks != uint64(n+511)/512 {
			t.Fatalf("%d bytes: size %d, %d blocks", n, st.Size, st.Blocks)
		}
	}
}

func testOverwriteHead(t *testing.T, fs Tree)   { checkOverwrite(t, fs, 0) }
func testOverwriteMiddle(t *testing.T, fs Tree) { checkOverwrite(t, fs, 1000) }

func checkOverwrite(t *testing.T, fs Tree, off int) {
	for _, n := range []int{1, 511, 512, 513, 5000} {
		data := SeededBytes(1, 20000)
		writeFile(t, fs, "f", data)

		f, err := fs.Open("f", ReadWrite)
		must(t, "open", err)
		patch := SeededBytes(2, n)
		_, err = f.WriteAt(patch, int64(off))
		must(t, "write", err)
		must(t, "close", f.Close())

		copy(data[off:], patch)
		requireBytes(t, fmt.Sprintf("%d bytes at %d", n, off), readFile(t, fs, "f"), data)
	}
}

func testSmallWrites(t *testing.T, fs Tree) {
	data := SeededBytes(3, 10007)
	f, err := fs.Open("f", CreateOrTruncate)
	must(t, "open", err)
	for off := 0; off < len(data); off += 101 {
		_, err := f.WriteAt(data[off:min(off+101, len(data))], int64(off))
		must(t, "write", err)
		if off%1010 == 0 {
			must(t, "sync", f.Sync())
		}
	}
	must(t, "close", f.Close())
	requireBytes(t, "f", readFile(t, fs, "f"), data)
}

func testSparse(t *testing.T, fs Tree) {
	f, err := fs.Open("f", CreateOrTruncate)
	must(t, "open", err)
	_, err = f.WriteAt([]byte("tail"), 10<<20)
	must(t, "write", err)
	must(t, "close", f.Close())

	want := make([]byte, 10<<20+4)
	copy(want[10<<20:], "tail")
	requireBytes(t, "f", readFile(t, fs, "f"), want)
	st, err := fs.Stat("f")
	must(t, "stat", err)
	if st.Blocks > 8 {
		t.Fatalf("4 bytes after a hole take %d blocks", st.Blocks)
	}
}

func testRegrow(t *testing.T, fs Tree) {
	for _, cutSize := range []int64{0, 1, 100, 511, 512, 513, 5000} {
		for _, growBy := range []string{"truncate", "write"} {
			data := SeededBytes(4, 10000)
			writeFile(t, fs, "f", data)
			must(t, "cut", fs.Truncate("f", cutSize))
			clear(data[cutSize:])
			if growBy == "truncate" {
				must(t, "grow", fs.Truncate("f", 10000))
			} else {
				f, err := fs.Open("f", ReadWrite)
				must(t, "open", err)
				_, err = f.WriteAt([]byte("x"), 9999)
				must(t, "write", err)
				must(t, "close", f.Close())
				data[9999] = 'x'
			}
			requireBytes(t, fmt.Sprintf("cut at %d, grown by %s", cutSize, growBy), readFile(t, fs, "f"), data)
		}
	}
}

func testOpenTrunc(t *testing.T, fs Tree) {
	writeFile(t, fs, "f", SeededBytes(5, 5000))
	writeFile(t, fs, "f", []byte("new"))
	requireBytes(t, "f", readFile(t, fs, "f"), []byte("new"))
	writeFile(t, fs, "f", nil)
	requireBytes(t, "f", readFile(t, fs, "f"), nil)
}

func testReadOwnWrites(t *testing.T, fs Tree) {
	data := SeededBytes(6, 9000)
	writeFile(t, fs, "f", data)
	f, err := fs.Open("f", ReadWrite)
	must(t, "open", err)
	defer f.Close()

	_, err = f.WriteAt(SeededBytes(7, 3000), 700)
	must(t, "write", err)
	copy(data[700:], SeededBytes(7, 3000))
	requireBytes(t, "before the flush", readAll(t, f), data)

	_, err = f.WriteAt([]byte("end"), 12000)
	must(t, "write", err)
	data = append(data, make([]byte, 3000)...)
	data = append(data, "end"...)
	requireBytes(t, "grown, before the flush", readAll(t, f), data)
	st, err := f.Stat()
	must(t, "stat", err)
	if st.Size != int64(len(data)) {
		t.Fatalf("size %d, want %d", st.Size, len(data))
	}

	must(t, "sync", f.Sync())
	requireBytes(t, "after the flush", readAll(t, f), data)
}

func testTwoHandles(t *testing.T, fs Tree) {
	writeFile(t, fs, "f", []byte("aaaaaa"))
	a, err := fs.Open("f", ReadWrite)
	must(t, "open", err)
	defer a.Close()
	b, err := fs.Open("f", ReadWrite)
	must(t, "open", err)
	defer b.Close()

	_, err = a.WriteAt([]byte("bb"), 2)
	must(t, "write", err)
	requireBytes(t, "from the other handle", readAll(t, b), []byte("aabbaa"))
}

func testAppend(t *testing.T, fs Tree) {
	var data []byte
	a, err := fs.Open("log", CreateOrAppend)
	must(t, "open", err)
	b, err := fs.Open("log", CreateOrAppend)
	must(t, "open", err)

	for i := range 40 {
		f := a
		if i%3 == 0 {
			f = b
		}
		line := fmt.Appendf(nil, "line %d\n", i*i*i)
		must(t, "append", f.Append(line))
		data = append(data, line...)
		if i%7 == 0 {
			st, err := fs.Stat("log")
			must(t, "stat", err)
			if st.Size != int64(len(data)) {
				t.Fatalf("after %d lines: size %d, want %d", i+1, st.Size, len(data))
			}
		}
		if i == 20 {
			must(t, "close", a.Close())
			requireBytes(t, "between", readFile(t, fs, "log"), data)
			a, err = fs.Open("log", CreateOrAppend)
			must(t, "open", err)
		}
	}

	must(t, "close", a.Close())
	must(t, "close", b.Close())
	requireBytes(t, "log", readFile(t, fs, "log"), data)
}

func testUnlinkOpen(t *testing.T, fs Tree) {
	data := SeededBytes(8, 3000)
	writeFile(t, fs, "f", data)
	f, err := fs.Open("f", ReadWrite)
	must(t, "open", err)

	must(t, "unlink", fs.Remove("f"))
	_, err = fs.Stat("f")
	requireKind(t, "stat of the name", err, fault.NotExist)
	requireBytes(t, "unlinked", readAll(t, f), data)

	_, err = f.WriteAt([]byte("more"), 3000)
	must(t, "write", err)
	requireBytes(t, "unlinked and written", readAll(t, f), append(data, "more"...))
	must(t, "sync", f.Sync())
	requireBytes(t, "unlinked and flushed", readAll(t, f), append(data, "more"...))
	st, err := f.Stat()
	must(t, "stat", err)
	if st.Nlink != 0 {
		t.Fatalf("%d links", st.Nlink)
	}

	must(t, "close", f.Close())
	writeFile(t, fs, "f", []byte("another"))
	requireBytes(t, "the new file", readFile(t, fs, "f"), []byte("another"))
}

func testAttrsOpen(t *testing.T, fs Tree) {
	f, err := fs.Open("f", CreateOrTruncate)
	must(t, "create", err)
	_, err = f.WriteAt([]byte("data"), 0)
	must(t, "write", err)
	must(t, "chmod", fs.Chmod("f", 0o600))
	must(t, "utimes", fs.Chtimes("f", 1e18))

	checkAttrs := func(when string) {
		t.Helper()
		st, err := fs.Stat("f")
		must(t, "stat", err)
		if st.Perm != 0o600 || st.Mtime != 1e18 || st.Size != 4 {
			t.Fatalf("%s: %o, mtime %d, size %d", when, st.Perm, st.Mtime, st.Size)
		}
	}

	checkAttrs("while open")
	must(t, "close", f.Close())
	checkAttrs("after close")
	requireBytes(t, "f", readFile(t, fs, "f"), []byte("data"))
	checkAttrs("after reading")
}

func testBeyondEnd(t *testing.T, fs Tree) {
	writeFile(t, fs, "f", []byte("short"))
	f, err := fs.Open("f", ReadOnly)
	must(t, "open", err)
	defer f.Close()

	p := make([]byte, 10)
	if n, err := f.ReadAt(p, 5); n != 0 || err != io.EOF {
		t.Fatalf("at the end: %d, %v", n, err)
	}
	if n, err := f.ReadAt(p, 1<<40); n != 0 || err != io.EOF {
		t.Fatalf("far beyond: %d, %v", n, err)
	}
	if n, err := f.ReadAt(p, 3); n != 2 || err != io.EOF {
		t.Fatalf("across the end: %d, %v", n, err)
	}
}

func testWriteDir(t *testing.T, fs Tree) {
	must(t, "mkdir", fs.Mkdir("d"))
	_, err := fs.Open("d", ReadWrite)
	requireKind(t, "open for writing", err, fault.IsDir)
	requireKind(t, "truncate", fs.Truncate("d", 0), fault.IsDir)
}
