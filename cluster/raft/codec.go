package raft

import (
	"time"

	"dfs/cluster/lease"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// Limits for the contents of the log.
const (
	BodyMax           = 1 << 20   // bytes in the body of one proposal
	entryProposalsMax = 256       // proposals in one entry
	entryBytesMax     = 512 << 10 // bytes of bodies in one entry that has several proposals

	membersMax = 1 << 10       // peers in a configuration
	messageMax = 2<<20 - 1<<10 // bytes in one message of the library
)

// Message kinds between replicas.
const (
	kindLibrary      = wire.KindRaft     // notice: one message of the consensus library
	kindForward      = wire.KindRaft + 1 // notice: proposals for the leader
	kindSnapOpen     = wire.KindRaft + 2 // request: start pulling a snapshot
	kindSnapChunk    = wire.KindRaft + 3 // request: one chunk of the snapshot
	kindAckCopy      = wire.KindRaft + 4 // notice: acknowledge an entry to its proposer, too
	kindRequiredAcks = wire.KindRaft + 5 // notice: the peers that must acknowledge an entry
	kindMatch        = wire.KindRaft + 6 // notice: how far another follower has synced the log
	kindLast         = wire.KindRaft + 15
)

func proposalsFields(f *wire.FieldCodec, ps *[]Proposal) {
	wire.List(f, ps, entryProposalsMax, func(p *Proposal) {
		wire.Uints(f, &p.Session, &p.Seq, &p.Low)
		wire.Ints(f, &p.Time)
		wire.Bytes(f, &p.Body, BodyMax)
	})
}

// appendProposals appends the encoding of ps. It is the data of an entry, and also the message that forwards proposals.
func appendProposals(b []byte, ps []Proposal) []byte {
	return wire.AppendFields(b, func(f *wire.FieldCodec) { proposalsFields(f, &ps) })
}

// readProposals decodes the output of appendProposals. The bodies alias b. Empty input means no proposals.
func readProposals(b []byte) (ps []Proposal, err error) {
	if len(b) == 0 {
		return nil, nil
	}
	err = wire.ReadFields(b, func(f *wire.FieldCodec) { proposalsFields(f, &ps) })
	return ps, err
}

// newLimitEntry returns the data of an entry that sets the limit for the length of leases. It has a count of zero
// proposals, and then the limit. It needs level.Safety.
func newLimitEntry(limit time.Duration) []byte { return wire.AppendUint([]byte{0}, uint64(limit)) }

// isLimitEntry reports whether b was made by newLimitEntry.
func isLimitEntry(b []byte) bool { return len(b) > 1 && b[0] == 0 }

// readLimit reads a limit for the length of leases, and caps it at lease.LengthMax.
func readLimit(r *wire.Reader) time.Duration {
	return time.Duration(min(r.Uint(), uint64(lease.LengthMax)))
}

// forwardedProposals carries proposals to the leader.
type forwardedProposals struct{ proposals []Proposal }

func (*forwardedProposals) Kind() wire.Kind          { return kindForward }
func (m *forwardedProposals) Append(b []byte) []byte { return appendProposals(b, m.proposals) }
func (m *forwardedProposals) Decode(b []byte) (err error) {
	m.proposals, err = readProposals(b)
	return err
}

// libraryMessage carries one message of the library. Decode refuses the types that are not in sentToPeers.
type libraryMessage struct{ msg *pb.Message }

func (*libraryMessage) Kind() wire.Kind { return kindLibrary }

func (m *libraryMessage) Append(b []byte) []byte {
	b, err := proto.MarshalOptions{Deterministic: true}.MarshalAppend(b, m.msg)
	if err != nil {
		panic(err) // unreachable: the message has no required fields and no invalid text
	}
	return b
}

func (m *libraryMessage) Decode(b []byte) error {
	m.msg = &pb.Message{}
	if len(b) > messageMax {
		return fault.New("raft message", fault.TooBig, "%d bytes", len(b))
	}
	if err := proto.Unmarshal(b, m.msg); err != nil {
		return fault.WrapKind("raft message", fault.Invalid, err)
	}
	if !sentToPeers[m.msg.GetType()] {
		return fault.New("raft message", fault.Invalid, "%v from a peer", m.msg.GetType())
	}
	return nil
}

// sentToPeers lists the message types that one core may send to another. A core sends all other types only to itself.
var sentToPeers = map[pb.MessageType]bool{
	pb.MsgApp:           true,
	pb.MsgAppResp:       true,
	pb.MsgVote:          true,
	pb.MsgVoteResp:      true,
	pb.MsgPreVote:       true,
	pb.MsgPreVoteResp:   true,
	pb.MsgSnap:          true,
	pb.MsgHeartbeat:     true,
	pb.MsgHeartbeatResp: true,
	pb.MsgTimeoutNow:    true,
	pb.MsgReadIndex:     true,
	pb.MsgReadIndexResp: true,
}

// groupConfig is the set of voters and learners as of one index. The consensus library knows peers only by number;
// groupConfig also keeps their full identities.
type groupConfig struct {
	state      *pb.ConfState
	peers      []cluster.PeerID // sorted
	leaseLimit time.Duration    // no lease is longer than the larger of this and lease.Length
}

// appendTo appends the encoding of c, as it is stored in the log and sent with snapshots. The limit is left out unless
// leases may be longer than lease.Length.
func (c groupConfig) appendTo(b []byte) []byte {
	state, err := proto.MarshalOptions{Deterministic: true}.Marshal(c.state)
	if err != nil {
		panic(err)
	}
	b = appendPeers(wire.AppendBytes(b, state), c.peers)
	if c.leaseLimit > lease.Length {
		b = wire.AppendUint(b, uint64(c.leaseLimit))
	}
	return b
}

// readConfig decodes the output of groupConfig.appendTo. Empty input means a group without members.
func readConfig(b []byte) (groupConfig, error) {
	c := groupConfig{state: &pb.ConfState{}}
	if len(b) == 0 {
		return c, nil
	}
	r := wire.NewReader(b)
	if err := proto.Unmarshal(r.Bytes(64<<10), c.state); err != nil {
		return c, fault.WrapKind("raft config", fault.Invalid, err)
	}
	c.peers = readPeers(r)
	if r.Len() > 0 {
		c.leaseLimit = readLimit(r)
	}
	return c, r.Done()
}

func appendPeers(b []byte, ids []cluster.PeerID) []byte {
	b = wire.AppendUint(b, uint64(len(ids)))
	for _, id := range ids {
		b = append(b, id[:]...)
	}
	return b
}

func readPeers(r *wire.Reader) (ids []cluster.PeerID) {
	for range r.Count(membersMax) {
		ids = append(ids, cluster.PeerID(r.Fixed(len(cluster.PeerID{}))))
	}
	return ids
}

// decodeChange returns the configuration change in an entry and the peers that it names.
func decodeChange(data []byte) (*pb.ConfChangeV2, []cluster.PeerID, error) {
	cc := &pb.ConfChangeV2{}
	if err := proto.Unmarshal(data, cc); err != nil {
		return nil, nil, fault.WrapKind("raft config", fault.Corrupt, err)
	}
	if len(cc.GetContext()) == 0 {
		return cc, nil, nil
	}
	r := wire.NewReader(cc.GetContext())
	ids := readPeers(r)
	return cc, ids, r.Done()
}
