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
		f := newFeed(func() { t.Error("it was given up") })
		sent := bytes.Repeat([]byte("0123456789"), feedBufferMax/5)
		go func() {
			for next := int64(0); next < int64(len(sent)); {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				chunk := StdinChunk{From: next, Data: sent[next:min(next+1000, int64(len(sent)))]}
				f.appendChunk(ctx, chunk)
				at, err := f.appendChunk(ctx, chunk)
				cancel()
				if err != nil {
					t.Error(err)
				}
				next = at
			}
			f.appendChunk(t.Context(), StdinChunk{From: int64(len(sent)), End: true})
		}()

		time.Sleep(10 * time.Second)
		got, err := io.ReadAll(f)
		if err != nil || !bytes.Equal(got, sent) {
			t.Errorf("%d bytes of %d, %v", len(got), len(sent), err)
		}

		if _, err := f.appendChunk(t.Context(),
			StdinChunk{From: int64(len(sent)) + 1}); fault.KindOf(err) != fault.Invalid {
			t.Error(err)
		}
		f.close()
		time.Sleep(2 * feedIdleTimeout)
	})
}

// A task ends if its submitter is not heard any more.
func TestFeedEndsWithoutItsSubmitter(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		ctx, end := context.WithCancel(t.Context())
		f := newFeed(end)
		for range 5 {
			time.Sleep(feedIdleTimeout / 2)
			if _, err := f.appendChunk(ctx, StdinChunk{}); err != nil || ctx.Err() != nil || f.Lost() != "" {
				t.Fatal(err, ctx.Err())
			}
		}

		time.Sleep(feedIdleTimeout + time.Second)
		if ctx.Err() == nil || f.Lost() == "" {
			t.Error("it goes on")
		}
	})
}
