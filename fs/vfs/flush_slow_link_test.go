package vfs_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/extent"
	"dfs/fs/fstest"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// slowLinkBlocks is a data plane behind a slow link that its requests share.
type slowLinkBlocks struct {
	*fstest.Blocks
	linkLock chan struct{}
	rate     int64 // bytes a second
}

func (s *slowLinkBlocks) Write(
	ctx context.Context, data []byte, owner blockstore.ExtentOwner, layout placement.Layout, synced bool,
) ([]extent.Extent, error) {
	const part = 64 << 10
	for remaining := len(data); remaining > 0; remaining -= part {
		if ctx.Err() != nil {
			return nil, fault.WrapKind("put", fault.Timeout, ctx.Err())
		}
		s.linkLock <- struct{}{}
		time.Sleep(part * time.Second / time.Duration(s.rate))
		<-s.linkLock
	}
	return s.Blocks.Write(ctx, data, owner, layout, synced)
}

// A large file is stored over any slow link; its writer only has to wait.
func TestLargeFileIsStoredOverASlowLink(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		d := fstest.NewDrive(t, vfs.Options{})
		s := &slowLinkBlocks{Blocks: d.Blocks, linkLock: make(chan struct{}, 1), rate: 100 << 10}
		fs := d.Remount(d.Meta, s, coherencetest.SingleMount{Store: d.Meta}, vfs.Options{})
		runInBackground(t, fs)

		_, h := createFile(t, fs, "f")
		for n := range int64(64) {
			writeString(t, fs, h, n<<20, strings.Repeat("x", 1<<20))
		}
		must(t, fs.Fsync(bg, h))
		if writes, _ := d.Blocks.Counts(); writes > 24 {
			t.Errorf("%d puts for 16 windows", writes) // bytes are not sent again and again
		}
	})
}
