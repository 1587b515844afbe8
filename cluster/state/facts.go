package state

import (
	"time"

	"dfs/cluster/level"
	"dfs/net/cluster"
	"dfs/net/wire"
)

// ClusterFactOp is one change of the facts. Encode returns the body of its proposal.
type ClusterFactOp interface {
	factNumber() byte // number of the fact in the encoding; append-only
}

// JoinTokenID identifies a join token. It does not contain the secret.
type JoinTokenID [8]byte

// Genesis starts the cluster and adds its first member. It succeeds only once; later ones return fault.Exist.
type Genesis struct {
	ClusterID  [16]byte
	Name       string // for people
	CACert     []byte // in DER form
	WrappedKey []byte // the authority's private key, wrapped under the cluster's secret
	Time       int64
	First      cluster.Member // the state machine sets State and Joined
}

// JoinToken allows Uses more machines to join until Expiry.
type JoinToken struct {
	ID      JoinTokenID
	Key     [32]byte     // SHA-256 of the secret
	Expiry  int64        // UTC nanoseconds; 0: never
	Uses    uint32       // remaining
	Created int64        // UTC nanoseconds
	Role    cluster.Role // of the machines that join with it
}

// AdmitMember adds a machine to the cluster, and spends one use of the token. If the machine is a member already,
// AdmitMember ignores the token and only updates the name, the addresses and the host. So a repeat does no harm.
//
// A new member gets the role of the token; Member.Role is ignored. An existing member keeps its role.
//
// The result is the current member (see DecodeMember); its name may have got a number to be unique. It returns
// fault.NotExist for an unknown token, fault.Refused for an expired or used-up one, and fault.Invalid if ID does not
// match the key. Once the cluster has a wrapping key, a new member needs AdmitWithWrappingKey, and AdmitMember is
// fault.Conflict.
type AdmitMember struct {
	Token  JoinTokenID
	Member cluster.Member
}

// Bits of SetMember.Mask.
const (
	SetName = 1 << iota
	SetAddr
	SetZone
	SetHost
	SetCapacity
	SetState
	SetNoStore
	SetCopyLater
	SetBehindSince
	SetVote
	SetNoAES
)

// SetMember changes facts of a member. The result is the current member. It returns fault.NotExist if there is none.
type SetMember struct {
	ID       cluster.PeerID
	Mask     uint32
	Name     string
	Addr     string
	Zone     string
	Host     string
	Capacity int64
	State    cluster.State // Alive, Draining, Maintenance, Dead or Lost
	Others   []string      // replaces the further addresses together with Addr
	NoStore  bool
	Vote     cluster.Vote
	NoAES    bool

	CopyLater, BehindSince int64
}

// IsDead reports whether t is used up or has expired. now is in UTC nanoseconds.
func (t JoinToken) IsDead(now int64) bool { return t.Uses == 0 || (t.Expiry != 0 && t.Expiry <= now) }

// RemoveMember ends a membership and the member's sessions. It returns fault.NotExist if there is no such member, and
// fault.Refused for the last one, and for the last admin.
type RemoveMember struct{ ID cluster.PeerID }

// CreateJoinToken stores a new token. It returns fault.Exist if the id is taken.
type CreateJoinToken struct{ Token JoinToken }

// RevokeJoinToken removes a token. It returns fault.NotExist if there is none.
type RevokeJoinToken struct{ ID JoinTokenID }

// OpenSession opens the session in which it is proposed. The number of that session must be new and random. It ends all
// earlier sessions of the peer, because a peer runs one daemon at a time.
//
// The OpenSession of a dead daemon may reach the log after that of its successor, and must not end the successor's
// session. So each daemon passes an Incarnation that never decreases, such as its start time. If the peer has a session
// with a higher Incarnation, the result is fault.Stale. The result is fault.Refused if Peer is no member; before
// Genesis every peer may open a session.
type OpenSession struct {
	Peer        cluster.PeerID
	Incarnation uint64
	Inherits    bool // the daemon continues the mount of those sessions, and gets their file locks
}

// EndSession ends a session: the proposer's own, or that of a daemon that is gone. The parts free the session's locks
// and delegations. An unknown session is no error.
type EndSession struct {
	Session uint64
	Silent  bool // only its silence is the reason, so its daemon may regain the locks
}

// Limits of texts and byte strings in facts.
const (
	nameMax  = 64
	textMax  = 256
	bytesMax = 16 << 10

	othersMax = 16 // further addresses of a member

	membersMax = 1024 // beyond it, AdmitMember returns fault.Quota
	tokensMax  = 1024 // beyond it, CreateJoinToken returns fault.Quota

	expiredTokenRetention = int64(24 * time.Hour) // how long an expired token is kept while there is room
)

// clusterOpCodec writes and reads one type of fact.
type clusterOpCodec struct {
	append func([]byte, ClusterFactOp) []byte
	read   func(*wire.Reader) ClusterFactOp
}

