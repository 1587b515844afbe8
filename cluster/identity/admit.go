package identity

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"math"
	"net"
	"time"

	"dfs/cluster/level"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Admitter gives the admission exchange access to the cluster's state.
type Admitter interface {
	// TokenKey returns the stored data of a token: Token.Key, its expiry (zero: never), and how many more machines
	// may join with it (negative: any number). It returns fault.NotExist for an unknown token, and fault.CutOff if
	// another member may know it.
	TokenKey(id TokenID) (key []byte, expiry time.Time, usesLeft int, err error)
	// RefreshTokens waits until TokenKey knows of all revocations and uses. It fails with fault.CutOff.
	RefreshTokens(ctx context.Context) error
	// IsAdmitted reports whether Admit would accept this joiner without a use of its token.
	IsAdmitted(id cluster.PeerID) bool

	// Admit makes the joiner a member, by consensus. The request's proofs have been verified. If the joiner is a
	// member already, Admit succeeds again without another use of the token, because the first reply may have been
	// lost. It is also called for used-up tokens, and must then refuse any other joiner. The joiner receives its
	// errors unchanged.
	Admit(ctx context.Context, req JoinRequest) (JoinReply, error)
}

// AdmissionServer is the members' side of the exchange. It is safe for concurrent use.
type AdmissionServer struct {
	opts    AdmissionOptions
	limiter failedJoinLimiter
}

// AdmissionOptions configure an AdmissionServer. Admitter is required.
type AdmissionOptions struct {
	Admitter Admitter
	Epoch    cluster.Epoch    // the cluster's epoch
	Level    func() uint32    // the format level that a joiner must support; nil: any
	Accounts func() []byte    // for JoinOptions.CheckAccounts; it must not wait for other peers. Default: empty
	Now      func() time.Time // default time.Now
	Log      *slog.Logger     // receives every attempt; default: discard
	Failures int              // allowed from one address within Window; default 5
	Window   time.Duration    // default 1 min
	Patience time.Duration    // longest time to receive the request, and to send the reply; default 5 s
	// Told receives the result of each attempt that Failures permits; it must not block. nil: no calls.
	Told func(from string, req JoinRequest, err error)
}

// NewAdmissionServer returns an AdmissionServer.
func NewAdmissionServer(opts AdmissionOptions) *AdmissionServer {
	if opts.Now == nil {
		opts.Now = time.Now
	}
	if opts.Accounts == nil {
		opts.Accounts = func() []byte { return nil }
	}
	opts.Log = cmp.Or(opts.Log, slog.New(slog.DiscardHandler))
	opts.Failures = cmp.Or(opts.Failures, 5)
	opts.Window = cmp.Or(opts.Window, time.Minute)
	opts.Patience = cmp.Or(opts.Patience, 5*time.Second)
	return &AdmissionServer{opts: opts, limiter: failedJoinLimiter{limit: opts.Failures, window: opts.Window}}
}

// Serve does one exchange on a connection whose handshake has ended. It does not close the connection.
func (a *AdmissionServer) Serve(ctx context.Context, conn *tls.Conn) {
	from := hostOf(conn.RemoteAddr())
	rateLimited := a.limiter.waitTime(from, a.opts.Now()) > 0 // the log has enough warnings about this address
	req, reply, err := a.exchange(ctx, conn, from)

	log := a.opts.Log.With("from", from, "token", req.TokenID.String(), "name", req.Name)
	switch {
	case errors.Is(err, errWithdrawn):
		log.Info("a machine has compared its accounts, and has not joined")
	case err != nil && rateLimited:
		log.Debug("join refused", "err", err)
	case err != nil:
		log.Warn("join refused", "err", err)
	default:
		log.Info("joined", "peer", req.ID().Short())
	}

	if a.opts.Told != nil && !rateLimited && !errors.Is(err, fault.CutOff) { // else another member may decide
		a.opts.Told(from, req, err)
	}

	conn.SetWriteDeadline(time.Now().Add(a.opts.Patience))
	if err := writeReply(conn, reply, err); err != nil {
		log.Debug("join: cannot send the answer", "err", err)
		return
	}

	// Read the joiner's remaining bytes, because otherwise the system would discard the reply.
	conn.CloseWrite()
	conn.SetReadDeadline(time.Now().Add(lingerTime))
	io.CopyN(io.Discard, conn, lingerBytes)
}

