package peer

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Peers of one cluster may belong to different epochs, because the cluster was recovered while one of them was away.
// In the first epoch protocols have their plain names, like those of versions without epochs. Later epochs are part
// of the names, so no connection between two epochs succeeds. A caller that dials a control connection learns the
// reason: the server accepts the connection, sends one notice and closes it.

const (
	kindOtherEpoch = wire.KindLink + 3 // notice: the sender's epoch. Versions without epochs skip it

	otherEpochLinger    = time.Second      // for the caller to read the notice
	otherEpochRetention = 30 * time.Second // a peer that does not call or answer for this time is forgotten
	otherEpochBytes     = 64 << 10         // the most that is read from such a peer at a time
)

// protoForEpoch returns the name of proto in epoch e.
func protoForEpoch(proto string, e cluster.Epoch) string {
	if e.IsZero() {
		return proto
	}
	return proto + "#" + e.String()
}

// parseOtherEpoch returns the epoch of a caller that offered proto for a control connection, if it is not e.
func parseOtherEpoch(proto string, e cluster.Epoch) (other cluster.Epoch, ok bool) {
	name, text, hasEpoch := strings.Cut(proto, "#")
	if hasEpoch {
		var err error
		if other, err = cluster.ParseEpoch(text); err != nil || other.IsZero() {
			return other, false
		}
	}
	return other, name == protoControl && !other.Same(e)
}

// OtherEpochPeer is a peer of this cluster that belongs to another epoch.
type OtherEpochPeer struct {
	Peer     cluster.PeerID
	Epoch    cluster.Epoch
	Answered bool // the peer answered a call of this peer; if it has only called, the start of its epoch is unknown
	Member   bool // the peer regards this peer as a member
	Older    bool // the peer runs a version without epochs
	Heard    time.Time
	Answer   string // to this peer's greeting, from OnOtherEpoch; may be empty
}

// epochError is the cause of a connection that ended because the peer belongs to another epoch.
type epochError struct{ ownEpoch, otherEpoch cluster.Epoch }

func (e *epochError) Error() string {
	return fmt.Sprintf("the cluster was recovered apart: epoch %s here, %s there", e.ownEpoch, e.otherEpoch)
}

func (*epochError) Unwrap() error { return fault.Refused }

// otherEpochPeers remembers the peers of other epochs. Safe for concurrent use.
type otherEpochPeers struct {
	mu   sync.Mutex
	byID map[cluster.PeerID]OtherEpochPeer
}

// recordAnswer records a peer's answer to a call.
func (a *otherEpochPeers) recordAnswer(p OtherEpochPeer) {
	a.mu.Lock()
	defer a.mu.Unlock()
	p.Heard = time.Now()
	if a.byID == nil {
		a.byID = map[cluster.PeerID]OtherEpochPeer{}
	}
	a.byID[p.Peer] = p
}

// recordCall records a peer of epoch e that has called. It keeps an earlier answer of the same epoch, which says more.
func (a *otherEpochPeers) recordCall(id cluster.PeerID, e cluster.Epoch) {
	a.mu.Lock()
	old, known := a.byID[id]
	a.mu.Unlock()
	if !known || !old.Epoch.Same(e) {
		old = OtherEpochPeer{Peer: id, Epoch: e}
	}
	a.recordAnswer(old)
}

func (a *otherEpochPeers) forget(id cluster.PeerID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.byID, id)
}

// OtherEpochPeers returns the peers of other epochs that called or answered within the last half minute, by id.
func (n *Net) OtherEpochPeers() []OtherEpochPeer {
	peers := &n.otherEpochs
	peers.mu.Lock()
	defer peers.mu.Unlock()
	var out []OtherEpochPeer
	for id, p := range peers.byID {
		if time.Since(p.Heard) > otherEpochRetention {
			delete(peers.byID, id)
			continue
		}
		out = append(out, p)
	}
	slices.SortFunc(out, func(a, b OtherEpochPeer) int { return a.Peer.Compare(b.Peer) })
	return out
}

// epochMismatchNotice is the content of the notice kindOtherEpoch.
type epochMismatchNotice struct {
	epoch    cluster.Epoch
	isMember bool
	answer   string
}

func (*epochMismatchNotice) Kind() wire.Kind          { return kindOtherEpoch }
func (m *epochMismatchNotice) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }
func (m *epochMismatchNotice) Decode(b []byte) error  { return wire.ReadKnownFields(b, m.fields) }

