package vfs_test

import (
	"context"
	"testing"
	"time"

	"dfs/blockstore/placement"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
)

func TestRapidSavesAreNotEachFlushed(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		d := fstest.NewDrive(t, vfs.Options{})
		_, err := d.Meta.Apply(bg, meta.SetTrashRetention{Dir: meta.Root, Keep: 3600})
		must(t, err)
		tree := fstest.Paths(d.FS)
		flushes := 0
		must(t, tree.Mkdir("new"))
		d.Blocks.OnWrite = func([]byte) error {
			flushes++
			return nil
		}

		for _, want := range []int{12, 24} {
			for range 100 {
				f, err := tree.Open("new/f", fstest.CreateOrTruncate)
				must(t, err)
				_, err = f.WriteAt([]byte("state"), 0)
				must(t, err)
				must(t, f.Close())
			}
			if flushes != want {
				t.Errorf("%d flushes, want %d", flushes, want)
			}
			time.Sleep(time.Second)
		}
	})
}

// fullOfTrash is a drive on which each write gets its room from the trash.
type fullOfTrash struct{}

func (fullOfTrash) IsScarce(context.Context, placement.Layout, int64) bool   { return true }
func (fullOfTrash) AwaitReports(context.Context, placement.Layout, int64)    {}
func (fullOfTrash) AwaitRoom(context.Context, placement.Layout, int64) error { return nil }

func TestTrashSpaceCountsAsRoomForAVersion(t *testing.T) {
	for room, versions := range map[int64]uint64{0: 0, 1 << 30: 1} {
		clocktest.Run(t, func(t *testing.T) {
			space := func(placement.Layout) placement.DriveSpace {
				return placement.DriveSpace{Total: 1 << 30, Writable: room}
			}
			d := fstest.NewDrive(t, vfs.Options{Room: fullOfTrash{}, WithoutTrash: space})
			_, err := d.Meta.Apply(bg, meta.SetTrashRetention{Dir: meta.Root, Keep: 3600})
			must(t, err)

			for range 2 {
				f, err := fstest.Paths(d.FS).Open("photo", fstest.CreateOrTruncate)
				must(t, err)
				_, err = f.WriteAt([]byte("end"), meta.FallbackMax)
				must(t, err)
				must(t, f.Close())
			}

			v := meta.NewView(d.Meta.Machine().At(0))
			defer v.Close()
			if trash, err := v.Trash(); err != nil || trash.Entries != versions {
				t.Errorf("%d bytes of trash leave %d versions: %v", room, trash.Entries, err)
			}
		})
	}
}
