package drive

import (
	"context"
	"errors"
	"testing"

	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/cluster/statelog"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// An op that did not fit into its entry is proposed again. A program that syncs while others write much does not notice
// that.
func TestOpIsRepeatedAfterAFullEntry(t *testing.T) {
	store := &MetaStore{Client: &statelog.Client{
		CutOff:  statelog.NewPartitionWriteGuard(func() bool { return false }),
		Session: &statelog.Session{},
	}}
	tries := 0
	_, err := store.apply(t.Context(), 0, meta.TrimTruncated{Ino: 5}, func(context.Context, []byte) ([]byte, error) {
		tries++
		if tries < 3 {
			return state.EncodeResult(nil, fault.New("apply", fault.Busy, "full")), nil
		}
		return state.EncodeResult(nil, fault.New("apply", fault.Stale, "gone")), nil
	})
	if !errors.Is(err, fault.Stale) || tries != 3 {
		t.Errorf("%d tries, %v", tries, err)
	}
}

// A caller that is cut off from a pending append learns its outcome as soon as it is known.
func TestInterruptedAppendReportsItsLaterOutcome(t *testing.T) {
	store := &MetaStore{Client: &statelog.Client{
		CutOff:  statelog.NewPartitionWriteGuard(func() bool { return false }),
		Session: &statelog.Session{},
	}}
	var result []byte
	var waitErr error
	pendingErr := &raft.UnknownOutcomeError{Err: fault.Canceled, Wait: func(context.Context) ([]byte, error) {
		return result, waitErr
	}}

	_, err := store.apply(t.Context(), 0, meta.Commit{Append: true},
		func(context.Context, []byte) ([]byte, error) { return nil, pendingErr })
	var unknown *meta.UnknownOutcome
	if !errors.As(err, &unknown) || !errors.Is(err, fault.Canceled) {
		t.Fatal(err)
	}

	for name, tc := range map[string]struct {
		result       []byte
		waitErr      error
		skipped      bool
		wantHappened bool
		wantErr      error
	}{
		"nobody knows":    {waitErr: fault.Timeout, wantErr: fault.Timeout},
		"it happened":     {result: state.EncodeResult(make([]byte, 3), nil), wantHappened: true},
		"it was refused":  {result: state.EncodeResult(nil, fault.New("commit", fault.Conflict, ""))},
		"it never will":   {waitErr: fault.Ended},
		"the peer closes": {waitErr: fault.Closed, wantErr: fault.Closed},

		"its session ended in a part of the log that a snapshot skipped": {
			waitErr: fault.Ended,
			skipped: true,
			wantErr: fault.Ended,
		},
		"it was sent again after that": {result: state.EncodeResult(nil,
			fault.New("apply", fault.Ended, "")), skipped: true, wantErr: fault.Ended},
		"a part was skipped, and its session goes on: that knows what it answered": {result: state.EncodeResult(make(
			[]byte, 3), nil), skipped: true, wantHappened: true},
	} {
		result = tc.result
		waitErr = tc.waitErr
		store.Session.Snapshots.Store(0)
		if tc.skipped {
			store.Session.Snapshots.Store(1)
		}
		if happened, _, err := unknown.Outcome(t.Context()); happened != tc.wantHappened ||
			!errors.Is(err, tc.wantErr) {
			t.Errorf("%s: %v, %v", name, happened, err)
		}
	}
}

func peerID(n byte) cluster.PeerID { return cluster.PeerID{n} }

// The last space on nearly full disks is for deletes, and for commits of bytes that are already placed.
func TestNearlyFullDisksRefuseOnlyOpsThatGrowMetadata(t *testing.T) {
	store := MetaStore{Client: &statelog.Client{}}
	ops := []struct {
		op            meta.Op
		growsMetadata bool
	}{
		{meta.Create{}, true}, {meta.Link{}, true}, {meta.SetXattr{}, true}, {meta.RemoveXattr{},
			false}, {meta.Unlink{}, false}, {meta.Commit{}, false}, {meta.Rename{}, false}, {meta.ReapOrphans{}, false},
		{meta.TakeSnapshot{}, true}, {meta.TakeSnapshot{Scheduled: true}, false}, {meta.DropSnapshot{}, false},
	}

	for _, tc := range ops {
		if err := store.checkRoom(tc.op); err != nil {
			t.Errorf("%T with room: %v", tc.op, err)
		}
	}

	store.Cramped.Store(true)
	for _, tc := range ops {
		if err := store.checkRoom(tc.op); errors.Is(err, fault.NoSpace) != tc.growsMetadata ||
			(!tc.growsMetadata && err != nil) {
			t.Errorf("%T without room: %v", tc.op, err)
		}
	}
}
