package meta

import (
	"context"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/kv"
	"dfs/blockstore/kv/badger"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/extent"
	"dfs/net/cluster"
	"dfs/net/testenv"
)

// TestMetadataCost measures what a map with so many extents costs every peer: the bytes of keys and values, and of
// badger's tables. DESIGN.md quotes the output of `DFS_ALL=1 go test -v -run TestMetadataCost ./fs/meta`.
func TestMetadataCost(t *testing.T) {
	for _, tc := range []struct {
		name     string
		blocks   uint32 // of an extent
		maxBytes float64
	}{{"in one go, 4 MiB", 8192, 110}, {"in steps of 4 KiB", 8, 110}, {"unit=512", 1, 110}} {
		extents := testenv.ByTier(2<<10, 16<<10, 16<<10)
		bytes := measureMapBytes(t, mem.New(), tc.blocks, extents)

		dir := t.TempDir()
		s, err := badger.Open(dir, badger.Options{})
		if err != nil {
			t.Fatal(err)
		}
		measureMapBytes(t, s, tc.blocks, extents)
		if err := s.Close(); err != nil { // writes the tables
			t.Fatal(err)
		}

		perGiB := float64(1<<30) / (float64(tc.blocks) * blockstore.Size)
		bytesPerExtent, diskPerExtent := float64(bytes)/float64(extents),
			float64(badgerTableBytes(t, dir))/float64(extents)
		t.Logf("%-18s %8.0f extents a GiB: %4.0f bytes an extent, %9.0f a GiB; in badger's tables %4.0f, %9.0f a GiB",
			tc.name, perGiB, bytesPerExtent, bytesPerExtent*perGiB, diskPerExtent, diskPerExtent*perGiB)
		if bytesPerExtent > tc.maxBytes || diskPerExtent > 2*tc.maxBytes {
			t.Errorf("%s: %.0f bytes an extent, %.0f on disk", tc.name, bytesPerExtent, diskPerExtent)
		}
	}
}

// TestTinyFileCost measures what a file of 100 bytes costs every peer, in badger's tables. DESIGN.md quotes the output
// of `DFS_ALL=1 go test -v -run TestTinyFileCost ./fs/meta`.
func TestTinyFileCost(t *testing.T) {
	for _, tc := range []struct {
		name     string
		level    uint32
		maxBytes float64
	}{
		{"on peers", level.Sealed, 130},
		{"in the inode", level.Inline, 185},
		{"with backlink", level.Safety, 173},
	} {
		files := testenv.ByTier(2000, 10_000, 10_000)
		dir := t.TempDir()
		s, err := badger.Open(dir, badger.Options{Key: &[32]byte{1}, Encrypt: func() bool { return true }})
		if err != nil {
			t.Fatal(err)
		}

		createTinyFiles(t, s, tc.level, files)
		if err := s.Close(); err != nil { // writes the tables
			t.Fatal(err)
		}

		diskPerFile := float64(badgerTableBytes(t, dir)) / float64(files)
		t.Logf("%-13s %4.0f bytes a file", tc.name, diskPerFile)
		if diskPerFile > tc.maxBytes {
			t.Errorf("%s: %.0f bytes a file", tc.name, diskPerFile)
		}
	}
}

// createTinyFiles creates n files of 100 random bytes like a mount that has the directory delegated.
func createTinyFiles(t *testing.T, s kv.Store, formatLevel uint32, n int) {
	t.Helper()
	clock := time.Unix(1_800_000_000, 0)
	l, err := NewLocal(s, LocalOptions{
		Peers:   3,
		Session: 0xe123_4567_89ab_cdef,
		Now:     func() time.Time { return clock },
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := l.Propose(state.Encode(state.RaiseFormatLevel{Level: formatLevel})); err != nil {
		t.Fatal(err)
	}

	ctx := context.Background()
	reserved, err := l.Apply(ctx, ReserveInos{Count: uint64(n)})
	if err != nil {
		t.Fatal(err)
	}

	r := rand.New(rand.NewPCG(1, 2))
	data := make([]byte, 100)
	b := Batch{For: l.Session()}
	for i := range n {
		for k := range data {
			data[k] = byte(r.Uint32())
		}

		clock = clock.Add(time.Duration(100_000 + r.IntN(100_000)))
		createdAt := Time(clock.UnixNano())
		ino := reserved.Inode.Ino + Ino(i)
		e := extent.NewInline(r.Uint32(), string(data))
		if formatLevel < level.Inline {
			id := blockstore.ID{}
			appendUint64(appendUint64(id[:0], r.Uint64()), r.Uint64())
			e = extent.Extent{
				Span:     blockstore.Span{Extent: id, Count: 1},
				Location: placement.ExtentLocation{Data: 1, Peers: l.peers[:2], Key: 1, Blocks: 1},
			}
		}

		b.Ops = append(b.Ops, Create{
			Dir:      Root,
			Name:     fmt.Sprintf("file-%d", i),
			Type:     File,
			Mode:     0o644,
			UID:      1000,
			GID:      1000,
			Time:     createdAt,
			Delegate: true,
			Ino:      ino,
		},
			Commit{
				Ino:           ino,
				Extents:       []extent.Extent{e},
				End:           100,
				Mtime:         createdAt + 30_000,
				Time:          createdAt + 30_000,
				EndDelegation: true,
				Synced:        true,
			})
		b.Upto += 2
		if len(b.Ops) == 1000 {
			if _, err := l.ApplyBatch(b); err != nil {
				t.Fatal(err)
			}
			b.Ops = nil
			s.SetFloor(s.Newest())
		}
	}
}

// measureMapBytes commits a file of n extents with two copies each, and returns the bytes of the records of its map.
func measureMapBytes(t *testing.T, s kv.Store, blocks uint32, n int) (bytes int) {
	t.Helper()
	l, err := NewLocal(s, LocalOptions{Peers: 3})
	if err != nil {
		t.Fatal(err)
	}

	ctx := context.Background()
	r, err := l.Apply(ctx, Create{Dir: Root, Name: "f", Type: File, Mode: 0o644, Time: 1})
	if err != nil {
		t.Fatal(err)
	}

	ino := r.Inode.Ino
	var id blockstore.ID
	for at, size := 0, int64(0); at < n; {
		op := Commit{Ino: ino, Synced: true}
		for range min(512, n-at) {
			appendUint64(id[:0], uint64(at)*0x9E3779B97F4A7C15) // as random as real IDs
			appendUint64(id[8:8], uint64(at)*0xD1B54A32D192ED03)
			peers := []cluster.PeerID{l.peers[at%3], l.peers[(at+1)%3]}
			op.Extents = append(op.Extents, extent.Extent{
				Off:      size,
				Span:     blockstore.Span{Extent: id, Count: blocks},
				Location: placement.ExtentLocation{Data: 1, Peers: peers},
			})
			size += int64(blocks) * blockstore.Size
			at++
		}
		op.End = size
		if _, err := l.Apply(ctx, op); err != nil {
			t.Fatal(err)
		}
	}

	v := s.At(s.Newest())
	defer v.Close()
	if err := v.Scan(extentPrefix(ino), nil, func(k, b []byte) bool {
		bytes += len(k) + len(b)
		return true
	}); err != nil {
		t.Fatal(err)
	}
	return bytes
}

// badgerTableBytes returns the bytes of badger's tables.
func badgerTableBytes(t *testing.T, dir string) (n int64) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".sst" {
			return err
		}
		info, err := d.Info()
		n += info.Size()
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return n
}