// opUseLaterProtocol marks a refusal after which a joiner that supports epochs asks again by ProtocolLater.
const opUseLaterProtocol = "join a recovered cluster"

const (
	lingerTime  = time.Second
	lingerBytes = 8 << 10
)

// opJoinerTooOld marks the refusal of a joiner whose version is too old for the cluster.
const opJoinerTooOld = "join a newer cluster"

// checkLevel refuses a joiner that does not support the cluster's format level.
func (a *AdmissionServer) checkLevel(req JoinRequest) error {
	if a.opts.Level == nil || req.Level >= a.opts.Level() {
		return nil
	}
	return fault.New(opJoinerTooOld, fault.Refused,
		"the dfs on the machine that joins is older than the cluster's: update it there, then join again")
}

// encryptsFrameID is the ID of the frame of a reply with JoinReply.Encrypts.
const encryptsFrameID = 1

func writeReply(c net.Conn, reply JoinReply, err error) error {
	h := wire.Header{Type: wire.Reply, Kind: kindReply}
	if reply.Encrypts {
		h.ID = encryptsFrameID
	}
	var m wire.Message = &reply
	if err != nil {
		h.Type = wire.Failure
		m = &wire.ErrorReply{For: kindRequest, Err: err}
	}
	return writeFrame(c, h, m)
}

func (a *AdmissionServer) exchange(
	ctx context.Context, conn *tls.Conn, from string,
) (req JoinRequest, reply JoinReply, err error) {
	if wait := a.limiter.waitTime(from, a.opts.Now()); wait > 0 {
		return req, reply, fault.New("join", fault.Busy,
			"too many failed attempts from %s: wait %v, then try again with a fresh token", from,
			wait.Round(time.Second))
	}

	usesLeft := 0
	conn.SetReadDeadline(time.Now().Add(a.opts.Patience))
	if req, usesLeft, err = a.receiveRequest(ctx, conn, from); err != nil {
		// CutOff means that this member cannot decide, which is not the joiner's fault.
		if !errors.Is(err, fault.CutOff) {
			a.limiter.recordFailure(from, a.opts.Now())
		}
		return req, reply, err
	}

	if !a.opts.Epoch.IsZero() && conn.ConnectionState().NegotiatedProtocol == Protocol {
		return req, reply, fault.New(opUseLaterProtocol, fault.Refused,
			"this cluster was recovered from a lost majority, and the dfs on the machine that joins is too old "+
				"to know of that: update it there, then join again")
	}
	if err := a.checkLevel(req); err != nil {
		return req, reply, err
	}

	// A used-up token gives the names only to a member that repeats its join, perhaps with another ID mapping.
	if req.wantsAccounts && (usesLeft != 0 || a.opts.Admitter.IsAdmitted(req.ID())) {
		if err := a.awaitConsent(conn); err != nil {
			return req, reply, err
		}
	}

	reply, err = a.opts.Admitter.Admit(ctx, req)
	reply.Epoch = a.opts.Epoch
	// a used-up token; other errors are passed on, or a member that asks again would be told to get another token
	if usesLeft == 0 && errors.Is(err, fault.Refused) {
		a.limiter.recordFailure(from, a.opts.Now())
		err = fault.New("join", fault.Quota,
			"token %v is used up: a token admits one machine, unless it was created with --uses", req.TokenID)
	}
	return req, reply, err
}

