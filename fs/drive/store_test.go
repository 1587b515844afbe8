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
	s := &MetaStore{Client: &statelog.Client{
		CutOff:  statelog.NewPartitionWriteGuard(func() bool { return false }),
		Session: &statelog.Session{},
	}}
	tries := 0
	_, err := s.apply(t.Context(), 0, meta.TrimTruncated{Ino: 5}, func(context.Context, []byte) ([]byte, error) {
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
	s := &MetaStore{Client: &statelog.Client{
		CutOff:  statelog.NewPartitionWriteGuard(func() bool { return false }),
		Session: &statelog.Session{},
	}}
	var raw []byte
	var end error
	pending := &raft.UnknownOutcomeError{Err: fault.Canceled, Wait: func(context.Context) ([]byte, error) {
		return raw, end
	}}

	_, err := s.apply(t.Context(), 0, meta.Commit{Append: true},
		func(context.Context, []byte) ([]byte, error) { return nil, pending })
	var u *meta.UnknownOutcome
	if !errors.As(err, &u) || !errors.Is(err, fault.Canceled) {
		t.Fatal(err)
	}

	for what, c := range map[string]struct {
		raw      []byte
		end      error
		skipped  bool
		happened bool
		err      error
	}{
		"nobody knows":    {end: fault.Timeout, err: fault.Timeout},
		"it happened":     {raw: state.EncodeResult(make([]byte, 3), nil), happened: true},
		"it was refused":  {raw: state.EncodeResult(nil, fault.New("commit", fault.Conflict, ""))},
		"it never will":   {end: fault.Ended},
		"the peer closes": {end: fault.Closed, err: fault.Closed},

		"its session ended in a part of the log that a snapshot skipped": {
			end:     fault.Ended,
			skipped: true,
			err:     fault.Ended,
		},
		"it was sent again after that": {raw: state.EncodeResult(nil,
			fault.New("apply", fault.Ended, "")), skipped: true, err: fault.Ended},
		"a part was skipped, and its session goes on: that knows what it answered": {raw: state.EncodeResult(make(
			[]byte, 3), nil), skipped: true, happened: true},
	} {
		raw = c.raw
		end = c.end
		s.Session.Snapshots.Store(0)
		if c.skipped {
			s.Session.Snapshots.Store(1)
		}
		if happened, _, err := u.Outcome(t.Context()); happened != c.happened || !errors.Is(err, c.err) {
			t.Errorf("%s: %v, %v", what, happened, err)
		}
	}
}

func peerID(n byte) cluster.PeerID { return cluster.PeerID{n} }

// The last space on nearly full disks is for deletes, and for commits of bytes that are already placed.
func TestNearlyFullDisksRefuseOnlyOpsThatGrowMetadata(t *testing.T) {
	s := MetaStore{Client: &statelog.Client{}}
	ops := []struct {
		op   meta.Op
		grow bool
	}{
		{meta.Create{}, true}, {meta.Link{}, true}, {meta.SetXattr{}, true}, {meta.RemoveXattr{},
			false}, {meta.Unlink{}, false}, {meta.Commit{}, false}, {meta.Rename{}, false}, {meta.ReapOrphans{}, false},
		{meta.TakeSnapshot{}, true}, {meta.TakeSnapshot{Scheduled: true}, false}, {meta.DropSnapshot{}, false},
	}

	for _, o := range ops {
		if err := s.checkRoom(o.op); err != nil {
			t.Errorf("%T with room: %v", o.op, err)
		}
	}

	s.Cramped.Store(true)
	for _, o := range ops {
		if err := s.checkRoom(o.op); errors.Is(err, fault.NoSpace) != o.grow || (!o.grow && err != nil) {
			t.Errorf("%T without room: %v", o.op, err)
		}
	}
}
