package blockstore

import (
	"context"
	"testing"
)

// plainStore does not implement SyncPutter.
type plainStore struct {
	Store
	putCount, syncedCount int
}

func (s *plainStore) Put(_ context.Context, b ...Extent) error { s.putCount += len(b); return nil }
func (s *plainStore) Sync(context.Context) error               { s.syncedCount = s.putCount; return nil }

func TestPutSyncedSyncsAnyStore(t *testing.T) {
	var s plainStore
	if err := PutSynced(t.Context(), &s, Extent{}); err != nil || s.syncedCount != 1 {
		t.Errorf("%+v, %v", s, err)
	}
}
