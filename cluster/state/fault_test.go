package state

import (
	"bytes"
	"errors"
	"fmt"
	"syscall"
	"testing"

	"dfs/blockstore/kv"
	"dfs/blockstore/kv/kvtest"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/kv/writebuffer"
	"dfs/cluster/raft"
	"dfs/net/fault"
)

// sampleEntries returns entries with all kinds of proposals: some succeed, some fail, some are repeated, some are late,
// and some end sessions.
func sampleEntries() [][]raft.Proposal {
	b := newMember(2, "host-b")
	return [][]raft.Proposal{
		{factProposal(1, 1, OpenSession{Peer: newMember(1, "").ID})},
		{factProposal(1, 2, newGenesis())},
		{factProposal(1, 3, CreateJoinToken{JoinToken{ID: JoinTokenID{7}, Uses: 2}}), scriptProposal(1, 4, 1, "sxsy")},
		{scriptProposal(1, 5, 1, "gxdxsz"), scriptProposal(1, 4, 1, "sxsy"), scriptProposal(1, 6, 1, "syf\x03")},
		{factProposal(1, 7, AdmitMember{Token: JoinTokenID{7}, Member: b})},
		{factProposal(2, 1, OpenSession{Peer: b.ID})},
		{
			scriptProposal(2, 2, 1, "sa"),
			factProposal(1, 8, SetMember{ID: b.ID, Mask: SetZone, Zone: "z"}),
			scriptProposal(1, 9, 8, "gagz"),
		},
		{factProposal(1, 10, RemoveMember{ID: b.ID})},
		{scriptProposal(2, 3, 1, "sb"), scriptProposal(1, 11, 11, "dygz")},
	}
}

// applySampleEntries applies the sampleEntries that s lacks, as a replica does. It prepares every other entry first and
// stops at the first error.
func applySampleEntries(s kv.Store) error {
	m, err := New(s, Options{Parts: map[byte]SubStateMachine{TagMeta: scriptMachine{}}})
	if err != nil {
		return err
	}
	defer m.Unprepare()
	for i, proposals := range sampleEntries() {
		index := uint64(i + 1)
		if index <= m.Applied() {
			continue
		}
		if index%2 == 0 {
			_ = m.Prepare(index, proposals) // Apply returns the reason
		}
		if _, err := m.Apply(index, proposals); err != nil {
			return err
		}
		m.SetFloor(index - 1)
	}
	return nil
}

// TestFailureOfAnyStoreCallLosesNoState makes each call of the store fail in turn, once or from then on, with an I/O
// error or a full disk. The machine must report the error or lose nothing. It must never store a disk error as the
// result of a proposal. After a restart, replaying the log must give the same state as on other replicas.
func TestFailureOfAnyStoreCallLosesNoState(t *testing.T) {
	reference := mem.New()
	if err := applySampleEntries(reference); err != nil {
		t.Fatal(err)
	}
	want := dumpStore(t, reference)

	fullErr := fault.WrapKind("kv commit", fault.NoSpace, syscall.ENOSPC)
	for _, c := range []struct {
		buffered, permanent bool
		err                 error
	}{
		{false, false, syscall.EIO},
		{false, true, syscall.EIO},
		{false, true, fullErr},
		{true, false, syscall.EIO},
		{true, true, syscall.EIO},
		{true, false, fullErr},
	} {
		for failAt := 1; ; failAt++ {
			label := fmt.Sprintf("%+v, call %d", c, failAt)
			disk := mem.New()
			calls := 0
			failedCall := kvtest.Call("")
			s := kvtest.Faulty(disk, func(call kvtest.Call) error {
				calls++
				if calls == failAt || (c.permanent && calls > failAt) {
					failedCall = call
					return c.err
				}
				return nil
			})
			if c.buffered {
				s = writebuffer.New(s, writebuffer.Options{FlushVersions: 2, MaxVersions: 3})
			}

			if err := applySampleEntries(s); err != nil && (failedCall == "" || !errors.Is(err, c.err)) {
				t.Fatalf("%s: %v", label, err)
			}
			if err := applySampleEntries(disk); err != nil {
				t.Fatalf("%s, a %s: after a restart: %v", label, failedCall, err)
			}
			if got := dumpStore(t, disk); !bytes.Equal(got, want) {
				t.Fatalf("%s, a %s: the state is\n%s\nwant\n%s", label, failedCall, got, want)
			}

			if calls < failAt {
				if failAt < 50 {
					t.Errorf("%s: there are only %d", label, calls)
				}
				break
			}
		}
	}
}
