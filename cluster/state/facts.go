package state

import (
	"time"

	"dfs/cluster"
	"dfs/cluster/level"
	"dfs/net/wire"
)

// Fact is one change of the facts. Encode returns the body of its proposal.
type Fact interface {
	fact() byte // number of the fact in the encoding; append-only
	append(b []byte) []byte
}

// TokenID identifies a join token. It does not contain the secret.
type TokenID [8]byte

// Genesis starts the cluster and adds its first member. It succeeds only once; later ones return fault.Exist.
type Genesis struct {
	ClusterID  [16]byte
	Name       string // for people
	CACert     []byte // in DER form
	WrappedKey []byte // the authority's private key, wrapped under the cluster's secret
	Time       int64
	First      cluster.Member // the state machine sets State and Joined
}

// Token allows Uses more machines to join until Expiry.
type Token struct {
	ID      TokenID
	Key     [32]byte     // SHA-256 of the secret
	Expiry  int64        // UTC nanoseconds; 0: never
	Uses    uint32       // remaining
	Created int64        // UTC nanoseconds
	Role    cluster.Role // of the machines that join with it
}

// Admit adds a machine to the cluster, and spends one use of the token. If the machine is a member already, Admit
// ignores the token and only updates the name, the addresses and the host. So a repeat does no harm.
//
// A new member gets the role of the token; Member.Role is ignored. An existing member keeps its role.
//
// The result is the current member (see DecodeMember); its name may have got a number to be unique. It returns
// fault.NotExist for an unknown token, fault.Refused for an expired or used-up one, and fault.Invalid if ID does not
// match the key. Once the cluster has a wrapping key, a new member needs AdmitWithKey, and Admit is fault.Conflict.
type Admit struct {
	Token  TokenID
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
}

// Dead reports whether t is used up or has expired. now is in UTC nanoseconds.
func (t Token) Dead(now int64) bool { return t.Uses == 0 || t.Expiry != 0 && t.Expiry <= now }

// RemoveMember ends a membership and the member's sessions. It returns fault.NotExist if there is no such member, and
// fault.Refused for the last one, and for the last admin.
type RemoveMember struct{ ID cluster.PeerID }

// TokenCreate stores a new token. It returns fault.Exist if the id is taken.
type TokenCreate struct{ Token Token }

// TokenRevoke removes a token. It returns fault.NotExist if there is none.
type TokenRevoke struct{ ID TokenID }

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
}

// EndSession ends a session: the proposer's own, or that of a daemon that is gone. The parts free the session's locks
// and delegations. An unknown session is no error.
type EndSession struct{ Session uint64 }

// Limits of texts and byte strings in facts.
const (
	nameMax  = 64
	textMax  = 256
	bytesMax = 16 << 10

	othersMax = 16 // further addresses of a member

	membersMax = 1024 // beyond it, Admit returns fault.Quota
	tokensMax  = 1024 // beyond it, TokenCreate returns fault.Quota

	expiredTokenRetention = int64(24 * time.Hour) // how long an expired token is kept while there is room
)

// Encode returns the body of a proposal.
func Encode(f Fact) []byte { return f.append([]byte{TagFacts, f.fact()}) }

// Decode is the inverse of Encode. It returns fault.Invalid, or a Newer for a fact of a later version.
func Decode(body []byte) (Fact, error) {
	d := wire.NewReader(body)
	if tag := d.Byte(); d.Err() == nil && tag != TagFacts {
		return nil, invalid("tag %d is no fact", tag)
	}
	return decodeFact(d)
}

