package raft

import (
	"time"

	"dfs/cluster/raft/wal"
	"dfs/net/cluster"
	"dfs/net/wire"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Effects lists the actions that the caller must carry out. The caller owns the slices.
type Effects struct {
	Send     []Outgoing    // notices to send now
	Write    []*Write      // writes to persist in this order; pass each to Persisted afterwards
	Sync     bool          // call Log.Sync beside further writes, and then Synced
	Drop     bool          // before Apply: the prepared entry will not be applied
	Apply    []*Apply      // entries to apply in this order; pass each to Applied afterwards
	Prepare  *Prepare      // after Apply: the entry to prepare
	Wake     time.Duration // when to call Flush; 0: never
	Snapshot bool          // open a snapshot of the machine, then call SnapshotOpened
	Applied  []Outcome     // outcomes of this peer's proposals
	Released []uint64      // Seqs of applied proposals that every mount has acknowledged
	Reads    []ReadPoint   // answers to ReadIndex
	Changed  []Change      // answers to SetMembers
	Lapsed   bool          // on the leader: some peer has certainly lost its lease
	Reports  []PeerNote    // on the leader: notes from peers
}

// Outgoing is a notice to a peer.
type Outgoing struct {
	To      cluster.PeerID
	Message wire.Message
}

// Write is one write to the log.
type Write struct {
	Batch     wal.Batch
	Install   *Install // first install this snapshot into the machine
	responses []*pb.Message
	tick      int // tick at which it was handed out
	committed int // tick at which the leader found it committed by the others; 0: it has not
}

// Install is a snapshot to fetch from From, or from any peer that has one of at least Index.
type Install struct {
	Index, Term uint64
	From        cluster.PeerID
	Bytes       int64 // approximate size; 0: unknown
	conf        config
}

// Apply holds committed entries.
type Apply struct {
	Entries   []Entry
	responses []*pb.Message
}

// Prepare is the next entry to apply, if it gets committed. The caller makes the kernel drop the affected caches now,
// and then calls KernelAckedPrepared. So the release needs no further round trip.
type Prepare struct {
	ID          uint64 // larger than the IDs of earlier ones
	Index, Term uint64
	Proposals   []Proposal
	kernelAcked bool
}

// Entry is one committed entry. The caller that applies it fills in Results, one for each proposal, unless the
// machine already contains the entry.
type Entry struct {
	Index     uint64
	Proposals []Proposal
	Results   [][]byte
	change    *pb.ConfChangeV2
	peers     []cluster.PeerID
	limit     time.Duration // of leases, if the entry sets it
}

// Outcome is the result of a proposal. Ended means that the proposal was never applied, because its session had
// ended.
type Outcome struct {
	Seq, Index uint64
	Result     []byte
	Ended      bool
}

// ReadPoint answers ReadIndex. A read at Index or later includes everything that was released before the question.
type ReadPoint struct{ Token, Index uint64 }

// Change answers SetMembers.
type Change struct {
	Token uint64
	Err   error
}

// PeerNote is a peer's note to the leader.
type PeerNote struct {
	From cluster.PeerID
	Note []byte
}