// receiveRequest reads a request and verifies its proofs.
func (a *AdmissionServer) receiveRequest(
	ctx context.Context, conn *tls.Conn, from string,
) (req JoinRequest, usesLeft int, err error) {
	h, body, err := readFrame(conn, requestLimits)
	if err != nil {
		return req, 0, fault.WrapKind("join", fault.Invalid, err)
	}
	if h.Type != wire.Request || h.Kind != kindRequest {
		return req, 0, fault.New("join", fault.Invalid, "%v of kind %v", h.Type, h.Kind)
	}

	var signed signedJoinRequest
	if err := signed.Decode(body.Fields); err != nil {
		return req, 0, err
	}
	if err := req.decode(signed.claims); err != nil {
		return req, 0, err
	}
	req.Level = max(uint32(min(h.ID&^wantsAccountsBit, math.MaxUint32)), level.First)
	req.wantsAccounts = h.ID&wantsAccountsBit != 0

	binding, err := channelBinding(conn.ConnectionState())
	if err != nil {
		return req, 0, err
	}
	usesLeft, err = a.verifyProofs(&req, &signed, binding)
	req.Addr = reachableAddr(req.Addr, from)
	if err != nil || !req.wantsAccounts {
		return req, usesLeft, err
	}

	// A member that was away may have missed a revocation. The admission would notice, but the accounts come before it.
	if err := a.opts.Admitter.RefreshTokens(ctx); err != nil {
		return req, 0, err
	}
	usesLeft, err = a.verifyProofs(&req, &signed, binding)
	return req, usesLeft, err
}

// verifyProofs verifies the proofs of a request against the token it names.
func (a *AdmissionServer) verifyProofs(
	req *JoinRequest, signed *signedJoinRequest, binding []byte,
) (usesLeft int, err error) {
	key, expiry, usesLeft, err := a.opts.Admitter.TokenKey(req.TokenID)
	want := proofOf(key, binding, signed.claims)
	switch {
	case errors.Is(err, fault.NotExist):
		return 0, fault.New("join", fault.NotExist,
			"the cluster does not know token %v (revoked?)", req.TokenID)
	case err != nil:
		return 0, err
	case !hmac.Equal(want[:], signed.proof[:]):
		return 0, fault.New("join", fault.Permission,
			"the secret of token %v is wrong", req.TokenID)
	case !ed25519.Verify(req.PublicKey, signedBytes(binding, signed.claims), signed.sig[:]):
		return 0, fault.New("join", fault.Permission, "the joiner does not own the key it names")
	case !expiry.IsZero() && !a.opts.Now().Before(expiry):
		return 0, fault.New("join", fault.Stale, "token %v expired at %v",
			req.TokenID, expiry.UTC().Format(time.DateTime))
	}
	return usesLeft, nil
}

// reachableAddr replaces an unspecified host in addr with the address that the joiner came from.
func reachableAddr(addr, from string) string {
	h, port, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	if ip := net.ParseIP(h); h == "" || (ip != nil && ip.IsUnspecified()) {
		return net.JoinHostPort(from, port)
	}
	return addr
}

func hostOf(a net.Addr) string {
	h, _, err := net.SplitHostPort(a.String())
	if err != nil {
		return a.String()
	}
	return h
}

// joinRefusedError is the cluster's refusal of a joiner. It matches fault.Refused and the kind of its reason.
type joinRefusedError struct {
	reason fault.Kind
	text   string

	causedByFlag bool // see RefuseNoStore, RefuseCopyLater and RefuseVote
}

func (r *joinRefusedError) Error() string { return "join: " + r.text }

func (r *joinRefusedError) Unwrap() []error { return []error{fault.Refused, r.reason} }

// asRefusal turns a member's error into a refusal, unless the error reports a problem of that member.
func asRefusal(err error) (*joinRefusedError, bool) {
	var e *fault.Error
	if !errors.As(err, &e) {
		return nil, false
	}
	switch e.Kind {
	case fault.NotExist, fault.Permission, fault.Stale, fault.Quota, fault.Busy, fault.Refused, fault.Invalid,
		fault.Exist:
		return &joinRefusedError{reason: e.Kind, text: e.Detail}, true
	}
	return nil, false
}
