package identity

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"dfs/cluster/level"
	"dfs/net/addr"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// JoinOptions configure Join. The zero value works.
type JoinOptions struct {
	Dial func(ctx context.Context, addr string) (net.Conn, error) // default TCP
	Now  func() time.Time                                         // default time.Now
	// longest time for one attempt, consensus included; default 15 s
	Patience time.Duration
	// returns the address to announce, for a connection from local; default: that of the request
	Addr func(local net.Addr) string
	// CheckAccounts gets a member's AdmissionOptions.Accounts before the admission. Join returns its error, and then
	// the cluster is unchanged. nil: no check.
	CheckAccounts func(doc []byte) error
}

// Join asks a member at one of the token's addresses to make the owner of key a member. It tries them in turn. It
// returns the new identity, which is not saved yet, and the cluster's whole reply. Join sets req's TokenID and
// PublicKey, and its Level if that is 0.
//
// A refusal matches fault.Refused and its reason: NotExist (unknown token), Permission (wrong secret), Stale
// (expired), Quota (used up), Busy (too many attempts), Unsupported (this version is too old) or Conflict (a server
// of another cluster answered). fault.Unreachable means that no address led to a member that could decide; Join may
// be repeated with the same key at any time.
func Join(
	ctx context.Context, token Token, key ed25519.PrivateKey, req JoinRequest, opts JoinOptions,
) (*Identity, JoinReply, error) {
	ident, reply, err := join(ctx, token, key, req, Protocol, opts)
	var declined declinedError
	switch {
	case errors.As(err, &declined):
		err = declined.error
	case req.CopyLater > 0 && isFlagRefusal(err):
		err = fault.Advise(err, "change that and use the same token again, or join without --copy-later")
	case req.Vote != cluster.VoteAuto && isFlagRefusal(err):
		err = fault.Advise(err, "install the newest dfs on every peer of the cluster, or join without --vote")
	case req.NoStore && isFlagRefusal(err):
		err = fault.Advise(err, "install the newest dfs on every peer of the cluster, or join without --no-store")
	case errors.Is(err, fault.Busy):
		err = fault.Advise(err, "wait, then try again")
	case errors.Is(err, fault.Unsupported):
		err = fault.Advise(err, "install the dfs that the others run, then dfsd join again")
	case errors.Is(err, fault.Refused), errors.Is(err, fault.Invalid):
		err = fault.Advise(err, "%s", newTokenAdvice)
	case errors.Is(err, fault.Unreachable):
		err = fault.Advise(err, "dfsctl status, on a machine of the cluster, shows who runs and at which address")
	}
	return ident, reply, err
}

func join(
	ctx context.Context, token Token, key ed25519.PrivateKey, req JoinRequest, proto string, opts JoinOptions,
) (*Identity, JoinReply, error) {
	if opts.Dial == nil {
		opts.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		}
	}
	if opts.Now == nil {
		opts.Now = time.Now
	}
	opts.Patience = cmp.Or(opts.Patience, 15*time.Second)

	req.TokenID = token.ID
	req.PublicKey = key.Public().(ed25519.PublicKey)
	req.Level = cmp.Or(req.Level, level.Newest)
	if len(token.Addrs) == 0 {
		return nil, JoinReply{}, fault.New("join", fault.Invalid, "the token holds no address")
	}

	untriedAddrs := slices.Clone(token.Addrs)
	var failures []string
	var foreignErr error
	recordFailure := func(address string, err error) {
		if errors.Is(err, fault.Conflict) {
			foreignErr = err
		}
		failures = append(failures, fmt.Sprintf("%s (%v)", address, err))
	}

	for len(untriedAddrs) > 0 && ctx.Err() == nil {
		ident, reply, memberAddr, errs := joinFirstReachable(ctx, untriedAddrs, proto, token, key, req, opts)
		if len(errs) > 0 && errors.Is(errs[0], errUseLaterProtocol) {
			ident, reply, _, errs = joinFirstReachable(ctx, []string{memberAddr}, ProtocolLater, token, key, req, opts)
		}
		switch {
		case len(errs) == 0:
			return ident, reply, nil
		case memberAddr == "": // no server of the cluster was found at any of them
			for n, err := range errs {
				recordFailure(untriedAddrs[n], err)
			}
			untriedAddrs = nil
		case errors.As(errs[0], new(declinedError)),
			errors.Is(errs[0], fault.Refused) && !errors.Is(errs[0], fault.Conflict):
			return nil, JoinReply{}, errs[0]
		default:
			recordFailure(memberAddr, errs[0])
			untriedAddrs = slices.DeleteFunc(untriedAddrs, func(a string) bool { return a == memberAddr })
		}
	}

	if foreignErr != nil {
		return nil, JoinReply{}, foreignErr
	}
	return nil, JoinReply{}, fault.New("join", fault.Unreachable,
		"no member could be asked: %s; check that dfsd runs there, and open %s for this machine",
		strings.Join(failures, ", "), portsOf(token.Addrs))
}

