// Package statetest has a log without a cluster, for tests of the state's parts.
package statetest

import (
	"bytes"
	"crypto/ed25519"
	"fmt"
	"sync"
	"time"

	"dfs/blockstore/kv"
	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/net/cluster"
)

// Log applies the proposals of one session directly to a machine, in the order of the calls.
type Log struct {
	*sharedLog
	session, seq uint64 // seq is guarded by mu
}

// sharedLog is the part that the sessions of one machine share.
type sharedLog struct {
	machine *state.Machine
	parts   map[byte]state.SubStateMachine
	peers   []cluster.PeerID
	now     func() time.Time

	mu       sync.Mutex
	index    uint64
	recorded []recordedEntry // nil until Record
}

// recordedEntry is an entry of the log, and its result.
type recordedEntry struct {
	index    uint64
	proposal raft.Proposal
	result   []byte
}

// New begins a cluster of invented members on an empty store. The session belongs to the first member.
func New(
	kvs kv.Store, parts map[byte]state.SubStateMachine, members int, session uint64, now func() time.Time,
) (*Log, error) {
	m, err := state.New(kvs, state.Options{Parts: parts})
	if err != nil {
		return nil, err
	}

	l := &Log{sharedLog: &sharedLog{machine: m, parts: parts, now: now}, session: session}
	token := state.JoinToken{ID: state.JoinTokenID{1}, Uses: uint32(members)}
	facts := []state.ClusterFactOp{
		state.OpenSession{Peer: Member(0).ID},
		state.Genesis{First: Member(0)},
		state.CreateJoinToken{Token: token},
	}
	for i := range members {
		l.peers = append(l.peers, Member(i).ID)
		if i > 0 {
			facts = append(facts, state.AdmitMember{Token: token.ID, Member: Member(i)})
		}
	}
	return l, l.proposeFacts(facts...)
}

// Member returns the i-th of the invented members.
func Member(i int) cluster.Member {
	key := ed25519.PublicKey(make([]byte, 32))
	key[0] = byte(i + 1)
	return cluster.Member{ID: cluster.IDOf(key), Key: key}
}

// Join returns the same log for the daemon of another member, with a session of its own.
func (l *Log) Join(session uint64, member int) (*Log, error) {
	joined := &Log{sharedLog: l.sharedLog, session: session}
	return joined, joined.proposeFacts(state.OpenSession{Peer: l.peers[member], Incarnation: session})
}

func (l *Log) proposeFacts(facts ...state.ClusterFactOp) error {
	for _, f := range facts {
		raw, err := l.Propose(state.Encode(f))
		if err == nil {
			_, err = state.DecodeResult(raw)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Propose applies one body as an entry of its own. An error of the op itself is in the result.
func (l *Log) Propose(body []byte) ([]byte, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.index++
	l.seq++
	p := raft.Proposal{Session: l.session, Seq: l.seq, Low: l.seq, Time: l.now().UnixNano(), Body: body}
	results, err := l.machine.Apply(l.index, []raft.Proposal{p})
	if err != nil {
		return nil, err
	}
	if l.recorded != nil {
		l.recorded = append(l.recorded, recordedEntry{l.index, p, results[0]})
	}
	return results[0], nil
}

// Record keeps all further entries for Replay.
func (l *Log) Record() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.recorded = []recordedEntry{}
}

// Replay goes on with a new machine on kvs, as after a crash. kvs has an earlier state, from after Record. The later
// entries are applied again, and must have the same results.
func (l *Log) Replay(kvs kv.Store) (err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.machine, err = state.New(kvs, state.Options{Parts: l.parts})
	if err != nil {
		return err
	}

	for _, e := range l.recorded {
		if e.index <= l.machine.Applied() {
			continue
		}
		results, err := l.machine.Apply(e.index, []raft.Proposal{e.proposal})
		if err != nil {
			return err
		}
		if !bytes.Equal(results[0], e.result) {
			return fmt.Errorf("entry %d has the result %x, and had %x", e.index, results[0], e.result)
		}
	}
	return nil
}

// Machine returns the underlying machine. Add subscribers before the ops that they must see.
func (l *Log) Machine() *state.Machine { return l.machine }

// Session returns the session in which ops are proposed.
func (l *Log) Session() uint64 { return l.session }

// Peers returns the IDs of the invented members.
func (l *Log) Peers() []cluster.PeerID { return l.peers }

// Index returns the index of the last entry.
func (l *Log) Index() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.index
}

// Skip uses up the next index and returns it, for a test that writes to the store itself.
func (l *Log) Skip() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.index++
	return l.index
}

// Proposed returns the number of this session's proposals.
func (l *Log) Proposed() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.seq
}
