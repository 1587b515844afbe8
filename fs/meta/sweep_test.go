package meta_test

import (
	"dfs/blockstore"
	"dfs/blockstore/pool"
	"dfs/fs/meta"
	"dfs/fs/repair"
)

func init() {
	meta.SweepKeeps = func(v *meta.MaintenanceQueryView, s blockstore.Span, n blockstore.ExtentOwner) bool {
		named, err := repair.AreReferenced(v, []pool.OrphanReplica{{Span: s, Note: n}})
		if err != nil {
			panic(err)
		}
		return named[0]
	}
}
