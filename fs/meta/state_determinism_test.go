package meta

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"dfs/blockstore/kv"
	"dfs/blockstore/kv/badger"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/cluster/state/statetest"
	"dfs/fs/acl"
	"dfs/fs/extent"
	"dfs/fs/lock"
	"dfs/net/cluster"
	"dfs/net/testenv"
)

// entryGenerator makes random entries with several sessions, several proposals per entry, repeats and invalid ops.
type entryGenerator struct {
	rng           *rand.Rand
	index         uint64
	seqs          map[uint64]uint64
	pastProposals []raft.Proposal
	ids           uint64
	peers         []cluster.PeerID
}

func newEntryGenerator(seed uint64) *entryGenerator {
	return &entryGenerator{
		rng:   rand.New(rand.NewPCG(seed, 5)),
		seqs:  map[uint64]uint64{},
		peers: []cluster.PeerID{statetest.Member(0).ID, statetest.Member(1).ID, statetest.Member(2).ID},
	}
}

// genesisProposals makes the peers members.
func (g *entryGenerator) genesisProposals() (proposals []raft.Proposal) {
	g.index++
	token := state.JoinToken{ID: state.JoinTokenID{1}, Uses: 2}
	for _, f := range []state.ClusterFactOp{
		state.OpenSession{Peer: g.peers[0]}, state.Genesis{First: statetest.Member(0)},
		state.CreateJoinToken{Token: token},
		state.AdmitMember{Token: token.ID, Member: statetest.Member(1)},
		state.AdmitMember{Token: token.ID, Member: statetest.Member(2)},
	} {
		g.seqs[1]++
		proposals = append(proposals, raft.Proposal{Session: 1, Seq: g.seqs[1], Low: 1, Body: state.Encode(f)})
	}
	return proposals
}

func (g *entryGenerator) nextEntry() (uint64, []raft.Proposal) {
	if g.index == 0 {
		return 1, g.genesisProposals()
	}
	g.index += 1 + g.rng.Uint64N(2) // raft has entries of its own in between
	var proposals []raft.Proposal
	for range 1 + g.rng.IntN(6) {
		session := 1 + g.rng.Uint64N(3)
		g.seqs[session]++
		p := raft.Proposal{Session: session, Seq: g.seqs[session], Time: int64(g.index)}
		p.Low = p.Seq - min(p.Seq-1, g.rng.Uint64N(8))
		switch n := g.rng.IntN(40); {
		case p.Seq == 1 || n == 0:
			p.Body = state.Encode(state.OpenSession{Peer: g.peers[session-1]})
		case n == 39:
			tiny := extent.NewInline(g.rng.Uint32(), "tiny")
			p.Body = Encode(Commit{Ino: g.randomIno(), Extents: []extent.Extent{tiny}, End: 4})
		case n == 38 && g.index > 300:
			p.Body = state.Encode(state.RaiseFormatLevel{Level: level.Newest})
		case n == 1:
			p.Body = make([]byte, g.rng.IntN(20))
			for i := range p.Body {
				p.Body[i] = byte(g.rng.IntN(16))
			}
		case n < 5 && len(g.pastProposals) > 0:
			p = g.pastProposals[g.rng.IntN(len(g.pastProposals))]
		default:
			p.Body = Encode(g.randomOp())
		}
		proposals = append(proposals, p)
		g.pastProposals = append(g.pastProposals, p)
	}
	return g.index, proposals
}

func (g *entryGenerator) randomIno() Ino     { return Ino(1 + g.rng.IntN(30)) }
func (g *entryGenerator) randomName() string { return string(rune('a' + g.rng.IntN(5))) }

func (g *entryGenerator) randomXattrName() string {
	return []string{AccessACL, DefaultACL, Capability, "user.a", "trusted.b"}[g.rng.IntN(5)]
}

// randomACL returns an ACL, which can also serve as any other value.
func (g *entryGenerator) randomACL() []byte {
	perm := func() uint16 { return uint16(g.rng.IntN(8)) }
	return acl.ACL{
		{Tag: acl.UserObj, Perm: perm()},
		{Tag: acl.User, Perm: perm(), ID: 5},
		{Tag: acl.GroupObj, Perm: perm()},
		{Tag: acl.Mask, Perm: perm()},
		{Tag: acl.Other, Perm: perm()},
	}.Append(nil)
}

