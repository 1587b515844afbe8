package control

import (
	"bufio"
	"context"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"dfs/cluster/identity"
	"dfs/cluster/identity/keylock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// Limits of the JSON protocol.
const (
	FileMax            = 100 << 20 // bytes of a file in a message
	frameMax           = FileMax/3*4 + 1<<20
	unauthenticatedMax = 64 << 10 // bytes of a message from a client that has not shown the token
	gateConns          = 2000
	largeAtOnce        = 2                // messages of more than askMax bytes in memory
	partBytes          = 4 << 20          // of a message must arrive within partWithin
	partWithin         = time.Minute      // once the message has begun
	idleGate           = 10 * time.Minute // between messages
	tokenName          = "plane.token"
	tokenMessage       = "show the token of DATA/" + tokenName + " in the field token"
)

// Gate serves the JSON protocol on TCP; see the package comment.
type Gate struct {
	Lock keylock.Key // of the peer's identity; zero if it is not locked. Set it before Serve

	data     string
	token    string // "": everybody may ask
	members  func(context.Context) ([]cluster.PeerID, error)
	messages map[string]messageHandler // by type
	callers  *callerTable
	large    chan struct{} // one slot for each large message in memory
}

// NewGate makes the gate of a data directory. If open is false, clients must show the token in DATA/plane.token, which
// is created if it is missing. Mount returns where the drive is mounted, "" if it is not.
func (s *Service) NewGate(data string, open bool, mount func() string) (*Gate, error) {
	g := &Gate{
		data: data, members: adminLister(data), messages: newMessageHandlers(s, data, open, mount),
		large:   make(chan struct{}, largeAtOnce),
		callers: newCallerTable(s),
	}
	if open {
		return g, nil
	}
	var err error
	g.token, err = identity.Password(data, tokenName)
	return g, err
}

// Serve answers clients on l until ctx ends.
func (g *Gate) Serve(ctx context.Context, l net.Listener) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { l.Close() })
	defer stop()

	var conns sync.WaitGroup
	defer conns.Wait()
	defer cancel()

	in := &connTable{}
	for {
		conn, err := l.Accept()
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return fault.WrapKind("plane protocol", fault.Other, err)
		}

		c, out := in.add(conn)
		if out != nil {
			out.conn.Close() // this ends its talk
		}
		if c == nil {
			_ = writeAnswer(conn, errorAnswer(nil,
				fault.New("plane", fault.Busy, "%d clients are connected", gateConns)), false)
			conn.Close()
			continue
		}

		conns.Go(func() {
			defer in.remove(c)
			g.serveConn(ctx, conn, func() { in.markAdmitted(c) })
		})
	}
}

// serveConn answers the messages of one client in order. It calls known when the client has been admitted.
func (g *Gate) serveConn(ctx context.Context, raw net.Conn, known func()) {
	ctx, cancel := context.WithCancel(withIdentity(ctx, protocolIdentity(g.data)))
	defer cancel()
	stop := context.AfterFunc(ctx, func() { raw.Close() })
	defer stop()
	defer raw.Close()

	conn, who, err := g.handshake(ctx, raw)
	if conn == nil {
		return
	}
	defer conn.Close()
	if err != nil {
		_ = writeAnswer(conn, errorAnswer(nil, err), false) // the client may have gone
		return
	}

	in := bufio.NewReader(conn)
	box := &messageReader{conn: conn, in: in, large: g.large}
	own := map[string]string{}
	from := g.callers.newConnState(raw.RemoteAddr().String(), raw.LocalAddr().String())
	defer from.disconnect()

	for {
		x, err := box.read(who.known || !who.peer.IsZero(), from.holdsGrants())
		if err != nil {
			if fault.KindOf(err) != fault.Other {
				_ = writeAnswer(conn, errorAnswer(nil, err), box.plain) // the client may have gone
			}
			return
		}

		var answer map[string]any
		f := &messageFields{m: x.m, body: x.body, own: own, from: from}
		if err = x.bad; err == nil { // the error of a malformed message needs no token
			err = g.admit(ctx, who, x.m)
		}
		if err == nil {
			known()
			answer, err = g.answerUntilClosed(ctx, box, f)
		}
		if err != nil {
			answer = errorAnswer(x.m, err)
		}

		if id, there := x.m["request_id"]; there {
			answer["request_id"] = id
		}
		err = writeAnswer(conn, answer, box.plain)
		if f.written != nil {
			f.written(err == nil)
		}
		if err != nil {
			return
		}
	}
}

// waiting lists the messages whose answers may take long. They are cancelled when the client goes, so that no message
// or grant is given to a client that has gone.
var waiting = []string{"CPU_TASK", "CPU_BATCH", "RECEIVE_MESSAGE", "WAIT_SEMAPHORE", "REQUEST_RESOURCE", "WAIT_PROCESS"}

// answerUntilClosed is answer. It ends early if the client closes its connection.
func (g *Gate) answerUntilClosed(ctx context.Context, box *messageReader, f *messageFields) (map[string]any, error) {
	if !slices.Contains(waiting, f.kind()) || len(box.next) > 0 {
		return g.answer(ctx, f)
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	box.conn.SetReadDeadline(time.Time{})
	heard := make(chan struct{})
	left := false
	go func() {
		defer close(heard)
		if box.awaitClose(ctx) { // otherwise the client has sent its next message
			left = ctx.Err() == nil
			cancel()
		}
	}()

	answer, err := g.answer(ctx, f)
	cancel()
	box.conn.SetReadDeadline(time.Now()) // ends gone
	<-heard

	// A client that closed only its sending half reads this. A proposal that is cancelled has timed out.
	if kind := fault.KindOf(err); left && (kind == fault.Canceled || kind == fault.Timeout) {
		err = fault.New("plane", fault.Canceled, "the client closed the connection before it had the answer")
		err = fault.Advise(err, "keep it open, and its sending half, until the answer is there")
	}
	return answer, err
}

// kind returns the type of a message. Its case does not matter, and "set-mem" is SET_MEM.
func (f *messageFields) kind() string {
	text, _ := f.m["type"].(string)
	return strings.ToUpper(strings.ReplaceAll(text, "-", "_"))
}

// answer carries out a message.
func (g *Gate) answer(ctx context.Context, f *messageFields) (map[string]any, error) {
	do := g.messages[f.kind()]
	if do == nil {
		return nil, g.unknownTypeError(f)
	}
	answer, err := do(ctx, f)
	if f.err != nil {
		err = f.err
	}
	return answer, err
}

// unknownTypeError is the error of a message without a known type.
func (g *Gate) unknownTypeError(f *messageFields) error {
	all := strings.Join(slices.Sorted(maps.Keys(g.messages)), ", ")
	if f.m["type"] == nil {
		return fault.New("plane", fault.Unsupported, "the message has no type: one of %s", all)
	}
	return fault.New("plane", fault.Unsupported, "no type of message is called %s: there are %s",
		abbreviate(f.m["type"]), all)
}