// factCodecs has all facts by their numbers.
var factCodecs = map[byte]clusterOpCodec{}

func init() {
	register[Genesis]()
	register[AdmitMember]()
	register[SetMember]()
	register[RemoveMember]()
	register[CreateJoinToken]()
	register[RevokeJoinToken]()
	register[OpenSession]()
	register[EndSession]()
	register[RaiseFormatLevel]()
	register[SetMemberDowntime]()
	register[AddNotice]()
	register[SetRebalanceStatus]()
	register[AddDataKey]()
	register[SetRole]()
	register[SetEncryptionProgress]()
	register[RewrapKeys]()
	register[AdmitWithWrappingKey]()
	register[SetBackup]()
	register[SetNoOpenWritersFlag]()
	register[RecordAcceptedDataLoss]()
	register[SetQuotaAlarm]()
}

func register[T ClusterFactOp, P interface {
	*T
	fields(*wire.FieldCodec)
}]() {
	var zero T
	factCodecs[zero.factNumber()] = clusterOpCodec{
		append: func(b []byte, f ClusterFactOp) []byte { return wire.AppendFields(b, P(new(f.(T))).fields) },
		read: func(d *wire.Reader) ClusterFactOp {
			var f T
			d.Fields(P(&f).fields)
			return f
		},
	}
}

// Encode returns the body of a proposal.
func Encode(f ClusterFactOp) []byte {
	return factCodecs[f.factNumber()].append([]byte{TagFacts, f.factNumber()}, f)
}

// Decode is the inverse of Encode. It returns fault.Invalid, or a NewerVersionError for a fact of a later version.
func Decode(body []byte) (ClusterFactOp, error) {
	d := wire.NewReader(body)
	if tag := d.Byte(); d.Err() == nil && tag != TagFacts {
		return nil, invalidError("tag %d is no fact", tag)
	}
	return decodeFact(d)
}

func decodeFact(d *wire.Reader) (ClusterFactOp, error) {
	n := d.Byte()
	if err := d.Err(); err != nil {
		return nil, err
	}
	codec, ok := factCodecs[n]
	if !ok {
		return nil, NewerVersionError("fact %d", n)
	}
	f := codec.read(d)
	if err := CheckNoNewerFields(d); err != nil {
		return nil, err
	}
	return f, nil
}

// isOpenSession reports whether a body is an OpenSession, the only proposal that an unknown session may make.
func isOpenSession(body []byte) bool {
	return len(body) > 1 && body[0] == TagFacts && body[1] == OpenSession{}.factNumber()
}

func (Genesis) factNumber() byte         { return 1 }
func (AdmitMember) factNumber() byte     { return 2 }
func (SetMember) factNumber() byte       { return 3 }
func (RemoveMember) factNumber() byte    { return 4 }
func (CreateJoinToken) factNumber() byte { return 5 }
func (RevokeJoinToken) factNumber() byte { return 6 }
func (OpenSession) factNumber() byte     { return 7 }
func (EndSession) factNumber() byte      { return 8 }

func (g *Genesis) fields(f *wire.FieldCodec) {
	wire.Fixed(f, g.ClusterID[:])
	wire.String(f, &g.Name, nameMax)
	wire.Bytes(f, &g.CACert, bytesMax)
	wire.Bytes(f, &g.WrappedKey, bytesMax)
	wire.Ints(f, &g.Time)
	memberFields(f, &g.First)
}

func (a *AdmitMember) fields(f *wire.FieldCodec) {
	wire.Fixed(f, a.Token[:])
	memberFields(f, &a.Member)
}

func (s *SetMember) fields(f *wire.FieldCodec) {
	wire.Fixed(f, s.ID[:])
	wire.Uint32s(f, &s.Mask)
	wire.String(f, &s.Name, nameMax)
	wire.String(f, &s.Addr, textMax)
	wire.String(f, &s.Zone, nameMax)
	wire.String(f, &s.Host, textMax)
	wire.Ints(f, &s.Capacity)
	wire.Byte(f, &s.State)

	hasHomesFields := s.CopyLater != 0 || s.BehindSince != 0 || s.Vote != cluster.VoteAuto || s.NoAES
	if f.More(len(s.Others) > 0 || s.NoStore || hasHomesFields) { // since level.Addresses
		othersFields(f, &s.Others)
	}
	if f.More(s.NoStore || hasHomesFields) { // since level.Safety
		wire.Bools(f, &s.NoStore)
	}
	if f.More(hasHomesFields) { // since level.Homes
		wire.Ints(f, &s.CopyLater, &s.BehindSince)
	}
	if f.More(s.Vote != cluster.VoteAuto || s.NoAES) { // likewise
		wire.Byte(f, &s.Vote)
	}
	if f.More(s.NoAES) { // since level.Programs
		wire.Bools(f, &s.NoAES)
	}
}