// portsOf names the ports of some addresses.
func portsOf(addrs []string) string {
	var ports []string
	for _, a := range addrs {
		if _, port, err := net.SplitHostPort(a); err == nil && !slices.Contains(ports, port) {
			ports = append(ports, port)
		}
	}
	return "its TCP and UDP port " + strings.Join(ports, " or ")
}

// isFlagRefusal reports whether a cluster has refused a request because of NoStore, CopyLater or Vote.
func isFlagRefusal(err error) bool {
	var r *joinRefusedError
	return errors.As(err, &r) && r.causedByFlag
}

// errUseLaterProtocol is the error of a join that must be repeated by ProtocolLater.
var errUseLaterProtocol = errors.New("the cluster was recovered")

// joinFirstReachable asks the first of addrs at which a member of the token's cluster answers, and returns that
// address. If none answers it returns "" and an error for each address.
func joinFirstReachable(
	ctx context.Context, addrs []string, proto string, token Token, key ed25519.PrivateKey, req JoinRequest,
	opts JoinOptions,
) (ident *Identity, reply JoinReply, memberAddr string, errs []error) {
	ctx, cancel := context.WithTimeout(ctx, opts.Patience)
	defer cancel()

	conn, memberAddr, errs := addr.First(ctx, addrs, func(ctx context.Context, at string) (*tls.Conn, error) {
		raw, err := opts.Dial(ctx, at)
		if err != nil {
			return nil, fault.WrapKind("connect", fault.Unreachable, err)
		}
		c, err := token.connect(ctx, raw, at, proto, opts.Now)
		if err != nil {
			raw.Close()
		}
		return c, err
	}, func(c *tls.Conn) { c.NetConn().Close() })
	if memberAddr == "" {
		return nil, reply, "", errs
	}

	defer conn.NetConn().Close()
	defer context.AfterFunc(ctx, func() { conn.NetConn().Close() })()
	if opts.Addr != nil {
		req.Addr = opts.Addr(conn.LocalAddr())
	}

	reply, err := sendRequest(conn, token, key, req, opts.CheckAccounts)
	if err == nil {
		ident, err = token.acceptReply(reply, key, opts.Now)
	}
	if err != nil {
		return nil, reply, memberAddr, []error{err}
	}

	reply.At = memberAddr
	if leaf, ok := conn.ConnectionState().PeerCertificates[0].PublicKey.(ed25519.PublicKey); ok {
		reply.By = cluster.IDOf(leaf)
	}
	return ident, reply, memberAddr, nil
}

// sendRequest sends the request on a connection to a member, and returns the reply.
func sendRequest(
	conn *tls.Conn, token Token, key ed25519.PrivateKey, req JoinRequest, checkAccounts func([]byte) error,
) (JoinReply, error) {
	binding, err := channelBinding(conn.ConnectionState())
	if err != nil {
		return JoinReply{}, err
	}

	h := wire.Header{Type: wire.Request, Kind: kindRequest, ID: uint64(req.Level)}
	if checkAccounts != nil {
		h.ID |= wantsAccountsBit
	}
	frame, _, err := wire.Encode(nil, h, signRequest(&req, token.Key(), key, binding), messageLimits(kindRequest))
	if err != nil {
		return JoinReply{}, &joinRefusedError{reason: fault.Invalid, text: "a name or an address is too long"}
	}
	if _, err := conn.Write(frame); err != nil {
		return JoinReply{}, fault.WrapKind("ask", fault.Unreachable, err)
	}
	return readReply(conn, checkAccounts)
}

