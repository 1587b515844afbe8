// Package state is the state machine behind the Raft log: one ordered map with everything that the cluster agrees on.
//
// A log entry is a list of proposals. The entry at index i is applied in one transaction, which makes version i of the
// map. Applying is deterministic: the same entries make the same map on every peer, byte for byte.
//
// # Facts and parts
//
// The first byte of a proposal, its tag, says which code applies the proposal. This package itself applies the facts
// (TagFacts): the records of the cluster's members, join tokens, sessions and keys. Every other tag belongs to a
// SubStateMachine, which is a state machine from another package: the file system's metadata or the control plane. A
// part owns the keys of the map that begin with its tag.
//
// The writes of each proposal are first collected in an overlay. They enter the entry's transaction only if the
// proposal succeeds. If it fails, only its error is stored, as the proposal's result.
//
// # Sessions
//
// A daemon sends a proposal again until it sees the proposal applied, so the log may contain a proposal twice. To
// detect that, each run of a daemon opens a session and numbers its proposals. The state stores the result of each
// proposal under the session and the number. A repeated proposal is not applied again, but gets the stored result.
// Each proposal also says which results the daemon no longer needs (raft.Proposal.Low), and the state deletes them.
//
// # Subscribers
//
// Other packages learn of changes as Subscribers. After an entry's transaction is committed, they receive the entry's
// changes, in log order, on the goroutine that applies entries. A snapshot replaces the whole map, so after a snapshot
// they receive Reset instead of a list of changes.
//
// # Limits
//
// The writes of an entry must fit into one transaction of the map, so EntryBytes and EntryWrites limit them. A proposal
// that would exceed these limits gets fault.Busy, and may be proposed again.
package state

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"dfs/blockstore/kv"
	"dfs/cluster/raft"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Tags of proposals. Each is also the first byte of its part's keys.
const (
	TagFacts byte = 1
	TagMeta  byte = 2
	TagPlane byte = 3
)

// Limits. They are part of the format: peers with different limits would get different states.
const (
	EntryBytes   = 1 << 20 // keys and values that one entry writes after its first proposal
	EntryWrites  = 8192    // keys that one entry writes after its first proposal
	OpBytes      = 7 << 18 // keys and values that one proposal writes
	OpWrites     = 12288   // keys that one proposal writes
	ResultWindow = 4096    // results that a session keeps; Seq must be below Low plus this number
)

// Options configure a Machine. Parts lists the state machines besides the facts, by tag; it must not change
// afterwards.
type Options struct {
	Parts   map[byte]SubStateMachine
	Members SupportedFormatSource // nil: all members support level.Newest
	Log     *slog.Logger          // nil: discard
}

// Machine implements raft.Machine. Apply, Restore and Subscribe are for one goroutine; all other methods are safe
// for concurrent use.
type Machine struct {
	store kv.Store
	parts map[byte]SubStateMachine
	tags  []byte // tags of parts, sorted
	log   *slog.Logger

	members      SupportedFormatSource // used by Admits; may be nil
	level        atomic.Uint32
	hasNonAdmins atomic.Bool // some member may have another role than admin

	subscribers []Subscriber
	prepared    *speculativelyAppliedEntry // the entry after applied, if it was prepared

	mu      sync.Mutex
	applied uint64 // guarded by mu
	floor   uint64 // guarded by mu
}

var (
	_ raft.Machine            = (*Machine)(nil)
	_ raft.SpeculativeApplier = (*Machine)(nil)
	_ raft.StateFlusher       = (*Machine)(nil)
)

// Subscriber receives every change of the state, in log order, on the goroutine that applies. It must be quick.
type Subscriber interface {
	// Applied is called after the entry's transaction has been committed.
	Applied(a AppliedEntry)
	// Reset is called after a snapshot was installed: any part of the state may have changed.
	Reset(index uint64)
}

// PreCommitSubscriber is a Subscriber that also receives the changes of the next entry early, before the entry is known
// to be committed. If a new leader replaces that entry, Applied never follows for it.
type PreCommitSubscriber interface{ Prepared(a AppliedEntry) }

