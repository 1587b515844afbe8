package vfs_test

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

const windowBytes = blockstore.MaxBlocks * blockstore.Size

func extentMapOf(t *testing.T, d *fstest.Drive, ino meta.Ino) extent.Map {
	t.Helper()
	v, err := d.Meta.At(0)
	must(t, err)
	defer v.Close()
	m, err := v.Extents(ino, 0, meta.SizeMax)
	must(t, err)
	return m
}

func readBytes(t *testing.T, fs *vfs.FS, ino meta.Ino, size int) []byte {
	t.Helper()
	opened, err := fs.Open(bg, ino, vfs.OpenMode{Read: true})
	must(t, err)
	defer fs.Release(opened.Handle)
	p := make([]byte, size)
	n, err := fs.Read(bg, opened.Handle, 0, p)
	must(t, err)
	return p[:n]
}

// Scattered small writes are stored with one put, for any unit of the layout, and read back correctly.
func TestScatteredWritesAreGathered(t *testing.T) {
	for _, unit := range []uint32{0, 64, 100} {
		d := fstest.NewDrive(t, vfs.Options{DirtyBytes: 1 << 30})
		ino, h := createFile(t, d.FS, "f")
		_, err := d.FS.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetLayout, Layout: placement.Layout{UnitBlocks: unit}})
		must(t, err)

		want := make([]byte, 2*windowBytes)
		rng := rand.New(rand.NewPCG(1, uint64(unit)))
		write := func(off, n int) {
			p := bytes.Repeat([]byte{byte(1 + rng.IntN(255))}, n)
			copy(want[off:], p)
			_, err := d.FS.Write(bg, h, int64(off), p, false)
			must(t, err)
		}

		write(0, 2*windowBytes)
		must(t, d.FS.Flush(bg, h))

		before, _ := d.Blocks.Counts()
		for range 60 {
			write(rng.IntN(2*windowBytes/4096)*4096, 4096)
		}
		must(t, d.FS.Flush(bg, h))
		if after, _ := d.Blocks.Counts(); after-before != 1 {
			t.Errorf("unit %d: %d puts", unit, after-before)
		}

		for range 40 { // ragged ones too
			write(rng.IntN(2*windowBytes-9000), 1+rng.IntN(9000))
		}
		must(t, d.FS.Flush(bg, h))
		if !bytes.Equal(readBytes(t, d.FS, ino, len(want)), want) {
			t.Errorf("unit %d: other bytes than were written", unit)
		}
		must(t, extentMapOf(t, d, ino).Check())
	}
}

// If a block from which a gathered extent was completed has changed, the whole extent is written again. No extent
// remains of which the map uses only some blocks.
func TestConflictRewritesTheWholeGatheredExtent(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	other := d.NewPlainFS(vfs.Options{})
	ino, h := createFile(t, d.FS, "f")
	_, err := d.FS.Write(bg, h, 0, make([]byte, 1<<20), false)
	must(t, err)
	must(t, d.FS.Flush(bg, h))

	otherOpened, err := other.Open(bg, ino, readWrite)
	must(t, err)
	writeString(t, d.FS, h, 0, "1") // ragged
	_, err = d.FS.Write(bg, h, 8192, bytes.Repeat([]byte{7}, 4096), false)
	must(t, err)
	writeString(t, other, otherOpened.Handle, 7, "2")

	isFirstWrite := true
	d.Blocks.OnWrite = func([]byte) error {
		if isFirstWrite {
			isFirstWrite = false
			return other.Flush(bg, otherOpened.Handle)
		}
		return nil
	}

	must(t, d.FS.Flush(bg, h))
	got := readBytes(t, other, ino, 1<<20)
	if got[0] != '1' || got[7] != '2' || got[8192] != 7 {
		t.Fatalf("got %q %q %d", got[0], got[7], got[8192])
	}

	m := extentMapOf(t, d, ino)
	a, _ := m.Find(0)
	b, _ := m.Find(8192)
	if a.Span.Extent != b.Span.Extent {
		t.Errorf("half of the first extent stayed: %v %v", a.Span, b.Span)
	}
}

// If the bytes of an fsync fit into one put, the same request syncs them, and no further sync follows.
func TestSmallFsyncNeedsOneRequest(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	_, h := createFile(t, d.FS, "f")
	writeString(t, d.FS, h, 0, "a")
	must(t, d.FS.Fsync(bg, h))
	syncs := 0
	d.Blocks.OnSync = func([]placement.ExtentLocation) { syncs++ }

	syncedBefore := d.Blocks.SyncedWrites()
	for i := range 5 {
		writeString(t, d.FS, h, int64(i)*4096, "b")
		must(t, d.FS.Fsync(bg, h))
	}
	if n := d.Blocks.SyncedWrites() - syncedBefore; n != 5 || syncs != 5 {
		t.Errorf("%d puts were synced, with %d syncs in all", n, syncs)
	}
}

