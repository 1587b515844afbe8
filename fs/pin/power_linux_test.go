package pin

import (
	"context"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/disk/disktest"
	"dfs/fs/meta"
)

func TestCompletePinSurvivesPowerCut(t *testing.T) {
	r := newRig(t, 3*extentRoom)
	testDisk := disktest.Attach(t, r.dir)
	r.createFile(r.mkdir(meta.Root, "top"), "f")
	must(t, r.Add(t.Context(), Pin{Path: "/top"}))
	r.requireState("fetched", Complete)

	unsyncedSpan := r.newExtent(0).Span // stands for a piece that the background has not synced yet
	r.opts.Cache.Hold(unsyncedSpan.Extent)
	must(t, r.opts.Cache.Ensure(t.Context(), unsyncedSpan, func(context.Context, blockstore.Span, []byte) error {
		return nil
	}))
	_, err := r.List(t.Context(), anyPin)
	must(t, err)
	testDisk.MustBeDurable()
}
