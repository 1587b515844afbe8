package identity

import (
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"io"

	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Protocols of admission in ALPN, the same as in net/peer. ProtocolLater is for joiners that support epochs. They
// start with Protocol too, and change when a member of a recovered cluster asks for ProtocolLater.
// ProtocolAccounts is for FetchAccounts. It equals ProtocolLater.
const (
	Protocol         = "dfs-join/1"
	ProtocolLater    = "dfs-join/2"
	ProtocolAccounts = "dfs-accounts/1"
)

const (
	kindRequest  = wire.KindJoin
	kindReply    = wire.KindJoin + 1
	kindAccounts = wire.KindJoin + 2
	kindConsent  = wire.KindJoin + 3
)

// JoinRequest holds the claims of a machine that wants to join.
type JoinRequest struct {
	TokenID   TokenID
	PublicKey ed25519.PublicKey
	Name      string // for people; may get a number appended to be unique
	Addr      string // HOST:PORT of transport and gossip; an unspecified host is replaced by the caller's address
	Zone      string
	Host      string
	Capacity  int64
	NoStore   bool         // since level.Safety; earlier versions refuse a request that has it
	CopyLater int64        // since level.Homes; likewise
	Vote      cluster.Vote // like CopyLater

	// Level is the highest format level that the joiner supports, see package level. It is sent as the ID of the
	// request's frame, which has no other use here, because the first release refuses a request with an additional
	// field.
	Level uint32

	wantsAccounts bool // sent as wantsAccountsBit
}

// ID returns the joiner's id.
func (r *JoinRequest) ID() cluster.PeerID { return cluster.IDOf(r.PublicKey) }

// Limits of texts in requests, in bytes.
const (
	nameMax = 255
	addrMax = 261 // a host name, a colon and a port
)

func (r *JoinRequest) fields(f *wire.FieldCodec) {
	if f.Reading() {
		r.PublicKey = make([]byte, ed25519.PublicKeySize)
	}

	wire.Fixed(f, r.TokenID[:])
	wire.Fixed(f, r.PublicKey)
	wire.String(f, &r.Name, nameMax)
	wire.String(f, &r.Addr, addrMax)
	wire.String(f, &r.Zone, nameMax)
	wire.String(f, &r.Host, nameMax)
	wire.Ints(f, &r.Capacity)
	if r.Capacity < 0 {
		f.Fail(fault.New("join request", fault.Invalid, "capacity %d", r.Capacity))
	}

	hasVoteFlag := r.Vote != cluster.VoteAuto
	if f.More(r.NoStore || r.CopyLater != 0 || hasVoteFlag) {
		wire.Bools(f, &r.NoStore)
	}
	if f.More(r.CopyLater != 0 || hasVoteFlag) {
		wire.Ints(f, &r.CopyLater)
		if r.CopyLater < 0 {
			f.Fail(fault.New("join request", fault.Invalid, "rate %d", r.CopyLater))
		}
	}
	if f.More(hasVoteFlag) {
		wire.Byte(f, &r.Vote)
		if r.Vote > cluster.VoteNo {
			f.Fail(fault.New("join request", fault.Invalid, "vote %d", r.Vote))
		}
	}
}

func (r *JoinRequest) append(b []byte) []byte { return wire.AppendFields(b, r.fields) }
func (r *JoinRequest) decode(b []byte) error  { return wire.ReadFields(b, r.fields) }

// signedJoinRequest is a JoinRequest with its proofs, which are valid on one connection only.
type signedJoinRequest struct {
	claims []byte // an encoded JoinRequest
	proof  [sha256.Size]byte
	sig    [ed25519.SignatureSize]byte
}

func (m *signedJoinRequest) Kind() wire.Kind { return kindRequest }

func (m *signedJoinRequest) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }
func (m *signedJoinRequest) Decode(b []byte) error  { return wire.ReadFields(b, m.fields) }

const claimsMax = 2048

func (m *signedJoinRequest) fields(f *wire.FieldCodec) {
	wire.Bytes(f, &m.claims, claimsMax)
	wire.Fixed(f, m.proof[:])
	wire.Fixed(f, m.sig[:])
}

// signRequest adds the proofs that the sender of the claims holds the token and the key, on this connection.
func signRequest(r *JoinRequest, tokenKey [32]byte, key ed25519.PrivateKey, binding []byte) *signedJoinRequest {
	m := &signedJoinRequest{claims: r.append(nil)}
	m.proof = proofOf(tokenKey[:], binding, m.claims)
	copy(m.sig[:], ed25519.Sign(key, signedBytes(binding, m.claims)))
	return m
}

