package drive

import (
	"context"
	"errors"
	"testing"

	"dfs/blockstore/kv/mem"
	"dfs/cluster/identity"
	"dfs/cluster/member"
	"dfs/cluster/raft"
	"dfs/cluster/roster"
	"dfs/cluster/state"
	"dfs/cluster/statelog"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// An op that did not fit into its entry is proposed again. A program that syncs while others write much does not notice
// that.
func TestOpIsRepeatedAfterAFullEntry(t *testing.T) {
	s := &Store{Client: &statelog.Client{CutOff: statelog.NewCutOff(func() bool { return false }),
		Session: &statelog.Session{}}}
	tries := 0
	_, err := s.apply(t.Context(), 0, meta.Trim{Ino: 5}, func(context.Context, []byte) ([]byte, error) {
		if tries++; tries < 3 {
			return state.EncodeResult(nil, fault.New("apply", fault.Busy, "full")), nil
		}
		return state.EncodeResult(nil, fault.New("apply", fault.Stale, "gone")), nil
	})
	if !errors.Is(err, fault.Stale) || tries != 3 {
		t.Errorf("%d tries, %v", tries, err)
	}
}

// A caller that is cut off from a pending append learns its outcome as soon as it is known.
func TestOutcomeOfAnAppend(t *testing.T) {
	s := &Store{Client: &statelog.Client{CutOff: statelog.NewCutOff(func() bool { return false }),
		Session: &statelog.Session{}}}
	var raw []byte
	var end error
	on := &raft.UnknownOutcome{Err: fault.Canceled, Wait: func(context.Context) ([]byte, error) { return raw, end }}
	_, err := s.apply(t.Context(), 0, meta.Commit{Append: true},
		func(context.Context, []byte) ([]byte, error) { return nil, on })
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

		"its session ended in a part of the log that a snapshot skipped": {end: fault.Ended, skipped: true,
			err: fault.Ended},
		"it was sent again after that": {raw: state.EncodeResult(nil,
			fault.New("apply", fault.Ended, "")), skipped: true, err: fault.Ended},
		"a part was skipped, and its session goes on: that knows what it answered": {raw: state.EncodeResult(make(
			[]byte, 3), nil), skipped: true, happened: true},
	} {
		raw, end = c.raw, c.end
		if s.Session.Snapshots.Store(0); c.skipped {
			s.Session.Snapshots.Store(1)
		}
		if happened, _, err := u.Outcome(t.Context()); happened != c.happened || !errors.Is(err, c.err) {
			t.Errorf("%s: %v, %v", what, happened, err)
		}
	}
}

func pid(n byte) cluster.PeerID { return cluster.PeerID{n} }

// A peer that still fetches its state says so, and does not report data as missing.
func TestFetchedStateReportsNothingAsMissing(t *testing.T) {
	m, err := state.New(mem.New(), state.Options{})
	if err != nil {
		t.Fatal(err)
	}
	s := &Store{Client: &statelog.Client{Machine: m}}
	if _, _, err := member.NewMembership(member.Parts{State: s.Client}).Fact(pid(1)); !errors.Is(err, fault.Busy) {
		t.Errorf("a member: %v", err)
	}
	a := &member.Admissions{State: s.Client, Roster: roster.New(pid(1), nil)}
	if _, _, _, err := a.TokenKey(identity.TokenID{1}); !errors.Is(err, fault.CutOff) ||
		errors.Is(err, fault.NotExist) {
		t.Errorf("a token: %v", err)
	}
}

// A leaving member refuses changes from the moment it knows, and accepts them again if its removal is canceled. It
// still sends earlier changes.
func TestLeavingPeerIsReadOnly(t *testing.T) {
	n := member.NewMembership(member.Parts{Early: new(Early).Changes, Roster: roster.New(pid(1), nil)})
	s := Store{Client: &statelog.Client{}, Leaving: n.LeavingErr}
	for _, state := range []cluster.State{cluster.Alive, cluster.Lost, cluster.Alive} {
		n.Declared.Store(state == cluster.Lost)
		var want error
		if state == cluster.Lost {
			want = fault.ReadOnly
		}
		for _, op := range []meta.Op{meta.Create{}, meta.Unlink{}, meta.Rename{}, meta.SetXattr{}} {
			if err := s.Admit(op); !errors.Is(err, want) {
				t.Errorf("%v: %T: %v", state, op, err)
			}
		}
		for _, op := range []meta.Op{meta.Commit{}, meta.SetAttr{}, meta.EndDelegation{}, meta.Unlock{}} {
			if err := s.Admit(op); err != nil {
				t.Errorf("%v: %T: %v", state, op, err)
			}
		}
	}
}

// The last space on nearly full disks is for deletes, and for commits of bytes that are already placed.
func TestNamesAreRefusedFirst(t *testing.T) {
	s := Store{Client: &statelog.Client{}}
	ops := []struct {
		op   meta.Op
		grow bool
	}{
		{meta.Create{}, true}, {meta.Link{}, true}, {meta.SetXattr{}, true}, {meta.RemoveXattr{},
			false}, {meta.Unlink{}, false}, {meta.Commit{}, false}, {meta.Rename{}, false}, {meta.Reap{}, false},
	}
	for _, o := range ops {
		if err := s.grows(o.op); err != nil {
			t.Errorf("%T with room: %v", o.op, err)
		}
	}
	s.Cramped.Store(true)
	for _, o := range ops {
		if err := s.grows(o.op); errors.Is(err, fault.NoSpace) != o.grow || !o.grow && err != nil {
			t.Errorf("%T without room: %v", o.op, err)
		}
	}
}
