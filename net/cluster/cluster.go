// Package cluster defines the peers of a cluster and one peer's view of the others.
//
// A peer has two sources of knowledge about the others. Facts come from the Raft log, so all peers agree on them: who
// is a member, and who was declared dead. A Member holds the facts about one machine. Hints come from gossip and from
// measurements, and may be outdated: whether a machine answers, its load, its latency and its free space. A Peer is a
// Member together with its hints.
//
// A View lists all Peers at one moment. Placement, repair and status read a View, and never ask the network.
package cluster

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base32"
	"encoding/binary"
	"slices"
	"sort"
	"time"

	"dfs/net/fault"
)

// PeerID is the identity of one peer: the first 160 bits of the SHA-256 of its ed25519 public key. It stays the same
// when the address changes. The zero value is no peer.
type PeerID [20]byte

var idEncoding = base32.NewEncoding("abcdefghijkmnpqrstuvwxyz23456789").WithPadding(base32.NoPadding)

// IDOf returns the identity of the owner of key.
func IDOf(key ed25519.PublicKey) PeerID {
	sum := sha256.Sum256(key)
	return PeerID(sum[:20])
}

// String returns 32 lower-case characters, without letters that are easily confused.
func (id PeerID) String() string { return idEncoding.EncodeToString(id[:]) }

// Short returns the first 7 characters, for logs and tables.
func (id PeerID) Short() string { return id.String()[:7] }

// IsZero reports whether id names no peer.
func (id PeerID) IsZero() bool { return id == PeerID{} }

// Compare orders ids by their bytes.
func (id PeerID) Compare(other PeerID) int { return bytes.Compare(id[:], other[:]) }