func proofOf(tokenKey, binding, claims []byte) (proof [sha256.Size]byte) {
	mac := hmac.New(sha256.New, tokenKey)
	mac.Write([]byte("dfs join proof 1"))
	mac.Write(binding)
	mac.Write(claims)
	return [sha256.Size]byte(mac.Sum(nil))
}

func signedBytes(binding, claims []byte) []byte {
	return append(append([]byte("dfs join key 1"), binding...), claims...)
}

// channelBinding returns a value that is unique to this connection.
func channelBinding(s tls.ConnectionState) ([]byte, error) {
	b, err := s.ExportKeyingMaterial("EXPORTER-dfs-join", nil, 32)
	return b, fault.WrapKind("join", fault.Other, err)
}

// JoinReply is the cluster's answer to a new member.
type JoinReply struct {
	Cert    []byte // certificate of the new member
	CA      []byte
	Cluster ClusterID
	Name    string // of the cluster
	Secret  ClusterSecret
	Members []cluster.Member // all members
	Self    cluster.Member
	Epoch   cluster.Epoch // sent only by ProtocolLater

	// Encrypts means that the cluster has a data key, so the new member encrypts its state from the first file. It is
	// sent as the ID of the reply's frame, which has no other use here, because earlier versions refuse a reply with an
	// additional field.
	Encrypts bool

	// Not sent: the member that replied, and its address.
	By cluster.PeerID
	At string
}

// Kind implements wire.Message.
func (r *JoinReply) Kind() wire.Kind { return kindReply }

// Append implements wire.Message.
func (r *JoinReply) Append(b []byte) []byte { return wire.AppendFields(b, r.fields) }

func (r *JoinReply) fields(f *wire.FieldCodec) {
	wire.Bytes(f, &r.Cert, certMax)
	wire.Bytes(f, &r.CA, certMax)
	wire.Fixed(f, r.Cluster[:])
	wire.String(f, &r.Name, nameMax)
	wire.Fixed(f, r.Secret[:])
	memberFields(f, &r.Self)
	wire.List(f, &r.Members, membersMax, func(m *cluster.Member) { memberFields(f, m) })
	if f.More(!r.Epoch.IsZero()) {
		wire.Field(f, &r.Epoch, wire.AppendEpoch, (*wire.Reader).Epoch)
	}
}

const (
	certMax    = 4096
	membersMax = 10_000
)

// Decode implements wire.Message.
func (r *JoinReply) Decode(b []byte) error {
	*r = JoinReply{}
	if err := wire.ReadFields(b, r.fields); err != nil {
		return err
	}
	for _, m := range append(r.Members, r.Self) {
		if m.ID != cluster.IDOf(m.Key) {
			return fault.New("join reply", fault.Invalid, "member %q: its id is not its key's", m.Name)
		}
	}
	return nil
}

func memberFields(f *wire.FieldCodec, m *cluster.Member) {
	wire.Fixed(f, m.ID[:])
	wire.Bytes(f, (*[]byte)(&m.Key), ed25519.PublicKeySize)
	wire.String(f, &m.Name, nameMax+16) // the state machine may have appended a number
	wire.String(f, &m.Addr, addrMax)
	wire.String(f, &m.Zone, nameMax)
	wire.String(f, &m.Host, nameMax)
	wire.Ints(f, &m.Capacity)
	wire.Byte(f, &m.State)
	wire.Uints(f, &m.Joined)
}

// messageLimits returns the limits of the exchange.
func messageLimits(k wire.Kind) wire.MessageSizeLimit {
	switch k {
	case kindRequest, kindConsent:
		return requestLimits(k)
	case kindAccounts:
		return wire.MessageSizeLimit{Fields: accountsMax + 16} // with its length
	case kindReply:
		return wire.DefaultLimits(k)
	}
	return wire.MessageSizeLimit{}
}

// requestLimits returns the limits of the frames that a member reads: a stranger may send only small ones.
func requestLimits(wire.Kind) wire.MessageSizeLimit { return wire.MessageSizeLimit{Fields: 4096} }

func writeFrame(w io.Writer, h wire.Header, m wire.Message) error {
	frame, _, err := wire.Encode(nil, h, m, wire.SizeLimitByKind(messageLimits).For(h.Type, h.Kind))
	if err != nil {
		return err
	}
	_, err = w.Write(frame)
	return err
}

// readFrame reads one frame. The sides take turns, so no further one has been sent.
func readFrame(r io.Reader, limits wire.SizeLimitByKind) (wire.Header, wire.UndecodedMessage, error) {
	frames := wire.NewFrameReader(r, limits)
	h, err := frames.Header()
	if err != nil {
		return h, wire.UndecodedMessage{}, err
	}
	body, err := frames.Body(h)
	return h, body, err
}
