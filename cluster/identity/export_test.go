package identity

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"errors"
	"net"
	"time"

	"dfs/net/fault"
	"dfs/net/wire"
)

// Exported for tests outside the package, which may import net/peer.
var ParseTokenFields = parseTokenFields

// JoinFrameFor returns the frame that a holder of the token would send on c.
func JoinFrameFor(c *tls.Conn, t Token, key []byte, req JoinRequest) ([]byte, error) {
	binding, err := channelBinding(c.ConnectionState())
	if err != nil {
		return nil, err
	}
	req.TokenID = t.ID

	frame, _, err := wire.Encode(nil, wire.Header{Type: wire.Request, Kind: kindRequest},
		signRequest(&req, t.Key(), key, binding), messageLimits(kindRequest))
	return frame, err
}

// ReadJoinReply reads a member's answer.
func ReadJoinReply(c *tls.Conn) (JoinReply, error) { return readReply(c, nil) }

// DecodeRequest decodes a stranger's request.
func DecodeRequest(b []byte) (JoinRequest, error) {
	var m signedJoinRequest
	var r JoinRequest
	if err := m.Decode(b); err != nil {
		return r, err
	}
	if encoded := m.Append(nil); string(encoded) != string(b) && len(encoded) > len(b) {
		return r, fault.New("test", fault.Other, "%x came back as %x", b, encoded)
	}
	return r, r.decode(m.claims)
}

// EncodeRequest is the inverse of DecodeRequest, with empty proofs.
func EncodeRequest(r JoinRequest) []byte {
	return (&signedJoinRequest{claims: r.append(nil)}).Append(nil)
}

// AcceptReply handles a reply as a joiner does.
func AcceptReply(t Token, r JoinReply, key ed25519.PrivateKey, now func() time.Time) (*Identity, error) {
	return t.acceptReply(r, key, now)
}

// JoinAsOldVersion joins like a version without epochs.
func JoinAsOldVersion(ctx context.Context, t Token, key ed25519.PrivateKey, now func() time.Time) (JoinReply, error) {
	req := JoinRequest{TokenID: t.ID, PublicKey: key.Public().(ed25519.PublicKey), Name: "old"}
	_, reply, _, errs := joinFirstReachable(ctx, t.Addrs[:1], Protocol, t, key, req, JoinOptions{
		Now:      now,
		Patience: time.Minute,
		Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		},
	})
	return reply, errors.Join(errs...)
}