func (r *RemoveMember) fields(f *wire.FieldCodec)    { wire.Fixed(f, r.ID[:]) }
func (t *CreateJoinToken) fields(f *wire.FieldCodec) { t.Token.fields(f) }
func (t *RevokeJoinToken) fields(f *wire.FieldCodec) { wire.Fixed(f, t.ID[:]) }

func (e *EndSession) fields(f *wire.FieldCodec) {
	wire.Uints(f, &e.Session)
	if f.More(e.Silent) { // since level.Homes
		wire.Bools(f, &e.Silent)
	}
}

func (e EndSession) level() uint32 {
	if e.Silent {
		return level.Homes
	}
	return level.First
}

func (o *OpenSession) fields(f *wire.FieldCodec) {
	wire.Fixed(f, o.Peer[:])
	wire.Uints(f, &o.Incarnation)
	if f.More(o.Inherits) { // since level.Homes
		wire.Bools(f, &o.Inherits)
	}
}

func (o OpenSession) level() uint32 {
	if o.Inherits {
		return level.Homes
	}
	return level.First
}

// AppendMember encodes m; DecodeMember is its inverse.
func AppendMember(b []byte, m cluster.Member) []byte {
	return wire.AppendFields(b, func(f *wire.FieldCodec) { memberFields(f, &m) })
}

func memberFields(f *wire.FieldCodec, m *cluster.Member) {
	wire.Fixed(f, m.ID[:])
	wire.CopiedBytes(f, (*[]byte)(&m.Key), 32)
	wire.String(f, &m.Name, nameMax)
	wire.String(f, &m.Addr, textMax)
	wire.String(f, &m.Zone, nameMax)
	wire.String(f, &m.Host, textMax)
	wire.Ints(f, &m.Capacity)
	wire.Byte(f, &m.State)
	wire.Uints(f, &m.Joined)

	hasHomesFields := m.CopyLater != 0 || m.BehindSince != 0 || m.Vote != cluster.VoteAuto || m.NoAES
	if f.More(len(m.Others) > 0 || m.Role != cluster.Admin || m.NoStore || hasHomesFields) { // since level.Addresses
		othersFields(f, &m.Others)
	}
	if f.More(m.Role != cluster.Admin || m.NoStore || hasHomesFields) { // since level.Roles
		wire.Byte(f, &m.Role)
	}
	if f.More(m.NoStore || hasHomesFields) { // since level.Safety
		wire.Bools(f, &m.NoStore)
	}
	if f.More(hasHomesFields) { // since level.Homes
		wire.Ints(f, &m.CopyLater, &m.BehindSince)
	}
	if f.More(m.Vote != cluster.VoteAuto || m.NoAES) { // likewise
		wire.Byte(f, &m.Vote)
	}
	if f.More(m.NoAES) { // since level.Programs
		wire.Bools(f, &m.NoAES)
	}
}

func othersFields(f *wire.FieldCodec, addrs *[]string) {
	wire.List(f, addrs, othersMax, func(a *string) { wire.String(f, a, textMax) })
}

// levelOfAddrs returns the level of a fact with these further addresses.
func levelOfAddrs(others []string) uint32 {
	if len(others) > 0 {
		return level.Addresses
	}
	return level.First
}

func levelOfMember(m cluster.Member) uint32 {
	if m.NoAES {
		return level.Programs
	}
	if m.CopyLater != 0 || m.BehindSince != 0 || m.Vote != cluster.VoteAuto {
		return level.Homes
	}
	if m.NoStore {
		return level.Safety
	}
	if m.Role != cluster.Admin {
		return level.Roles
	}
	return levelOfAddrs(m.Others)
}

func (f Genesis) level() uint32     { return levelOfMember(f.First) }
func (f AdmitMember) level() uint32 { return levelOfMember(f.Member) }

func (f SetMember) level() uint32 {
	if f.NoAES || f.Mask&SetNoAES != 0 {
		return level.Programs
	}
	if f.CopyLater != 0 || f.BehindSince != 0 || f.Vote != cluster.VoteAuto ||
		f.Mask&(SetCopyLater|SetBehindSince|SetVote) != 0 {
		return level.Homes
	}
	if f.NoStore || f.Mask&SetNoStore != 0 {
		return level.Safety
	}
	return levelOfAddrs(f.Others)
}

// DecodeMember decodes the output of AppendMember. It returns fault.Invalid for other bytes.
func DecodeMember(b []byte) (m cluster.Member, err error) {
	err = wire.ReadFields(b, func(f *wire.FieldCodec) { memberFields(f, &m) })
	return m, err
}

func (t *JoinToken) fields(f *wire.FieldCodec) {
	wire.Fixed(f, t.ID[:])
	wire.Fixed(f, t.Key[:])
	wire.Ints(f, &t.Expiry)
	wire.Uint32s(f, &t.Uses)
	wire.Ints(f, &t.Created)
	if f.More(t.Role != cluster.Admin) { // since level.Roles
		wire.Byte(f, &t.Role)
	}
}
