package vfs_test

import (
	"bytes"
	"context"
	"strings"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/extent"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// interruptingStore refuses the second commit of a series. Before that it acts as other mounts may while this one is
// cut off: it rewrites the file, and deletes the extents that the file no longer uses.
type interruptingStore struct {
	meta.Store
	t           *testing.T
	drive       *fstest.Drive
	fs          *vfs.FS
	nextSession uint64 // the session that then begins; 0: the present one goes on
	commits     int
}

func (s *interruptingStore) ApplyUnreleased(ctx context.Context, op meta.Op) (meta.Result, error) {
	return s.Apply(ctx, op)
}
func (s *interruptingStore) Released(context.Context, uint64) error { return nil }

func (s *interruptingStore) ApplyUnder(ctx context.Context, _ uint64, op meta.Op) (meta.Result, error) {
	c, ok := op.(meta.Commit)
	s.commits++
	if !ok || s.commits != 2 {
		return s.Apply(ctx, op)
	}
	s.rewrite(c.Ino)
	if s.nextSession != 0 {
		s.fs.RenewSession(s.nextSession)
	}
	return meta.Result{}, fault.New("commit", fault.Conflict, "refused")
}

// rewrite replaces every extent of a file by a new one.
func (s *interruptingStore) rewrite(ino meta.Ino) {
	var replaced []blockstore.ID
	for _, old := range extentMapOf(s.t, s.drive, ino) {
		data := make([]byte, old.Span.Bytes())
		must(s.t, s.drive.Blocks.Read(bg, old.Span, old.Location, data))
		list, err := s.drive.Blocks.Write(bg, data, blockstore.ExtentOwner{}, placement.Layout{}, true)
		must(s.t, err)
		list[0].Off = old.Off
		_, err = s.Apply(bg, meta.ReplaceExtents{Ino: ino, Old: []extent.Extent{old}, New: list})
		must(s.t, err)
		replaced = append(replaced, old.Span.Extent)
	}
	for _, id := range replaced {
		s.drive.Blocks.Drop(id)
	}
}

// A committed extent may be freed soon, when the file is defragmented or erasure-coded. So a mount that repeats the
// rest of a series of commits never proposes an extent again of which a part is committed.
func TestNoExtentIsCommittedTwice(t *testing.T) {
	const blocks = 2000 // more than one op takes
	for name, tc := range map[string]struct {
		unit, step int
		next       uint64
	}{
		"one piece, in the same session":                   {unit: 1, step: 1},
		"one piece, in the next session":                   {unit: 1, step: 1, next: 4711},
		"pieces of a gathered extent, in the next session": {step: 2, next: 4711},
	} {
		t.Run(name, func(t *testing.T) {
			d := fstest.NewDrive(t, vfs.Options{})
			s := &interruptingStore{Store: d.Meta, t: t, drive: d, nextSession: tc.next}
			s.fs = d.Remount(s, d.Blocks, coherencetest.SingleMount{Store: d.Meta}, vfs.Options{Proposer: s})

			ino, h := createFile(t, s.fs, "f")
			for _, op := range []meta.Op{
				meta.EndDelegation{Session: d.Meta.Session()}, // others may use the file
				meta.SetAttr{Ino: ino, Mask: meta.SetLayout, Layout: placement.Layout{UnitBlocks: uint32(tc.unit)}},
			} {
				_, err := d.Meta.Apply(bg, op)
				must(t, err)
			}

			want := make([]byte, blocks*tc.step*blockstore.Size)
			for i := range blocks {
				off := i * tc.step * blockstore.Size
				writeString(t, s.fs, h, int64(off), strings.Repeat(string(rune('a'+i%26)), blockstore.Size))
				copy(want[off:], bytes.Repeat([]byte{byte('a' + i%26)}, blockstore.Size))
			}
			want = want[:len(want)-(tc.step-1)*blockstore.Size]

			must(t, s.fs.Flush(bg, h))
			if s.commits < 3 {
				t.Fatalf("%d commits: there was no series", s.commits)
			}
			if got := readBytes(t, s.fs, ino, len(want)); !bytes.Equal(got, want) {
				t.Fatal("other bytes than were written")
			}
		})
	}
}