// MarshalText and UnmarshalText encode an id in JSON as its String.
func (id PeerID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

func (id *PeerID) UnmarshalText(text []byte) (err error) {
	*id, err = ParsePeerID(string(text))
	return err
}

// Raft returns the id that the consensus library uses for this peer: the first 8 bytes, never zero.
func (id PeerID) Raft() uint64 { return max(binary.BigEndian.Uint64(id[:8]), 1) }

// ParsePeerID is the inverse of String. It returns fault.Invalid for other texts.
func ParsePeerID(s string) (PeerID, error) {
	b, err := idEncoding.DecodeString(s)
	if err != nil || len(b) != len(PeerID{}) {
		return PeerID{}, fault.New("parse peer id", fault.Invalid, "%q", s)
	}
	return PeerID(b), nil
}

// State is the health of a member. It is used for a fact (Member.State) and for a hint (Peer.Seen). The numbers are
// sent and stored: append only.
type State uint8

const (
	Alive       State = iota
	Suspect           // a probe went unanswered (hint)
	Draining          // being emptied; takes no new extents (fact)
	Maintenance       // expected to be away; its extents are not repaired (fact)
	// As a hint, Dead means that gossip has stopped hearing the member. As a fact, it means that the member was away
	// for longer than the grace time, or was missing in a recovery. Only the fact causes repair of its extents.
	Dead
	Lost // declared gone for good (fact)
)

var stateText = [...]string{"alive", "suspect", "draining", "maintenance", "dead", "lost"}

func (s State) String() string {
	if int(s) < len(stateText) {
		return stateText[s]
	}
	return "unknown"
}

// Member is one machine of the cluster, as the log records it.
type Member struct {
	ID       PeerID
	Key      ed25519.PublicKey // 32 bytes; IDOf(Key) == ID
	Name     string            // unique in the cluster; shown to users
	Addr     string            // HOST:PORT of transport (TCP) and gossip (UDP)
	Zone     string            // "" is an ordinary zone
	Host     string            // machine identity; replicas prefer different hosts
	Capacity int64             // bytes this peer offers
	State    State             // Alive unless an op has changed it
	Joined   uint64            // log index of admission; members are ordered by it
	Others   []string          // further addresses like Addr, the most promising first
	Role     Role              // Admin unless its token or an op says otherwise
	NoStore  bool              // it runs with --no-store: it is to hold no replicas, and may come and go
	Vote     Vote              // its --vote
	NoAES    bool              // its processor has no instructions for AES

	CopyLater   int64 // bytes a second of its --copy-later, see View.Far; 0: it runs without
	BehindSince int64 // when the oldest data began to wait for it, in UTC nanoseconds; 0: no data has waited for long
}

// Addrs returns the addresses of the member, the most promising first.
func (m *Member) Addrs() []string {
	if m.Addr == "" {
		return nil
	}
	return append([]string{m.Addr}, m.Others...)
}

// Counts reports whether the replicas on m count towards the requested number of copies. It is false for a lost, dead
// or draining member and for one that stores nothing, so repair copies the extents of such a member to other peers. The
// size of the cluster, which limits the number of copies, also includes only members that count.
func (m *Member) Counts() bool { return m.Awaited() && m.State != Dead }

// Awaited reports whether m counts, or is dead and will count when it is back.
func (m *Member) Awaited() bool { return !m.NoStore && m.State != Lost && m.State != Draining }

// Near reports whether m counts, and takes its replicas at once.
func (m *Member) Near() bool { return m.CopyLater == 0 && m.Counts() }

// Drains reports whether m stays a member, and loses its replicas once others have enough.
func (m *Member) Drains() bool { return m.State == Draining || (m.NoStore && m.State != Lost) }

// Peer is a member as one peer sees it now: the facts and the latest hints.
type Peer struct {
	Member
	Seen      State         // this peer's own judgement: Alive, Suspect or Dead
	Voter     bool          // from the consensus configuration
	Stored    int64         // bytes of extents, as the peer last reported
	InFlight  int64         // bytes sent to it that its report does not include yet
	Reserve   int64         // bytes that the peer keeps free
	Allowance int64         // the part of Reserve that saves may borrow
	Latency   time.Duration // moving average of acknowledged block writes, disk included; 0: unknown
	Errors    float64       // moving average of the share of failed requests, 0..1
	Load      float64       // runnable work per core, as the peer last reported
	Trouble   string        // the peer's own report of a problem; "" if none
	Level     uint32        // highest format level that the peer supports, see package level; 0: unknown
	Secrecy   Secrecy       // how its disk is protected, as the peer last reported
	Relayed   bool          // this peer reaches it by way of a third one
	Slow      bool          // bytes from this peer reach it much more slowly than others; set only for new extents
	Stalled   bool          // it reports that its disk does not answer, while others do; see package stall
	// Its maintenance was announced and is not over. It works as usual, but may go at any moment, so it gets new
	// extents only if they would otherwise be less safe.
	InMaintenance bool

	DiskAway  bool  // it goes on without one of its disks, which Capacity and Stored leave out
	Surveying bool  // it is checking which replicas it has, after a start or a change of its disks
	StateFree int64 // free bytes on the disk of its log and state; 0: unknown
	Waits     Waits
	Volumes   Volumes
}

// Waits is the set of things that wait for room on a peer, as it last reported. Writes ask for room in the log.
type Waits uint8

// The members of Waits.
const (
	MetadataWaits    Waits = 1 << iota // an op was refused, because the voters' disks are nearly full
	DiskRemovalWaits                   // its other disks are too full for the data of one that is being removed
	WritesWait                         // its mount has accepted bytes that the drive does not take
)

// Available reports whether p can be asked to store or serve extents now.
func (p *Peer) Available() bool {
	return p.Seen == Alive && !p.Stalled && (p.State == Alive || p.State == Draining)
}

// Optional reports whether the cluster is complete without p, because p neither stores nor votes. Replicas that it
// still has do not count, so data that depends on them is below its layout.
func (p *Peer) Optional() bool { return p.NoStore && !p.Voter }

// View is one peer's view of all members at one moment. It is immutable and may be shared.
type View struct {
	Self  PeerID
	Index uint64 // log index of its newest fact
	Peers []Peer // sorted by ID
}

// Find returns the peer with this id, or nil.
func (v *View) Find(id PeerID) *Peer {
	if i := v.Position(id); i >= 0 {
		return &v.Peers[i]
	}
	return nil
}

// Far reports whether a peer gets its replicas later, so that nothing should wait for it. While no member is Near, a
// peer with --copy-later works like any other.
func (v *View) Far(id PeerID) bool {
	p := v.Find(id)
	return p != nil && p.CopyLater > 0 && slices.ContainsFunc(v.Peers, func(q Peer) bool { return q.Near() })
}

// Position returns the place of the peer with this id in Peers, or -1.
func (v *View) Position(id PeerID) int {
	i, ok := sort.Find(len(v.Peers), func(i int) int { return id.Compare(v.Peers[i].ID) }) // copies no Peer
	if !ok {
		return -1
	}
	return i
}

// NewView returns a view of peers. It sorts the slice and takes ownership of it.
func NewView(self PeerID, index uint64, peers []Peer) View {
	slices.SortFunc(peers, func(a, b Peer) int { return a.ID.Compare(b.ID) })
	return View{Self: self, Index: index, Peers: peers}
}

// MayVote reports whether m may become a voter. Only admins may, because voters decide what enters the log.
func (m *Member) MayVote() bool { return m.Role == Admin }

// VotersFor returns the number of voters in a cluster of n members. One or two members have one voter, three or four
// have three, and more have five. There are never two voters: their majority would need both, so the cluster would stop
// if either failed.
func VotersFor(n int) int {
	switch {
	case n >= 5:
		return 5
	case n >= 3:
		return 3
	}
	return min(n, 1)
}

// ByJoined orders members by admission. They become voters in this order.
func ByJoined(a, b Member) int { return cmp.Compare(a.Joined, b.Joined) }