func (m *epochMismatchNotice) fields(f *wire.FieldCodec) {
	wire.Field(f, &m.epoch, wire.AppendEpoch, (*wire.Reader).Epoch)
	wire.Bools(f, &m.isMember)
	if f.More(m.answer != "") {
		wire.String(f, &m.answer, otherEpochBytes)
	}
}

// OnOtherEpoch lets answer reply to the greetings of members from other epochs. Call it before Run.
func (n *Net) OnOtherEpoch(answer func(greeting []byte) []byte) { n.onOtherEpoch = answer }

// answerOtherEpoch reads the caller's first frame, and returns the answer if that is a greeting.
func (n *Net) answerOtherEpoch(c *tls.Conn) []byte {
	c.SetDeadline(time.Now().Add(otherEpochLinger))
	frames := wire.NewFrameReader(io.LimitReader(c, otherEpochBytes), n.opts.Limits)
	h, err := frames.Header()
	if err != nil || h.Kind != kindGreeting {
		return nil
	}
	body, err := frames.Body(h)
	if err != nil {
		return nil
	}
	return n.onOtherEpoch(body.Fields)
}

// otherEpochTLS returns the configuration for callers of another epoch. They must be peers of this cluster, but need
// not be members.
func (n *Net) otherEpochTLS(members *tls.Config, proto string) *tls.Config {
	c := members.Clone()
	c.NextProtos = []string{proto}
	c.VerifyConnection = func(s tls.ConnectionState) error {
		_, err := n.verifyChain(s.PeerCertificates)
		return err
	}
	return c
}

// verifyChain returns the peer of this cluster that a certificate chain identifies.
func (n *Net) verifyChain(chain []*x509.Certificate) (cluster.PeerID, error) {
	id, err := n.opts.Identity.Verify(chain)
	if err == nil && id == n.self {
		err = fault.New("handshake", fault.Refused, "this is our own identity: another peer runs on a copy of our data")
	}
	return id, err
}

// refuseOtherEpoch tells a caller of another epoch which epoch this is, and ends the connection.
func (n *Net) refuseOtherEpoch(ctx context.Context, c *tls.Conn, other cluster.Epoch) {
	defer c.NetConn().Close()
	id, err := n.verifyChain(c.ConnectionState().PeerCertificates)
	if err != nil {
		return
	}

	n.otherEpochs.recordCall(id, other)
	m := &epochMismatchNotice{epoch: n.opts.Epoch, isMember: n.opts.Allowed(id)}
	stop := context.AfterFunc(ctx, func() { c.NetConn().Close() })
	defer stop()
	if m.isMember && n.onOtherEpoch != nil {
		m.answer = string(n.answerOtherEpoch(c))
	}

	frame, _, err := wire.Encode(nil, wire.Header{Type: wire.Notice, Kind: kindOtherEpoch}, m,
		n.opts.Limits.For(wire.Notice, kindOtherEpoch))
	if err != nil {
		return
	}
	c.SetDeadline(time.Now().Add(otherEpochLinger))
	if _, err := c.Write(frame); err == nil {
		// unread bytes of the caller would make the system discard the notice
		io.Copy(io.Discard, io.LimitReader(c, otherEpochBytes))
	}
}

// handleOtherEpoch handles the notice kindOtherEpoch and returns the cause for ending the connection.
func (n *Net) handleOtherEpoch(from cluster.PeerID, body wire.UndecodedMessage) error {
	var m epochMismatchNotice
	if err := body.DecodeInto(&m); err != nil {
		return err
	}
	n.otherEpochs.recordAnswer(OtherEpochPeer{
		Peer:     from,
		Epoch:    m.epoch,
		Answered: true,
		Member:   m.isMember,
		Answer:   m.answer,
	})
	return &epochError{n.opts.Epoch, m.epoch}
}

// recordDialResult records the result of a control dial. A version without epochs does not know the names of later
// protocols. It answers with the alert that the standard library sends for internal errors.
func (n *Net) recordDialResult(to cluster.PeerID, err error) {
	var op *net.OpError
	switch {
	case err == nil:
		n.otherEpochs.forget(to)
	case !n.opts.Epoch.IsZero() && errors.As(err, &op) && op.Op == "remote error" && strings.Contains(op.Err.Error(),
		"internal error"):
		n.otherEpochs.recordAnswer(OtherEpochPeer{Peer: to, Older: true})
	}
}
