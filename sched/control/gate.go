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
	gateConnsMax       = 2000
	largeMessagesMax   = 2                // messages of more than requestBytesMax bytes in memory
	partBytes          = 4 << 20          // of a message must arrive within partTimeout
	partTimeout        = time.Minute      // once the message has begun
	gateIdleTimeout    = 10 * time.Minute // between messages
	tokenFileName      = "plane.token"
	tokenMessage       = "show the token of DATA/" + tokenFileName + " in the field token"
)

// Gate serves the JSON protocol on TCP; see the package comment.
type Gate struct {
	Lock keylock.Key // of the peer's identity; zero if it is not locked. Set it before Serve

	dataDir    string
	token      string // "": everybody may ask
	listAdmins func(context.Context) ([]cluster.PeerID, error)
	handlers   map[string]jsonRequestHandlerFunc // by type
	callers    *clientSessionTable
	largeSlots chan struct{} // one slot for each large message in memory
}

// NewGate makes the gate of a data directory. If tokenOptional is false, clients must show the token in
// DATA/plane.token, which is created if it is missing. Mount returns where the drive is mounted, "" if it is not.
func (s *Service) NewGate(dataDir string, tokenOptional bool, mount func() string) (*Gate, error) {
	g := &Gate{
		dataDir:    dataDir,
		listAdmins: adminLister(dataDir),
		handlers:   newJSONRequestHandlers(s, dataDir, tokenOptional, mount),
		largeSlots: make(chan struct{}, largeMessagesMax),
		callers:    newClientSessionTable(s),
	}
	if tokenOptional {
		return g, nil
	}
	var err error
	g.token, err = identity.Password(dataDir, tokenFileName)
	return g, err
}

// Serve answers clients on l until ctx ends.
func (g *Gate) Serve(ctx context.Context, l net.Listener) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { l.Close() })
	defer stop()

	// Deferred calls run in reverse order, so the cancellation ends the connections before the wait for them.
	var conns sync.WaitGroup
	defer conns.Wait()
	defer cancel()

	limiter := &clientConnLimiter{}
	for {
		conn, err := l.Accept()
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return fault.WrapKind("plane protocol", fault.Other, err)
		}

		entry, evicted := limiter.add(conn)
		if evicted != nil {
			evicted.conn.Close() // this ends its serveConn
		}
		if entry == nil {
			_ = writeAnswer(conn, errorAnswer(nil,
				fault.New("plane", fault.Busy, "%d clients are connected", gateConnsMax)), false)
			conn.Close()
			continue
		}

		conns.Go(func() {
			defer limiter.remove(entry)
			g.serveConn(ctx, conn, func() { limiter.markAdmitted(entry) })
		})
	}
}

// serveConn answers the messages of one client in order. It calls onAdmitted when the client has been admitted.
func (g *Gate) serveConn(ctx context.Context, raw net.Conn, onAdmitted func()) {
	ctx, cancel := context.WithCancel(withIdentity(ctx, protocolIdentity(g.dataDir)))
	defer cancel()
	stop := context.AfterFunc(ctx, func() { raw.Close() })
	defer stop()
	defer raw.Close()

	conn, auth, err := g.handshake(ctx, raw)
	if conn == nil {
		return
	}
	defer conn.Close()
	if err != nil {
		_ = writeAnswer(conn, errorAnswer(nil, err), false) // the client may have gone
		return
	}

	in := bufio.NewReader(conn)
	reader := &jsonRequestStreamReader{conn: conn, in: in, largeSlots: g.largeSlots}
	taskIDs := map[string]string{}
	state := g.callers.newConnState(raw.RemoteAddr().String(), raw.LocalAddr().String())
	defer state.disconnect()

	for {
		msg, err := reader.read(auth.trusted || !auth.peer.IsZero(), state.holdsGrants())
		if err != nil {
			if fault.KindOf(err) != fault.Other {
				_ = writeAnswer(conn, errorAnswer(nil, err), reader.plainText) // the client may have gone
			}
			return
		}

		var answer map[string]any
		fields := &jsonRequestFieldReader{values: msg.values, body: msg.body, taskIDs: taskIDs, conn: state}
		if err = msg.parseErr; err == nil { // the error of a malformed message needs no token
			err = g.admit(ctx, auth, msg.values)
		}
		if err == nil {
			onAdmitted()
			answer, err = g.answerUntilClosed(ctx, reader, fields)
		}
		if err != nil {
			answer = errorAnswer(msg.values, err)
		}

		if id, found := msg.values["request_id"]; found {
			answer["request_id"] = id
		}
		err = writeAnswer(conn, answer, reader.plainText)
		if fields.onWritten != nil {
			fields.onWritten(err == nil)
		}
		if err != nil {
			return
		}
	}
}

// blockingMessages lists the messages whose answers may take long. They are cancelled when the client goes, so that no
// message or grant is given to a client that has gone.
var blockingMessages = []string{"CPU_TASK", "CPU_BATCH", "RECEIVE_MESSAGE", "WAIT_SEMAPHORE", "REQUEST_RESOURCE",
	"WAIT_PROCESS"}

// answerUntilClosed is like dispatch, but ends early if the client closes its connection.
func (g *Gate) answerUntilClosed(
	ctx context.Context, reader *jsonRequestStreamReader, f *jsonRequestFieldReader,
) (map[string]any, error) {
	if !slices.Contains(blockingMessages, f.kind()) || len(reader.queuedRequests) > 0 {
		return g.dispatch(ctx, f)
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	reader.conn.SetReadDeadline(time.Time{})
	watchDone := make(chan struct{})
	clientClosed := false
	go func() {
		defer close(watchDone)
		if reader.awaitClose(ctx) { // otherwise the client has sent its next message
			clientClosed = ctx.Err() == nil
			cancel()
		}
	}()

	answer, err := g.dispatch(ctx, f)
	cancel()
	reader.conn.SetReadDeadline(time.Now()) // ends awaitClose
	<-watchDone

	// A client that closed only its sending half reads this. A proposal that is cancelled has timed out.
	if kind := fault.KindOf(err); clientClosed && (kind == fault.Canceled || kind == fault.Timeout) {
		err = fault.New("plane", fault.Canceled, "the client closed the connection before it had the answer")
		err = fault.Advise(err, "keep it open, and its sending half, until the answer is there")
	}
	return answer, err
}

// kind returns the type of a message. Its case does not matter, and "set-mem" is SET_MEM.
func (f *jsonRequestFieldReader) kind() string {
	text, _ := f.values["type"].(string)
	return strings.ToUpper(strings.ReplaceAll(text, "-", "_"))
}

// dispatch carries out a message.
func (g *Gate) dispatch(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
	handler := g.handlers[f.kind()]
	if handler == nil {
		return nil, g.unknownTypeError(f)
	}
	answer, err := handler(ctx, f)

	// A handler may go on with a bad field. The error about the field is the one that helps the client.
	if f.err != nil {
		err = f.err
	}
	return answer, err
}

// unknownTypeError is the error of a message without a known type.
func (g *Gate) unknownTypeError(f *jsonRequestFieldReader) error {
	types := strings.Join(slices.Sorted(maps.Keys(g.handlers)), ", ")
	if f.values["type"] == nil {
		return fault.New("plane", fault.Unsupported, "the message has no type: one of %s", types)
	}
	return fault.New("plane", fault.Unsupported, "no type of message is called %s: there are %s",
		abbreviate(f.values["type"]), types)
}
