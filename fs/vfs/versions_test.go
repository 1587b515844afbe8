package vfs_test

import (
	"testing"
	"time"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
)

func TestATightLoopOfSavesIsNotFlushedEachTime(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		d := fstest.NewDrive(t, vfs.Options{})
		_, err := d.Meta.Apply(bg, meta.SetTrash{Dir: meta.Root, Keep: 3600})
		must(t, err)
		tree, flushes := fstest.Paths(d.FS), 0
		must(t, tree.Mkdir("new"))
		d.Blocks.OnWrite = func([]byte) error {
			flushes++
			return nil
		}
		for _, want := range []int{12, 24} {
			for range 100 {
				f, err := tree.Open("new/f", fstest.Fresh)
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
