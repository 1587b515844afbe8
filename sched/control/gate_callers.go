package control

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"dfs/net/fault"
	"dfs/sched/plane"
)

const (
	// namedCallerTTL is how long a named process outlives its last connection, so that it may connect for each message.
	namedCallerTTL   = time.Minute
	namedCallersMax  = 1_000           // processes that a connection names
	namedSessionHome = "JSON protocol" // Session.Home of named processes; any gate may renew their sessions
)

// clientSessionTable has the callers of a gate. A caller is the process that a message names, or else the connection.
// All grants of a caller belong to one session. The session lasts as long as the caller has a connection. For a named
// process it lasts namedCallerTTL longer.
type clientSessionTable struct {
	log       stateClient
	sessions  *sessionRenewer
	processes *processHandler
	holds     *atomic.Uint64 // Service.gateHolds

	mu            sync.Mutex
	callersByName map[string]*clientSessionState // the processes that open connections have named
}

// clientSessionState is the state of one caller: a named process, or a connection without a name.
type clientSessionState struct {
	name      string
	connCount int // number of connections that have named it; guarded by clientSessionTable.mu

	sessionMu ctxMutex // guards session
	session   uint64
}

// clientConnState is the state of one connection. It belongs to one goroutine.
type clientConnState struct {
	table            *clientSessionTable
	defaultCaller    *clientSessionState
	addr             string                         // of the gate, as the client knows it
	callersByName    map[string]*clientSessionState // the processes that this connection has named
	subscribedQueues map[string]bool                // queues whose broadcasts it gets, with the caller
}

func newClientSessionTable(s *Service) *clientSessionTable {
	return &clientSessionTable{
		log:           s.log,
		sessions:      s.sessions,
		processes:     s.processes,
		holds:         &s.gateHolds,
		callersByName: map[string]*clientSessionState{},
	}
}

// newConnState returns the state for a new connection. from is the client's address, and addr is the gate's. The caller
// must call disconnect when the connection ends.
func (v *clientSessionTable) newConnState(from, addr string) *clientConnState {
	return &clientConnState{
		table:            v,
		defaultCaller:    &clientSessionState{name: v.log.Self() + "/" + from, sessionMu: newCtxMutex()},
		addr:             addr,
		callersByName:    map[string]*clientSessionState{},
		subscribedQueues: map[string]bool{},
	}
}

// callerNamed returns the caller with a name.
func (x *clientConnState) callerNamed(name string) (*clientSessionState, error) {
	if name == x.defaultCaller.name {
		return x.defaultCaller, nil
	}
	if caller := x.callersByName[name]; caller != nil {
		return caller, nil
	}
	if len(x.callersByName) >= namedCallersMax {
		return nil, fault.New("plane", fault.Quota, "at most %d processes on one connection", namedCallersMax)
	}

	x.table.mu.Lock()
	defer x.table.mu.Unlock()
	caller := x.table.callersByName[name]
	if caller == nil {
		caller = &clientSessionState{name: name, sessionMu: newCtxMutex()}
		x.table.callersByName[name] = caller
	}
	caller.connCount++
	x.callersByName[name] = caller
	return caller, nil
}

// session returns the session of a caller.
func (x *clientConnState) session(ctx context.Context, name string) (uint64, error) {
	x.table.holds.Add(1)
	caller, err := x.callerNamed(name)
	if err != nil {
		return 0, err
	}

	if err := caller.sessionMu.lock(ctx); err != nil {
		return 0, err
	}
	defer caller.sessionMu.unlock()
	if caller.session != 0 && x.table.sessions.isRenewed(caller.session) {
		return caller.session, nil
	}

	ctx, cancel := withTimeoutOrDefault(ctx, 0)
	defer cancel()
	if caller == x.defaultCaller {
		caller.session, _, err = x.table.sessions.sessionFor(ctx, Hold{PID: os.Getpid(), Owner: caller.name})
		return caller.session, err
	}

	caller.session, err = x.table.findNamedSession(ctx, name)
	if err != nil {
		return 0, err
	}
	x.table.sessions.startRenewing(caller.session)
	return caller.session, nil
}

// findNamedSession returns the session of a named process: that of its earlier connections, or a new one.
func (v *clientSessionTable) findNamedSession(ctx context.Context, name string) (uint64, error) {
	r, _, err := v.log.Ask(ctx, plane.Ask{What: plane.AskSessions}, true)
	if err != nil {
		return 0, err
	}

	for _, s := range r.Sessions {
		if s.Home != namedSessionHome || s.Owner != name {
			continue
		}

		// The session may have expired since the read. Only a renewal proves that it lives.
		res, err := v.log.Propose(ctx, &plane.Renew{Sessions: []uint64{s.ID}})
		if err != nil || len(res.Gone) == 0 {
			return s.ID, err
		}
	}

	res, err := v.log.Propose(ctx, &plane.Open{TTL: int64(namedCallerTTL), Owner: name, Home: namedSessionHome})
	return res.ID, err
}

// holdsGrants reports whether closing the connection could end a grant, a claim or a subscription.
func (x *clientConnState) holdsGrants() bool {
	return x.defaultCaller.session != 0 || len(x.callersByName) > 0
}

// disconnect is called when the connection ends. It releases the grants of the unnamed caller. A named process keeps
// its grants for namedCallerTTL after its last connection.
func (x *clientConnState) disconnect() {
	x.table.mu.Lock()
	for name, caller := range x.callersByName {
		caller.connCount--
		if caller.connCount == 0 {
			delete(x.table.callersByName, name)
			x.table.sessions.stopRenewing(caller.session)
		}
	}
	x.table.mu.Unlock()

	if id := x.defaultCaller.session; id != 0 {
		x.table.sessions.forget(id)
		x.table.log.cleanUp(&plane.Close{Session: id})
	}
}

// caller returns the name of the caller of a message.
func (f *jsonRequestFieldReader) caller() string {
	if f.values["process"] == nil {
		return f.conn.defaultCaller.name
	}
	name := f.id("process")
	if name == "" {
		f.fail("the field process is empty")
	}
	return name
}

// hold returns how long the caller keeps what this message acquires. That is the time in the field "hold" or, without
// that field, the lifetime of the caller's session.
func (f *jsonRequestFieldReader) hold(ctx context.Context, caller string) (Hold, error) {
	if ttl := f.seconds("hold"); ttl > 0 && f.err == nil {
		f.conn.table.holds.Add(1)
		return Hold{TTL: ttl, Owner: caller}, nil
	}
	if f.err != nil {
		return Hold{}, f.err
	}
	id, err := f.conn.session(ctx, caller)
	return Hold{session: id}, fault.Wrap(fmt.Sprintf("session of %s", caller), err)
}

// showWaiting shows the caller as WAITING, if the process table has a process with the caller's pid or name. Call done
// when the wait is over.
func (f *jsonRequestFieldReader) showWaiting(ctx context.Context, caller string) (done func()) {
	if caller == f.conn.defaultCaller.name {
		return func() {}
	}
	return f.conn.table.processes.showWaiting(ctx, func(x plane.Process) bool {
		return strconv.FormatInt(int64(x.PID), 10) == caller || (x.Name == caller && x.Task == 0)
	})
}
