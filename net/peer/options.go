package peer

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"time"

	"dfs/net/cluster"
	"dfs/net/wire"
)

// Identity proves this peer's identity and verifies that of others. cluster/identity implements it.
type Identity interface {
	ID() cluster.PeerID
	// Certificate is called at every handshake, so that a renewed one takes effect.
	Certificate() *tls.Certificate
	// Verify returns the peer that chain, leaf first, proves to be a peer of this cluster. The handshake has proved
	// that the other side owns the leaf's key.
	Verify(chain []*x509.Certificate) (cluster.PeerID, error)
}

// Options configure a Net. Identity and Addrs are required; the zero value of every other field works. The time
// limits are those for healthy machines and links, see Net.Delay.
type Options struct {
	Identity Identity
	Network  Network // default SystemNetwork

	// Addrs returns the addresses, HOST:PORT, at which a peer may listen, the most promising first; none if it is
	// unknown. It is called at every dial.
	Addrs func(cluster.PeerID) []string

	// Allowed reports whether a peer is a member. It is called for every new connection, and by CloseDisallowed for
	// live ones. Default: every peer with a certificate of the cluster.
	Allowed func(cluster.PeerID) bool

	// Members returns the other members. A peer that some of them cannot dial keeps a link to each, over which they ask
	// it to dial them. Default: none.
	Members func() []cluster.PeerID

	// Doubted reports whether there are other signs that a peer has failed. Its link then does not rest. It must not
	// block. Default: no peer is doubted.
	Doubted func(cluster.PeerID) bool

	// Standby reports whether this peer or the given one is on standby. Their link is then pinged only to keep it open,
	// and while a call waits. It must not block. Default: no peer is.
	Standby func(cluster.PeerID) bool

	Epoch cluster.Epoch // the cluster's epoch, as this peer knows it

	Limits wire.SizeLimitByKind // default wire.DefaultLimits
	Log    *slog.Logger         // default: discard
	// receives all bytes that members send, decrypted (for tests). It must be safe for concurrent use; default none
	Record io.Writer

	Listen       string        // default "127.0.0.1:0"; see Net.Listen
	CallTimeout  time.Duration // for calls and handlers without a deadline; default 5 s
	Handshake    time.Duration // from connect to the first answer; default 5 s
	Ping         time.Duration // between pings of a control link in use; default 100 ms
	SuspectAfter time.Duration // a peer that does not answer a ping for this time is IsSilent; default 400 ms
	CloseAfter   time.Duration // a control link that does not answer a ping for this time is closed; default 1 s
	FrameTime    time.Duration // a frame of which no byte moves for this time ends its connection; default 15 s
	Idle         time.Duration // an accepted connection that receives no bytes for this time is closed; default 30 s
	BackoffMin   time.Duration // after a failed dial; doubled after each further one; default 20 ms
	BackoffMax   time.Duration // default 1 s
	Handlers     int           // running at once for one connection; further requests are not read; default 256
	JoinTime     time.Duration // for a whole admission exchange; default 15 s
}

// Limits that are not configurable.
const (
	bulkConns           = 2        // dialled to one peer, besides the control and the express connection
	connsPerPeer        = 8        // accepted from one peer; more close its oldest one
	gossipPerPeer       = 16       // gossip streams with one peer, accepted and dialled; more close the oldest one
	unidentifiedMax     = 256      // unfinished handshakes and joins; more close the oldest one
	unidentifiedPerAddr = 64       // the same for one address
	sendQueueFrames     = 256      // queued on one connection
	sendQueueBytes      = 16 << 20 // queued on one connection; calls wait for room, notices are dropped
	requestMemoryBytes  = 64 << 20 // of requests being handled for one connection; further ones are not read
	noticeFrames        = 1024     // received on one connection and not handled yet; further ones are dropped
	noticeBytes         = 32 << 20 // the same limit in bytes
	// frames up to this size are sent by the caller's goroutine if no frame waits before them
	inlineSendMax      = 16 << 10
	copyMax            = 16 << 10  // larger parts of a payload are written without a copy
	progressStepBytes  = 256 << 10 // of a payload, after which its progress is noted
	bufferBytes        = 32 << 10  // size of the read buffer and of the write buffer of a connection
	bulkPingRatio      = 50        // one ping of a bulk link in use for this many pings of a control link
	payloadReclaimWait = 200 * time.Millisecond
	redialWait         = 250 * time.Millisecond // longest wait of a call for a dial that follows a failed one
	expressWait        = time.Second            // longest wait of a call for the dial of the express connection
	indirectUseWindow  = time.Minute            // see Net.maybeUndialable
)

func (opts Options) withDefaults() Options {
	opts.CallTimeout = cmp.Or(opts.CallTimeout, 5*time.Second)
	opts.Handshake = cmp.Or(opts.Handshake, 5*time.Second)
	opts.Ping = cmp.Or(opts.Ping, 100*time.Millisecond)
	opts.SuspectAfter = cmp.Or(opts.SuspectAfter, 400*time.Millisecond)
	opts.CloseAfter = cmp.Or(opts.CloseAfter, time.Second)
	opts.FrameTime = cmp.Or(opts.FrameTime, 15*time.Second)
	opts.Idle = cmp.Or(opts.Idle, 30*time.Second)
	opts.BackoffMin = cmp.Or(opts.BackoffMin, 20*time.Millisecond)
	opts.BackoffMax = cmp.Or(opts.BackoffMax, time.Second)
	opts.JoinTime = cmp.Or(opts.JoinTime, 15*time.Second)
	opts.Handlers = cmp.Or(opts.Handlers, 256)

	if opts.Network == nil {
		opts.Network = SystemNetwork{}
	}
	if opts.Allowed == nil {
		opts.Allowed = func(cluster.PeerID) bool { return true }
	}
	if opts.Doubted == nil {
		opts.Doubted = func(cluster.PeerID) bool { return false }
	}
	if opts.Standby == nil {
		opts.Standby = func(cluster.PeerID) bool { return false }
	}
	if opts.Members == nil {
		opts.Members = func() []cluster.PeerID { return nil }
	}
	if opts.Limits == nil {
		opts.Limits = wire.DefaultLimits
	}

	opts.Log = cmp.Or(opts.Log, slog.New(slog.DiscardHandler))
	if opts.Listen == "" {
		opts.Listen = "127.0.0.1:0"
	}
	return opts
}

// backoff returns the time to wait after the given number of failed dials in a row.
func (opts *Options) backoff(failures int) time.Duration {
	d := opts.BackoffMin
	for range min(failures-1, 30) {
		d *= 2
		if d >= opts.BackoffMax {
			return opts.BackoffMax
		}
	}
	return d
}
