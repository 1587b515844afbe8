package meta_test

import (
	"dfs/blockstore"
	"dfs/blockstore/pool"
	"dfs/fs/meta"
	"dfs/fs/repair"
)

func init() {
	meta.SweepKeepsExtent = func(v *meta.StateView, s blockstore.Span, owner blockstore.ExtentOwner) bool {
		referenced, err := repair.AreReferenced(v, []pool.OrphanReplica{{Span: s, Note: owner}})
		if err != nil {
			panic(err)
		}
		return referenced[0]
	}
}