// connect does the handshake and fails unless the other side is a peer of the token's cluster. It sends no part of
// the token.
func (t Token) connect(ctx context.Context, raw net.Conn, addr, proto string, now func() time.Time) (*tls.Conn, error) {
	var foreignErr error
	c := tls.Client(raw, &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             []string{proto},
		InsecureSkipVerify:     true, // host names do not matter here; VerifyConnection checks the pinned authority
		SessionTicketsDisabled: true,
		VerifyConnection: func(s tls.ConnectionState) error {
			foreignErr = t.verifyPinnedCA(s.PeerCertificates, addr, now())
			return foreignErr
		},
	})
	if err := c.HandshakeContext(ctx); err != nil {
		if foreignErr != nil {
			return nil, foreignErr
		}
		return nil, fault.WrapKind("handshake", fault.Unreachable, err)
	}
	return c, nil
}

// verifyPinnedCA checks that chain ends with the authority whose hash is in the token.
func (t Token) verifyPinnedCA(chain []*x509.Certificate, addr string, now time.Time) error {
	refuseForeign := func(why string) error {
		return &joinRefusedError{reason: fault.Conflict, text: fmt.Sprintf(
			"the server at %s does not belong to the token's cluster (%s); nothing was sent to it: "+
				"get a token from a member of the cluster you want to join", addr, why)}
	}
	if len(chain) < 2 {
		return refuseForeign("it shows no authority")
	}
	ca := chain[len(chain)-1]
	if hash, ok := CAHash(ca); !ok || hash != t.CAHash {
		return refuseForeign("another authority")
	}
	if _, err := verifyLeaf(ca, t.Cluster, chain[0], now); err != nil {
		return refuseForeign(err.Error())
	}
	return nil
}

// readReply returns the member's reply. If the accounts of the drive come first, it answers them.
func readReply(c *tls.Conn, checkAccounts func([]byte) error) (reply JoinReply, err error) {
	h, body, err := readFrame(c, messageLimits)
	if err != nil {
		return reply, fault.WrapKind("answer", fault.Unreachable, err)
	}

	if h.Type == wire.Reply && h.Kind == kindAccounts && checkAccounts != nil {
		if err := answerAccounts(c, body, checkAccounts); err != nil {
			return reply, err
		}
		return readReply(c, nil)
	}

	if h.Type == wire.Failure {
		var failure wire.ErrorReply
		if err := failure.Decode(body.Fields); err != nil {
			return reply, err
		}

		var e *fault.Error
		if errors.As(failure.Err, &e) && e.Op == opUseLaterProtocol {
			return reply, errUseLaterProtocol
		}
		if e != nil && (e.Op == opNoStore || e.Op == opCopyLater || e.Op == opVote) {
			return reply, &joinRefusedError{reason: fault.Unsupported, text: e.Detail, causedByFlag: true}
		}
		if e != nil && e.Op == opJoinerTooOld {
			return reply, &joinRefusedError{reason: fault.Unsupported, text: e.Detail}
		}
		if r, ok := asRefusal(failure.Err); ok {
			return reply, r
		}
		return reply, failure.Err
	}

	if h.Type != wire.Reply || h.Kind != kindReply {
		return reply, fault.New("answer", fault.Invalid, "%v of kind %v", h.Type, h.Kind)
	}
	if checkAccounts != nil {
		return reply, errNotCompared
	}
	err = reply.Decode(body.Fields)
	reply.Encrypts = h.ID == encryptsFrameID
	return reply, err
}

// acceptReply checks that a reply matches the request and returns the identity in it.
func (t Token) acceptReply(r JoinReply, key ed25519.PrivateKey, now func() time.Time) (*Identity, error) {
	root, c, err := parseCA(r.CA)
	if err != nil {
		return nil, err
	}
	if hash, _ := CAHash(root); hash != t.CAHash || c != t.Cluster || r.Cluster != t.Cluster {
		return nil, fault.New("answer", fault.Invalid, "it is about another cluster")
	}

	i, err := New(r.Cluster, r.Name, r.Secret, key, r.CA, r.Cert, now)
	if err != nil {
		return nil, err
	}
	i.Epoch = r.Epoch
	i.Encrypts.Store(r.Encrypts)
	if r.Self.ID != i.ID() {
		return nil, fault.New("answer", fault.Invalid, "it is about another peer")
	}
	return i, nil
}