// AppliedEntry lists the changes of one entry: one SubMachineChange for each proposal that succeeded and changed the
// state.
type AppliedEntry struct {
	Index   uint64
	Changes []SubMachineChange
	Keys    []string // that the entry has set or deleted, also if it lists no SubMachineChange; some may be repeated
	// ShowsEarlier is true if a proposal failed, was a repeat, or changed nothing. The result of such a proposal
	// depends on earlier entries: for example, fault.Exist reveals that an earlier entry has created a name.
	ShowsEarlier bool
	Stamp        ProposerAndTime // of the entry's last proposal that was no repeat; zero if there is none
}

// ProposerAndTime says who made a proposal, and when.
type ProposerAndTime struct {
	Peer cluster.PeerID // zero if the proposal opens its session
	Time int64          // that peer's clock, UTC nanoseconds
}

// SubMachineChange is the change that one proposal made to one part.
type SubMachineChange struct {
	Tag     byte
	Session uint64 // session of the proposal
	Seq     uint64
	What    any // a type of the part; *ClusterChangeSummary for TagFacts
}

// New returns a machine over store. fault.Corrupt means that the process ended while a snapshot was being installed.
// The state is unusable then: start over with an empty store, from the log or another snapshot.
func New(store kv.Store, opts Options) (*Machine, error) {
	m := &Machine{store: store, parts: maps.Clone(opts.Parts), log: opts.Log, members: opts.Members}
	m.log = cmp.Or(m.log, slog.New(slog.DiscardHandler))
	m.tags = slices.Sorted(maps.Keys(m.parts))
	if len(m.tags) > 0 && m.tags[0] <= TagFacts {
		return nil, fault.New("state open", fault.Invalid, "tag %d is taken", m.tags[0])
	}

	r := store.At(store.Newest())
	defer r.Close()
	if _, ok, err := r.Get(incompleteKey); err != nil {
		return nil, fault.Wrap("state open", err)
	} else if ok {
		return nil, fault.New("state open", fault.Corrupt, "a snapshot was only half installed")
	}

	v, ok, err := r.Get(appliedKey)
	if err != nil {
		return nil, fault.Wrap("state open", err)
	}
	if ok {
		d := wire.NewReader(v)
		m.applied = d.Uint()
		m.floor = m.applied
		if err := d.Done(); err != nil {
			return nil, fault.WrapKind("state open", fault.Corrupt, err)
		}
	}

	if err := errors.Join(m.loadLevel(), m.loadHasNonAdmins()); err != nil {
		return nil, fault.Wrap("state open", err)
	}
	return m, nil
}

// Subscribe adds a subscriber. Call it before the first Apply.
func (m *Machine) Subscribe(s Subscriber) { m.subscribers = append(m.subscribers, s) }

// Applied returns the index of the latest entry in the state.
func (m *Machine) Applied() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.applied
}

// Durable returns the highest index whose state survives a crash of the machine without the log.
func (m *Machine) Durable() uint64 { return min(m.store.Durable(), m.Applied()) }

// Flush implements raft.StateFlusher.
func (m *Machine) Flush(ctx context.Context) error {
	if s, ok := m.store.(kv.Flusher); ok {
		return s.Flush(ctx)
	}
	return nil
}

// Size implements raft.StateFlusher.
func (m *Machine) Size() int64 {
	if s, ok := m.store.(kv.Flusher); ok {
		return s.Size()
	}
	return 0
}

// At returns the state after index, and its index. If index is 0 or higher than the latest one, it returns the latest
// state. Before the first entry, and while a snapshot is being installed, it returns an empty state and 0. The caller
// must close the reader.
func (m *Machine) At(index uint64) (kv.Reader, uint64) {
	m.mu.Lock() // Restore must not change the store between the choice of the index and the reader
	defer m.mu.Unlock()
	if index == 0 || index > m.applied {
		index = m.applied
	}
	return m.store.At(index), index
}

// SetFloor promises that no reader will ask for a state before index any more.
func (m *Machine) SetFloor(index uint64) {
	m.mu.Lock()
	index = min(index, m.applied)
	m.floor = max(m.floor, index)
	m.mu.Unlock()
	m.store.SetFloor(index)
}

// Floor returns the lowest index whose state is still kept. A reader that is open already keeps its state.
func (m *Machine) Floor() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.floor
}

func (m *Machine) setApplied(index uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.applied = index
}