func (g *entryGenerator) randomOp() Op {
	now := Time(g.index)
	switch g.rng.IntN(23) {
	case 0, 1, 2, 3:
		return Create{
			Dir:      g.randomIno(),
			Name:     g.randomName(),
			Type:     InodeType(1 + g.rng.IntN(2)),
			Mode:     0o644,
			Time:     now,
			Delegate: true,
		}
	case 4:
		return Link{Ino: g.randomIno(), Dir: g.randomIno(), Name: g.randomName(), Time: now}
	case 5:
		return Unlink{Dir: g.randomIno(), Name: g.randomName(), Time: now, EndDelegation: g.rng.IntN(2) == 0}
	case 6:
		return Rename{
			OldDir:  g.randomIno(),
			OldName: g.randomName(),
			NewDir:  g.randomIno(),
			NewName: g.randomName(),
			Flags:   uint32(g.rng.IntN(3)),
			Time:    now,
		}
	case 7:
		return SetAttr{
			Ino:  g.randomIno(),
			Mask: uint32(g.rng.IntN(128)),
			Size: g.rng.Int64N(9000),
			Mode: 0o755,
			Time: now,
		}
	case 8:
		return ReapOrphans{Inos: []Ino{g.randomIno(), g.randomIno()}}
	case 9:
		return MarkCommitsDurable{Marks: []PeerSyncedIndex{
			{g.peers[0], g.index},
			{g.peers[1], g.index},
			{g.peers[2], g.index},
		}}
	case 10:
		return FormatDrive{Mode: 0o755}
	case 11:
		return EndDelegation{Session: 1 + g.rng.Uint64N(3)}
	case 12:
		return SetXattr{
			Ino:        g.randomIno(),
			Name:       g.randomXattrName(),
			Value:      g.randomACL(),
			Flags:      uint32(g.rng.IntN(3)),
			KillSetgid: true,
			Time:       now,
		}
	case 13:
		return RemoveXattr{Ino: g.randomIno(), Name: g.randomXattrName(), Time: now}
	case 14, 15:
		l := lock.Lock{
			Owner: lock.Owner{ID: g.rng.Uint64N(3)},
			Write: g.rng.IntN(2) == 0,
			From:  g.rng.Uint64N(9),
			End:   10,
		}
		return Lock{Ino: g.randomIno(), Lock: l, Wait: g.rng.IntN(2) == 0, ID: g.index}
	case 16:
		return Unlock{Ino: g.randomIno(), Owner: g.rng.Uint64N(3), From: g.rng.Uint64N(9), End: 10}
	case 17:
		return ReleaseEndedSessionLocks{Session: 1 + g.rng.Uint64N(3)}
	case 18:
		if g.rng.IntN(3) == 0 {
			return PunchHole{Ino: g.randomIno(), Off: 512 * g.rng.Int64N(12), N: 512 * (1 + g.rng.Int64N(4)), Time: now}
		}
		return CloneRange{
			Src:    g.randomIno(),
			Dst:    g.randomIno(),
			SrcOff: 512 * g.rng.Int64N(4),
			DstOff: 512 * g.rng.Int64N(12),
			N:      1 + g.rng.Int64N(1500),
			Time:   now,
		}
	}

	op := Commit{Ino: g.randomIno(), Time: now, TruncGen: g.rng.Uint64N(3), Synced: g.rng.IntN(4) == 0}
	at := g.rng.Int64N(10)
	for range 1 + g.rng.IntN(3) {
		g.ids++
		e := extent.Extent{Off: at * 512, Location: placement.ExtentLocation{Data: 1, Peers: g.peers[:1+g.rng.IntN(3)]}}
		appendUint64(e.Span.Extent[:0], g.ids)
		e.Span.Count = 1 + g.rng.Uint32N(3)
		op.Extents = append(op.Extents, e)
		at = e.End()/512 + g.rng.Int64N(2)
	}
	op.End = op.Extents[len(op.Extents)-1].End() - g.rng.Int64N(512)
	return op
}

func dumpStore(t *testing.T, s kv.Store) []byte {
	t.Helper()
	var b []byte
	r := s.At(s.Newest())
	defer r.Close()
	if err := r.Scan(nil, nil, func(k, v []byte) bool {
		b = fmt.Appendf(b, "%x=%x\n", k, v)
		return true
	}); err != nil {
		t.Fatal(err)
	}
	return b
}

func newStateMachine(t *testing.T, s kv.Store) *state.Machine {
	t.Helper()
	m, err := state.New(s, state.Options{Parts: map[byte]state.SubStateMachine{state.TagMeta: FSStateMachine{}}})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// The same entries produce the same state, byte for byte: in memory and on disk, applied from the start, continued
// after a restart, or continued from a snapshot.
func TestSameEntriesProduceIdenticalStates(t *testing.T) {
	s := testenv.Seed(t)
	disk, err := badger.Open(t.TempDir(), badger.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer disk.Close()

	stores := []kv.Store{mem.New(), disk, mem.New(), mem.New()}
	machines := make([]*state.Machine, len(stores))
	for i, s := range stores {
		machines[i] = newStateMachine(t, s)
	}

	const restartingMachine, joiningMachine = 2, 3 // the machine that restarts, and the one that starts from a snapshot
	generator := newEntryGenerator(s)
	succeeded := 0
	for n := range 600 {
		index, proposals := generator.nextEntry()
		// A leader drops unknown proposals, too.
		proposals = slices.DeleteFunc(proposals, func(p raft.Proposal) bool { return !machines[0].Knows(p.Body) })
		if n == 300 {
			snap, err := machines[0].Snapshot()
			if err != nil {
				t.Fatal(err)
			}
			if err := machines[joiningMachine].Restore(snap.Index(), snap.Next); err != nil {
				t.Fatal(err)
			}
			snap.Close()
		}

		var want [][]byte
		for i, m := range machines {
			if i == joiningMachine && n < 300 {
				continue
			}
			if i == restartingMachine && n%7 == 0 {
				m = newStateMachine(t, stores[i])
				machines[i] = m
			}
			got, err := m.Apply(index, proposals)
			if err != nil {
				t.Fatal(err)
			}
			if i == 0 {
				want = got
			}
			for k := range want {
				if !bytes.Equal(got[k], want[k]) {
					t.Fatalf("entry %d, proposal %d: machine %d answers %x, want %x", index, k, i, got[k], want[k])
				}
				if i == 0 && got[k][0] == 0 {
					succeeded++
				}
			}
		}
	}

	want := dumpStore(t, stores[0])
	for i, s := range stores[1:] {
		if got := dumpStore(t, s); !bytes.Equal(got, want) {
			t.Errorf("store %d differs from store 0: %d and %d bytes", i+1, len(got), len(want))
		}
	}
	if succeeded < 300 {
		t.Errorf("only %d proposals succeeded: the history proves little", succeeded)
	}
}
