package control

import (
	"context"
	"sync"
	"time"

	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/sched/plane/link"
)

const followRetryDelay = 200 * time.Millisecond // after the stream of changes broke

// topicWatcher wakes the calls that wait for a change of a topic of the state.
type topicWatcher struct {
	mu          sync.Mutex
	subscribers map[string]map[chan struct{}]struct{} // by topic
}

func newTopicWatcher() *topicWatcher {
	return &topicWatcher{subscribers: map[string]map[chan struct{}]struct{}{}}
}

// run follows the changes of the state until ctx ends.
func (t *topicWatcher) run(ctx context.Context, daemon link.State) {
	for ctx.Err() == nil {
		_ = daemon.Follow(ctx, t.notify) // a new stream first wakes all waiters, so no change is missed
		clock.Sleep(ctx, followRetryDelay)
	}
}

// subscribe returns a channel that receives a value whenever topic changes, and a function that unsubscribes.
func (t *topicWatcher) subscribe(topic string) (<-chan struct{}, func()) {
	ch := make(chan struct{}, 1)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.subscribers[topic] == nil {
		t.subscribers[topic] = map[chan struct{}]struct{}{}
	}
	t.subscribers[topic][ch] = struct{}{}
	return ch, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.subscribers[topic], ch)
		if len(t.subscribers[topic]) == 0 {
			delete(t.subscribers, topic)
		}
	}
}

// notify wakes the calls that wait for one of names; nil wakes all.
func (t *topicWatcher) notify(names []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if names == nil {
		for name := range t.subscribers {
			t.wakeLocked(name)
		}
	}
	for _, name := range names {
		t.wakeLocked(name)
	}
}

func (t *topicWatcher) wakeLocked(topic string) {
	for ch := range t.subscribers[topic] {
		clock.Wake(ch)
	}
}

// waitUntil calls check once and after every change of topic, until check is done or fails. It keeps waiting while the
// daemon cannot be reached. The error is of kind fault.Timeout if the time limit of ctx has passed.
func (t *topicWatcher) waitUntil(
	ctx context.Context, topic string, check func(context.Context) (done bool, err error),
) error {
	// Subscribe before the first check, so that a change between the check and the wait is not missed.
	changed, unsubscribe := t.subscribe(topic)
	defer unsubscribe()
	for {
		done, err := check(ctx)
		if done || (err != nil && !outcomeUnknown(err)) {
			return err
		}
		if !clock.Await(ctx, changed) {
			return waitError(ctx)
		}
	}
}

// waitError is the error of a call whose ctx ended while it waited.
func waitError(ctx context.Context) error {
	if ctx.Err() == context.DeadlineExceeded {
		return fault.New("wait", fault.Timeout, "")
	}
	return fault.WrapKind("wait", fault.Canceled, ctx.Err())
}