// Writes that replace more extents than one op may are committed by several ops.
func TestFlushReplacesMoreExtentsThanOneOpHolds(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{DirtyBytes: 1 << 30})
	setUnit := func(ino meta.Ino, blocks uint32) {
		_, err := d.FS.Setattr(bg, ino,
			meta.SetAttr{Mask: meta.SetLayout, Layout: placement.Layout{UnitBlocks: blocks}})
		must(t, err)
	}

	setUnit(meta.Root, 1)
	ino, h := createFile(t, d.FS, "f")
	writeString(t, d.FS, h, 0, string(make([]byte, 2*windowBytes)))
	must(t, d.FS.Flush(bg, h))
	d.FS.FlushAll(bg) // then the file is not delegated, and attributes apply at once
	setUnit(ino, 0)

	want := make([]byte, 2*windowBytes)
	for off := 0; off < len(want); off += windowBytes { // no window is full
		p := bytes.Repeat([]byte{1}, windowBytes-blockstore.Size)
		copy(want[off:], p)
		writeString(t, d.FS, h, int64(off), string(p))
	}
	must(t, d.FS.Flush(bg, h))

	if count := len(extentMapOf(t, d, ino)); count != 4 {
		t.Errorf("%d pieces: two new ones, and a block behind each", count)
	}
	if got := readBytes(t, d.FS, ino, len(want)); !bytes.Equal(got, want) {
		t.Fatal("it does not read back as written")
	}
}

// Partly written blocks that are close together in one extent are completed with one request.
func TestNearbyPartialBlocksShareOneRead(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	ino, h := createFile(t, d.FS, "f")
	want := bytes.Repeat([]byte("0123456789abcdef"), 64<<10)
	writeString(t, d.FS, h, 0, string(want))
	must(t, d.FS.Flush(bg, h))

	_, before := d.Blocks.Counts()
	for off := 100; off < len(want); off += 5000 {
		writeString(t, d.FS, h, int64(off), "new")
		copy(want[off:], "new")
	}
	must(t, d.FS.Flush(bg, h))

	if _, reads := d.Blocks.Counts(); reads-before != 1 {
		t.Errorf("%d reads", reads-before)
	}
	if !bytes.Equal(readBytes(t, d.FS, ino, len(want)), want) {
		t.Error("other bytes than were written")
	}
}

// If another mount has changed one of many partly written blocks, only that one is read again.
func TestConflictRereadsOnlyTheChangedBlock(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	other := d.NewPlainFS(vfs.Options{})
	ino, h := createFile(t, d.FS, "f")
	_, err := d.FS.Write(bg, h, 0, make([]byte, 1<<20), false)
	must(t, err)
	must(t, d.FS.Flush(bg, h))

	const blocks, distance = 20, 40 << 10 // too far to be read together
	for i := range int64(blocks) {
		writeString(t, d.FS, h, i*distance, "1")
	}
	otherOpened, err := other.Open(bg, ino, readWrite)
	must(t, err)
	_, err = other.Write(bg, otherOpened.Handle, 3*distance, bytes.Repeat([]byte("2"), blockstore.Size), false)
	must(t, err)

	isFirstWrite := true
	d.Blocks.OnWrite = func([]byte) error {
		if isFirstWrite {
			isFirstWrite = false
			return other.Flush(bg, otherOpened.Handle)
		}
		return nil
	}

	_, before := d.Blocks.Counts()
	must(t, d.FS.Flush(bg, h))
	if _, after := d.Blocks.Counts(); after-before != blocks+1 {
		t.Errorf("%d reads, want %d", after-before, blocks+1)
	}
	if got := readBytes(t, other, ino, 1<<20); string(got[3*distance:3*distance+3]) != "122" || got[4*distance] != '1' {
		t.Errorf("got %q %q", got[3*distance:3*distance+3], got[4*distance])
	}
}

// A mount reports a window to which it has committed many pieces.
func TestFragmentedWindowsOfAFlushAreReported(t *testing.T) {
	var windows []int64
	d := fstest.NewDrive(t, vfs.Options{
		FragmentsMax: 10,
		Fragmented:   func(_ meta.Ino, off int64) { windows = append(windows, off) },
	})
	_, h := createFile(t, d.FS, "f")
	for i := range int64(15) {
		writeString(t, d.FS, h, windowBytes+i*4096, "1")
	}
	must(t, d.FS.Flush(bg, h))
	if len(windows) != 1 || windows[0] != windowBytes {
		t.Errorf("reported: %v", windows)
	}
}
