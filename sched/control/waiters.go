package control

import (
	"context"
	"sync"

	"dfs/net/clock"
	"dfs/sched/plane"
)

// waiterQueuesByName groups the calls that wait for the same thing, such as a message of one queue. In each group,
// called a queue, only the call that holds the queue's lock checks the state. So a change of the state costs the same
// for one waiting call and for a thousand.
type waiterQueuesByName struct {
	mu     sync.Mutex
	byName map[string]*blockedCallerQueue
}

type blockedCallerQueue struct {
	ctxMutex
	waiterCount int
}

func newWaiterQueuesByName() *waiterQueuesByName {
	return &waiterQueuesByName{byName: map[string]*blockedCallerQueue{}}
}

// join returns the lock of the queue with a name. The caller must call leave.
func (n *waiterQueuesByName) join(name string) (lock ctxMutex, leave func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	queue := n.byName[name]
	if queue == nil {
		queue = &blockedCallerQueue{ctxMutex: newCtxMutex()}
		n.byName[name] = queue
	}

	queue.waiterCount++
	return queue.ctxMutex, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		queue.waiterCount--
		if queue.waiterCount == 0 {
			delete(n.byName, name)
		}
	}
}

// readCoalescer lets concurrent calls with the same question share one read of the local replica. A call never joins a
// read that has already begun, so its answer is at least as new as the call.
type readCoalescer struct {
	log stateClient

	mu          sync.Mutex
	latestReads map[string]*sharedRead // by topic: the newest, which may not have begun
}

type sharedRead struct {
	started, done chan struct{}
	reply         plane.Reply
	err           error
}

func newReadCoalescer(log stateClient) *readCoalescer {
	return &readCoalescer{log: log, latestReads: map[string]*sharedRead{}}
}

// ask answers a question. All calls with the same topic must pass the same question. The callers share the reply, so
// they must not change it.
func (q *readCoalescer) ask(ctx context.Context, topic string, question plane.Ask) (plane.Reply, error) {
	q.mu.Lock()
	read := q.latestReads[topic]
	if previous := read; read == nil || clock.IsClosed(read.started) {
		read = &sharedRead{started: make(chan struct{}), done: make(chan struct{})}
		q.latestReads[topic] = read
		// It ends within opTimeout after the one before.
		go q.run(context.WithoutCancel(ctx), topic, question, read, previous)
	}
	q.mu.Unlock()

	select {
	case <-read.done:
		return read.reply, read.err
	case <-ctx.Done():
		return plane.Reply{}, waitError(ctx)
	}
}

func (q *readCoalescer) run(ctx context.Context, topic string, question plane.Ask, read, previous *sharedRead) {
	if previous != nil {
		<-previous.done
	}

	// The mutex orders this against ask: a call either joins before the read begins, or starts the next one.
	q.mu.Lock()
	close(read.started)
	q.mu.Unlock()

	ctx, cancel := context.WithTimeout(ctx, opTimeout)
	defer cancel()
	read.reply, _, read.err = q.log.Ask(ctx, question, false)
	close(read.done)

	q.mu.Lock()
	defer q.mu.Unlock()
	if q.latestReads[topic] == read {
		delete(q.latestReads, topic)
	}
}
