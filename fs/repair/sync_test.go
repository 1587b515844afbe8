package repair_test

import (
	"context"
	"errors"
	"testing"

	"dfs/blockstore/faulty"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/fault"
)

// neverSyncs is a store whose syncs fail.
type neverSyncs struct{ repair.HealableStore }

func (neverSyncs) Sync(context.Context) error { return fault.ReadOnly }

func TestCopyThatAPowerCutCouldTakeReplacesNone(t *testing.T) {
	r := newRig(t, 2)
	ino := r.file("f", two)
	r.mustWrite(ino, 0, blocks(100, 1))
	e := r.extents(ino)[0]
	r.faults[0].Set(faulty.Rule{Method: faulty.Sync, Err: fault.ReadOnly})
	release := repair.NewDropRequest(e, r.ids[0])
	r.gate().Check(ctx, release)
	if release.Err == nil {
		t.Error("the gate lets the other copy go")
	}

	h := repair.LocalReplicaRepairer{Self: r.ids[0], Store: neverSyncs{r.stores[0]}, Read: r.pool.ReadStored,
		Intact: holders{r}.IntactBlocks}
	if err := h.Adopt(ctx, meta.InodeExtentPair{Ino: ino, Extent: e}); !errors.Is(err, fault.ReadOnly) {
		t.Errorf("the adoption: %v", err)
	}
}
