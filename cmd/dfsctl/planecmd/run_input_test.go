package planecmd

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"dfs/net/clock/clocktest"
	"dfs/net/wire"
	"dfs/sched/control"
)

// Requests grow to their limit on a fast link, however far it goes, and stay short on a thin one.
func TestChunkSizeFollowsTheLink(t *testing.T) {
	for _, link := range []struct {
		roundTrip            time.Duration
		bytesPerSecond, want int
	}{
		{time.Millisecond, 100 << 20, feedChunkMax},
		{time.Second, 10 << 20, feedChunkMax},
		{50 * time.Millisecond, 200 << 10, feedChunkMin},
	} {
		sizer := newChunkSizer()
		sizer.record(0, link.roundTrip)
		for range 20 {
			transfer := time.Duration(sizer.size) * time.Second / time.Duration(link.bytesPerSecond)
			sizer.record(sizer.size, link.roundTrip+transfer)
		}
		if sizer.size != link.want {
			t.Errorf("%+v: %d bytes", link, sizer.size)
		}
	}
}

func TestLargestChunkFitsIntoAMessage(t *testing.T) {
	var req control.FeedAsk
	req.Data = make([]byte, feedChunkMax)
	if text, err := json.Marshal(req); err != nil || len(text)+1024 > wire.DefaultLimits(wire.KindPlane).Fields {
		t.Errorf("%d bytes, %v", len(text), err)
	}
}

func TestUnsentInputIsBounded(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var unsent inputBuffer
		for range 100 {
			if !unsent.add(ctx, make([]byte, feedChunkMax), false) {
				break
			}
		}
		if len(unsent.data) != inputBufferMax {
			t.Errorf("%d bytes wait", len(unsent.data))
		}
	})
}
