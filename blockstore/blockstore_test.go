package blockstore

import (
	"context"
	"testing"
)

// plainStore is no SyncPutter.
type plainStore struct {
	Store
	put, synced int
}

func (s *plainStore) Put(_ context.Context, b ...Extent) error { s.put += len(b); return nil }
func (s *plainStore) Sync(context.Context) error               { s.synced = s.put; return nil }

func TestPutSyncedSyncsAnyStore(t *testing.T) {
	var s plainStore
	if err := PutSynced(t.Context(), &s, Extent{}); err != nil || s.synced != 1 {
		t.Errorf("%+v, %v", s, err)
	}
}
