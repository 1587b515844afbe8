package trust

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"dfs/net/clock"
	"dfs/net/localrpc"
)

// grantsMax is the size of a generation of marks. Two generations are kept.
const grantsMax = 1 << 20

// OwnTaskRegistry has the marks. Safe for concurrent use.
type OwnTaskRegistry struct {
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu                       sync.Mutex
	grantedMarks, olderMarks map[Mark]bool
	lentMarks                map[Mark]int
	pendingSubmits           map[chan struct{}]bool // each is closed with its connection
}

// NewOwnTaskRegistry returns an empty OwnTaskRegistry, which the caller must close.
func NewOwnTaskRegistry() *OwnTaskRegistry {
	r := &OwnTaskRegistry{
		grantedMarks:   map[Mark]bool{},
		lentMarks:      map[Mark]int{},
		pendingSubmits: map[chan struct{}]bool{},
	}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	return r
}

// Close ends all trust, and removes the sockets.
func (r *OwnTaskRegistry) Close() {
	r.cancel()
	r.wg.Wait()
}

// ServeDir serves the sidecars that start in a data directory from now on.
func (r *OwnTaskRegistry) ServeDir(dataDir string) error {
	l, err := localrpc.Listen(dataDir, socketName)
	if err != nil {
		return err
	}

	r.wg.Go(func() {
		<-r.ctx.Done()
		l.Close()
	})

	r.wg.Go(func() {
		for {
			switch conn, err := l.Accept(); {
			case errors.Is(err, net.ErrClosed):
				return
			case err != nil: // such as a lack of descriptors
				clock.Sleep(r.ctx, 100*time.Millisecond)
			default:
				r.wg.Go(func() { r.serve(conn) })
			}
		}
	})
	return nil
}

func (r *OwnTaskRegistry) serve(conn net.Conn) {
	defer conn.Close()
	defer context.AfterFunc(r.ctx, func() { conn.Close() })()
	if !SameUser(conn) {
		return
	}

	for in := json.NewDecoder(conn); ; {
		var req taskDigestRequest
		if in.Decode(&req) != nil {
			return
		}

		answer := true
		switch {
		case req.Verb == verbAnnounce:
			defer r.announce()()
		case req.Verb == verbGrant:
			r.grant(req.Marks)
		case req.Verb == verbLend && len(req.Marks) == 1:
			r.adjustLent(req.Marks[0], 1)
			defer r.adjustLent(req.Marks[0], -1)
		case req.Verb == verbAsk && len(req.Marks) == 1:
			answer = r.awaitMark(req.Marks[0])
		default:
			return
		}

		if json.NewEncoder(conn).Encode(answer) != nil {
			return
		}
	}
}

func (r *OwnTaskRegistry) announce() (end func()) {
	done := make(chan struct{})
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pendingSubmits[done] = true
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.pendingSubmits, done)
		close(done)
	}
}

func (r *OwnTaskRegistry) grant(marks []Mark) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.grantedMarks) >= grantsMax {
		r.olderMarks, r.grantedMarks = r.grantedMarks, map[Mark]bool{}
	}
	for _, m := range marks {
		r.grantedMarks[m] = true
	}
}

func (r *OwnTaskRegistry) adjustLent(m Mark, delta int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lentMarks[m] += delta
	if r.lentMarks[m] == 0 {
		delete(r.lentMarks, m)
	}
}

// awaitMark reports whether there is a mark. A peer may take a task before its submitter has heard the id, so a refusal
// waits for the submissions that are under way.
func (r *OwnTaskRegistry) awaitMark(m Mark) bool {
	r.mu.Lock()
	pending := slices.Collect(maps.Keys(r.pendingSubmits))
	r.mu.Unlock()
	for _, done := range pending {
		if r.hasMark(m) {
			return true
		}
		clock.Await(r.ctx, done)
	}
	return r.hasMark(m)
}

func (r *OwnTaskRegistry) hasMark(m Mark) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.grantedMarks[m] || r.olderMarks[m] || r.lentMarks[m] > 0
}