func decodeFact(d *wire.Reader) (Fact, error) {
	var f Fact
	n := d.Byte()
	if err := d.Err(); err != nil {
		return nil, err
	}
	switch n {
	case Genesis{}.fact():
		f = Genesis{ClusterID: [16]byte(d.Fixed(16)), Name: d.String(nameMax), CACert: d.Bytes(bytesMax),
			WrappedKey: d.Bytes(bytesMax), Time: d.Int(), First: readMember(d)}
	case Admit{}.fact():
		f = Admit{Token: TokenID(d.Fixed(8)), Member: readMember(d)}
	case SetMember{}.fact():
		f = SetMember{ID: cluster.PeerID(d.Fixed(20)), Mask: d.Uint32(), Name: d.String(nameMax),
			Addr: d.String(textMax),
			Zone: d.String(nameMax), Host: d.String(textMax), Capacity: d.Int(), State: cluster.State(d.Byte()),
			Others: readOthers(d)}
	case RemoveMember{}.fact():
		f = RemoveMember{ID: cluster.PeerID(d.Fixed(20))}
	case TokenCreate{}.fact():
		f = TokenCreate{Token: readToken(d)}
	case TokenRevoke{}.fact():
		f = TokenRevoke{ID: TokenID(d.Fixed(8))}
	case OpenSession{}.fact():
		f = OpenSession{Peer: cluster.PeerID(d.Fixed(20)), Incarnation: d.Uint()}
	case EndSession{}.fact():
		f = EndSession{Session: d.Uint()}
	case SetLevel{}.fact():
		var err error
		if f, err = readSetLevel(d); err != nil {
			return nil, err
		}
	case AddNotice{}.fact():
		f = AddNotice{readNotice(d)}
	case SetAbsence{}.fact():
		f = SetAbsence{Mask: d.Uint32(), Absence: readAbsence(d)}
	case SetBalancing{}.fact():
		f = SetBalancing{Mask: d.Uint32(), Balancing: readBalancing(d)}
	case SetEncryption{}.fact():
		f = SetEncryption{readEncryption(d)}
	case AddDataKey{}.fact():
		f = readAddDataKey(d)
	case Rewrap{}.fact():
		f = readRewrap(d)
	case AdmitWithKey{}.fact():
		f = readAdmitWithKey(d)
	case SetRole{}.fact():
		f = SetRole{ID: cluster.PeerID(d.Fixed(20)), Role: cluster.Role(d.Byte())}
	default:
		return nil, Newer("fact %d", n)
	}
	if err := CheckNoNewerFields(d); err != nil {
		return nil, err
	}
	return f, nil
}

// isOpenSession reports whether a body is an OpenSession, the only proposal that an unknown session may make.
func isOpenSession(body []byte) bool {
	return len(body) > 1 && body[0] == TagFacts && body[1] == OpenSession{}.fact()
}

func (Genesis) fact() byte      { return 1 }
func (Admit) fact() byte        { return 2 }
func (SetMember) fact() byte    { return 3 }
func (RemoveMember) fact() byte { return 4 }
func (TokenCreate) fact() byte  { return 5 }
func (TokenRevoke) fact() byte  { return 6 }
func (OpenSession) fact() byte  { return 7 }
func (EndSession) fact() byte   { return 8 }

func (f Genesis) append(b []byte) []byte {
	b = append(b, f.ClusterID[:]...)
	b = wire.AppendString(b, f.Name)
	b = wire.AppendBytes(b, f.CACert)
	b = wire.AppendBytes(b, f.WrappedKey)
	b = wire.AppendInt(b, f.Time)
	return AppendMember(b, f.First)
}

func (f Admit) append(b []byte) []byte { return AppendMember(append(b, f.Token[:]...), f.Member) }

func (f SetMember) append(b []byte) []byte {
	b = append(b, f.ID[:]...)
	b = wire.AppendUint(b, uint64(f.Mask))
	b = wire.AppendString(b, f.Name)
	b = wire.AppendString(b, f.Addr)
	b = wire.AppendString(b, f.Zone)
	b = wire.AppendString(b, f.Host)
	b = wire.AppendInt(b, f.Capacity)
	return appendOthers(append(b, byte(f.State)), f.Others)
}

func (f RemoveMember) append(b []byte) []byte { return append(b, f.ID[:]...) }
func (f TokenCreate) append(b []byte) []byte  { return appendToken(b, f.Token) }
func (f TokenRevoke) append(b []byte) []byte  { return append(b, f.ID[:]...) }

