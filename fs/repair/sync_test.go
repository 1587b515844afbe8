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

// syncFailingStore is a store whose syncs fail.
type syncFailingStore struct{ repair.HealableStore }

func (syncFailingStore) Sync(context.Context) error { return fault.ReadOnly }

func TestCopyAtRiskOfPowerCutCannotReplaceAnother(t *testing.T) {
	r := newRig(t, 2)
	ino := r.createFile("f", twoCopies)
	r.mustWrite(ino, 0, testBlocks(100, 1))
	e := r.extents(ino)[0]
	r.faultyStores[0].Set(faulty.Rule{Method: faulty.Sync, Err: fault.ReadOnly})
	request := repair.NewDropRequest(e, r.ids[0])
	r.newDropCheck().Check(ctx, request)
	if request.Err == nil {
		t.Error("the gate lets the other copy go")
	}

	healer := repair.LocalReplicaRepairer{
		Self:   r.ids[0],
		Store:  syncFailingStore{r.stores[0]},
		Read:   r.pool.ReadStored,
		Intact: rigHolders{r}.IntactBlocks,
	}
	if err := healer.Adopt(ctx, meta.InodeExtentPair{Ino: ino, Extent: e}); !errors.Is(err, fault.ReadOnly) {
		t.Errorf("the adoption: %v", err)
	}
}
