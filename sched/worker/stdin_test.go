package worker

import (
	"bytes"
	"context"
	"io"
	"testing"
	"time"

	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// A part that is sent again because its answer was lost is read once. A slow reader makes its sender wait.
func TestFeedIsReadOnceAndWhole(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		feed := newFeed(func() { t.Error("it was given up") })
		sent := bytes.Repeat([]byte("0123456789"), feedBufferMax/5)
		go func() {
			for next := int64(0); next < int64(len(sent)); {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				chunk := StdinChunk{From: next, Data: sent[next:min(next+1000, int64(len(sent)))]}
				feed.appendChunk(ctx, chunk)
				acked, err := feed.appendChunk(ctx, chunk)
				cancel()
				if err != nil {
					t.Error(err)
				}
				next = acked
			}
			feed.appendChunk(t.Context(), StdinChunk{From: int64(len(sent)), End: true})
		}()

		time.Sleep(10 * time.Second)
		got, err := io.ReadAll(feed)
		if err != nil || !bytes.Equal(got, sent) {
			t.Errorf("%d bytes of %d, %v", len(got), len(sent), err)
		}

		if _, err := feed.appendChunk(t.Context(),
			StdinChunk{From: int64(len(sent)) + 1}); fault.KindOf(err) != fault.Invalid {
			t.Error(err)
		}
		feed.close()
		time.Sleep(2 * feedIdleTimeout)
	})
}

// A task ends if its submitter is not heard any more.
func TestFeedEndsWithoutItsSubmitter(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		feed := newFeed(cancel)
		for range 5 {
			time.Sleep(feedIdleTimeout / 2)
			if _, err := feed.appendChunk(ctx, StdinChunk{}); err != nil || ctx.Err() != nil || feed.Lost() != "" {
				t.Fatal(err, ctx.Err())
			}
		}

		time.Sleep(feedIdleTimeout + time.Second)
		if ctx.Err() == nil || feed.Lost() == "" {
			t.Error("it goes on")
		}
	})
}
