//go:build linux

package fuse

import (
	"testing"
	"time"
)

// Each case begins with a notify about the bytes. Only the reply to its last request may be cached.
func TestSizeIsCachedOnlyAfterItSettles(t *testing.T) {
	type request struct {
		thread uint32
		at     time.Duration
	}
	const ms = time.Millisecond
	for name, requests := range map[string][]request{
		"one thread":                        {{7, ms}, {7, 2 * ms}, {7, 3 * ms}},
		"one thread, long after the notify": {{7, settleTime}, {7, settleTime + ms}},
		"two names in one listing":          {{7, ms}, {7, ms}, {7, ms}, {7, 2 * ms}, {7, 2 * ms}, {7, 3 * ms}},
		"new threads": {
			{7, ms}, {8, 2 * ms}, {9, settleTime}, {10, settleTime + ms}, {11, 2 * settleTime},
		},
		"unknown threads": {{0, ms}, {0, 2 * ms}, {0, 3 * ms}, {0, settleTime}, {0, 2 * settleTime}},
	} {
		start := time.Unix(1000, 0)
		var tracker kernelFileSizeTracker
		tracker.notifyBegins()
		if tracker.mustSkipNotify(start) || tracker.noteReply(requestStamp{7, start}, start) {
			t.Errorf("%s: during the notify, another one is skipped or a reply is cached", name)
		}
		tracker.notifyEnded(start)

		for i, r := range requests {
			now := start.Add(r.at)
			last := i == len(requests)-1
			if cached := tracker.noteReply(requestStamp{r.thread, now}, now); cached != last {
				t.Errorf("%s: reply %d is cached: %v", name, i, cached)
			}
			if skipped := tracker.mustSkipNotify(now); skipped == last {
				t.Errorf("%s: the notify after reply %d is skipped: %v", name, i, skipped)
			}
		}
	}
}

func TestReplyFromBeforeASkippedNotifyIsNotCached(t *testing.T) {
	timeAt := func(seconds int64) time.Time { return time.Unix(seconds, 0) }
	var tracker kernelFileSizeTracker
	tracker.notifyBegins()
	tracker.notifyEnded(timeAt(10))
	tracker.noteReply(requestStamp{7, timeAt(20)}, timeAt(20))
	tracker.mustSkipNotify(timeAt(22))
	if !tracker.noteReply(requestStamp{7, timeAt(23)}, timeAt(23)) ||
		tracker.noteReply(requestStamp{8, timeAt(21)}, timeAt(24)) {
		t.Errorf("%+v", tracker)
	}
}