func (f OpenSession) append(b []byte) []byte {
	return wire.AppendUint(append(b, f.Peer[:]...), f.Incarnation)
}

func (f EndSession) append(b []byte) []byte { return wire.AppendUint(b, f.Session) }

// AppendMember encodes m; DecodeMember is its inverse.
func AppendMember(b []byte, m cluster.Member) []byte {
	b = append(b, m.ID[:]...)
	b = wire.AppendBytes(b, m.Key)
	b = wire.AppendString(b, m.Name)
	b = wire.AppendString(b, m.Addr)
	b = wire.AppendString(b, m.Zone)
	b = wire.AppendString(b, m.Host)
	b = wire.AppendInt(b, m.Capacity)
	b = wire.AppendUint(append(b, byte(m.State)), m.Joined)
	if m.Role == cluster.Admin {
		return appendOthers(b, m.Others)
	}
	if len(m.Others) == 0 {
		b = append(b, 0) // the role follows the further addresses
	}
	return append(appendOthers(b, m.Others), byte(m.Role))
}

// appendOthers encodes further addresses. For an empty list it appends nothing, so that the encoding is the same as
// before level.Addresses. A decoder then recognizes the empty list by the end of the bytes. So a caller that appends
// another field must first append the count 0 itself.
func appendOthers(b []byte, addrs []string) []byte {
	if len(addrs) == 0 {
		return b
	}
	b = wire.AppendUint(b, uint64(len(addrs)))
	for _, a := range addrs {
		b = wire.AppendString(b, a)
	}
	return b
}

func readOthers(d *wire.Reader) (addrs []string) {
	if d.Len() == 0 {
		return nil
	}
	for range d.Count(othersMax) {
		addrs = append(addrs, d.String(textMax))
	}
	return addrs
}

// levelOfAddrs returns the level of a fact with these further addresses.
func levelOfAddrs(others []string) uint32 {
	if len(others) > 0 {
		return level.Addresses
	}
	return level.First
}

func levelOfMember(m cluster.Member) uint32 {
	if m.Role != cluster.Admin {
		return level.Roles
	}
	return levelOfAddrs(m.Others)
}

func (f Genesis) level() uint32   { return levelOfMember(f.First) }
func (f Admit) level() uint32     { return levelOfMember(f.Member) }
func (f SetMember) level() uint32 { return levelOfAddrs(f.Others) }

// DecodeMember decodes the output of AppendMember. It returns fault.Invalid for other bytes.
func DecodeMember(b []byte) (cluster.Member, error) {
	d := wire.NewReader(b)
	m := readMember(d)
	return m, d.Done()
}

func readMember(d *wire.Reader) cluster.Member {
	m := cluster.Member{ID: cluster.PeerID(d.Fixed(20))}
	if k := d.Bytes(32); len(k) > 0 {
		m.Key = append(m.Key, k...)
	}
	m.Name, m.Addr, m.Zone, m.Host = d.String(nameMax), d.String(textMax), d.String(nameMax), d.String(textMax)
	m.Capacity, m.State, m.Joined = d.Int(), cluster.State(d.Byte()), d.Uint()
	m.Others = readOthers(d)
	if d.Len() > 0 {
		m.Role = cluster.Role(d.Byte())
	}
	return m
}

func appendToken(b []byte, t Token) []byte {
	b = append(b, t.ID[:]...)
	b = append(b, t.Key[:]...)
	b = wire.AppendInt(b, t.Expiry)
	b = wire.AppendInt(wire.AppendUint(b, uint64(t.Uses)), t.Created)
	if t.Role == cluster.Admin {
		return b // the encoding before level.Roles
	}
	return append(b, byte(t.Role))
}

func readToken(d *wire.Reader) Token {
	t := Token{ID: TokenID(d.Fixed(8)), Key: [32]byte(d.Fixed(32)), Expiry: d.Int(), Uses: d.Uint32(),
		Created: d.Int()}
	if d.Len() > 0 {
		t.Role = cluster.Role(d.Byte())
	}
	return t
}
