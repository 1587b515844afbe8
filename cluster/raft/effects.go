package raft

import (
	"time"

	"dfs/cluster/raft/wal"
	"dfs/net/cluster"
	"dfs/net/wire"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Effects is the result of Core.Next: the actions that the caller must carry out, and the answers to its requests. The
// caller owns the slices.
type Effects struct {
	Send          []OutgoingMessage    // notices to send now
	Write         []*LogWrite          // writes to persist in this order; pass each to Persisted afterwards
	Sync          bool                 // call Log.Sync beside further writes, and then Synced
	Unprepare     bool                 // before Apply: the prepared entry will not be applied
	Apply         []*ApplyBatch        // entries to apply in this order; pass each to Applied afterwards
	Prepare       *PreparedEntry       // after Apply: the entry to prepare
	Wake          time.Duration        // when to call SendDelayed; 0: never
	Snapshot      bool                 // open a snapshot of the machine, then call SnapshotOpened
	Applied       []ProposalOutcome    // outcomes of this peer's proposals
	Released      []uint64             // Seqs of applied proposals that every mount has acknowledged
	Reads         []ReadIndexResult    // answers to ReadIndex
	MemberChanges []MemberChangeResult // answers to SetMembers
	Lapsed        bool                 // on the leader: some peer has certainly lost its lease
	Notes         []PeerNote           // on the leader: notes from peers
}

// OutgoingMessage is a notice to a peer.
type OutgoingMessage struct {
	To      cluster.PeerID
	Message wire.Message
}

// LogWrite is one write to the log.
type LogWrite struct {
	Batch         wal.Batch
	Install       *SnapshotInstall // first install this snapshot into the machine
	responses     []*pb.Message    // of the library; delivered when the write is persisted
	issuedTick    int              // tick at which it was handed out
	committedTick int              // tick at which the leader found it committed by the others; 0: it has not
}

// SnapshotInstall is a snapshot to fetch from From, or from any peer that has one of at least Index.
type SnapshotInstall struct {
	Index uint64
	From  cluster.PeerID
	Bytes int64       // approximate size; 0: unknown
	conf  groupConfig // as of Index
}

// ApplyBatch is a run of committed entries to apply in order.
type ApplyBatch struct {
	Entries   []Entry
	responses []*pb.Message // of the library; delivered when the entries are applied
}

// PreparedEntry is the next entry to apply, if it gets committed. The caller makes the kernel drop the
// affected caches now, and then calls KernelAckedPrepared. So the release needs no further round trip.
type PreparedEntry struct {
	ID          uint64 // larger than the IDs of earlier ones
	Index, Term uint64
	Proposals   []Proposal
	kernelAcked bool // KernelAckedPrepared was called for it
}

// Entry is one committed entry. The caller that applies it fills in Results, one for each proposal, unless the
// machine already contains the entry.
type Entry struct {
	Index      uint64
	Proposals  []Proposal
	Results    [][]byte
	change     *pb.ConfChangeV2 // nil unless the entry changes the members
	peers      []cluster.PeerID // the peers that change names
	leaseLimit time.Duration    // the new limit for the length of leases; 0: unchanged
}

// ProposalOutcome is the result of a proposal. Ended means that the proposal was never applied, because its session had
// ended.
type ProposalOutcome struct {
	Seq, Index uint64
	Result     []byte
	Ended      bool
}

// ReadIndexResult answers ReadIndex. A read at Index or later includes everything that was released before the
// question.
type ReadIndexResult struct{ Token, Index uint64 }

// MemberChangeResult answers SetMembers. Err is nil if the group has the requested members.
type MemberChangeResult struct {
	Token uint64
	Err   error
}

// PeerNote is a note that a peer has passed to SendNote. This package does not read it.
type PeerNote struct {
	From cluster.PeerID
	Note []byte
}
