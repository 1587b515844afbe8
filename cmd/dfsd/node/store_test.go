package node

import (
	"context"
	"errors"
	"testing"

	"dfs/cluster/fault"
	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/fs/meta"
)

// An op that did not fit into its entry is proposed again. A program that syncs while others write much does not notice
// that.
func TestOpIsRepeatedAfterAFullEntry(t *testing.T) {
	s := &store{stateLog: &stateLog{cut: newCutOff(func() bool { return false }), session: &incarnation{}}}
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

// A fact that did not fit into its entry is proposed again too, so a peer can start while others write much.
func TestAFullEntryRefusesNoFact(t *testing.T) {
	tries := 0
	raw, err := untilThereIsRoom(t.Context(), func() ([]byte, error) {
		if tries++; tries < 3 {
			return state.EncodeResult(nil, fault.New("apply", fault.Busy, "full")), nil
		}
		return state.EncodeResult([]byte("agreed"), nil), nil
	})
	if err != nil || string(raw) != "agreed" || tries != 3 {
		t.Errorf("%d tries, %q, %v", tries, raw, err)
	}
}

// A caller that is cut off from a pending append learns its outcome as soon as it is known.
func TestOutcomeOfAnAppend(t *testing.T) {
	s := &store{stateLog: &stateLog{cut: newCutOff(func() bool { return false }), session: &incarnation{}}}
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
		if s.session.skips.Store(0); c.skipped {
			s.session.skips.Store(1)
		}
		if happened, _, err := u.Outcome(t.Context()); happened != c.happened || !errors.Is(err, c.err) {
			t.Errorf("%s: %v, %v", what, happened, err)
		}
	}
}
