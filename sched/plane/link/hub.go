package link

import (
	"context"
	"slices"
	"sync"

	"dfs/net/clock"
)

const topicsMax = 1_000 // if more topics are pending for a follower, it gets nil, which means all

// Hub tells followers which topics have changed. A follower is a running call of Follow. Publish never waits: if a
// follower is slow, its pending changes are merged. The zero value works. Safe for concurrent use.
type Hub struct {
	mu        sync.Mutex
	followers map[*topicChangeSubscriber]struct{}
}

// topicChangeSubscriber has the topics that a follower has not received yet.
type topicChangeSubscriber struct {
	pendingTopics []string
	allChanged    bool
	wake          chan struct{} // one slot
}

// Publish tells followers that topics have changed; nil means all.
func (h *Hub) Publish(topics []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for f := range h.followers {
		for _, t := range topics {
			if !slices.Contains(f.pendingTopics, t) {
				f.pendingTopics = append(f.pendingTopics, t)
			}
		}
		if topics == nil || len(f.pendingTopics) > topicsMax {
			f.allChanged = true
			f.pendingTopics = nil
		}
		clock.Wake(f.wake)
	}
}

// Follow implements the method of Daemon.
func (h *Hub) Follow(ctx context.Context, fn func([]string)) error {
	f := &topicChangeSubscriber{allChanged: true, wake: make(chan struct{}, 1)}
	f.wake <- struct{}{}

	h.mu.Lock()
	if h.followers == nil {
		h.followers = map[*topicChangeSubscriber]struct{}{}
	}
	h.followers[f] = struct{}{}
	h.mu.Unlock()

	defer func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.followers, f)
	}()

	for clock.Await(ctx, f.wake) {
		h.mu.Lock()
		topics := f.pendingTopics
		allChanged := f.allChanged
		f.pendingTopics = nil
		f.allChanged = false
		h.mu.Unlock()
		if allChanged {
			fn(nil)
		} else if len(topics) > 0 {
			fn(topics)
		}
	}
	return nil
}
