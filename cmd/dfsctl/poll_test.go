package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/net/clock/clocktest"
)

func TestPollsBeginAtOnceAndEndWithTimeout(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		began := time.Now()

		var got []string
		for p := range polls(t.Context(), 2*time.Second, 5*time.Second) {
			got = append(got, fmt.Sprint(time.Since(began), " ", p.isFirst))
		}

		if want := []string{"0s true", "2s false", "4s false"}; !slices.Equal(got, want) {
			t.Errorf("got the polls %q, want %q", got, want)
		}
		if took := time.Since(began); took != 5*time.Second {
			t.Errorf("the loop took %v, want 5s", took)
		}
	})
}

func TestPollTimeoutCancelsRequests(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		var got error
		for p := range polls(t.Context(), time.Second, time.Minute) {
			<-p.ctx.Done()
			got = p.ctx.Err()
		}

		if !errors.Is(got, context.DeadlineExceeded) {
			t.Errorf("the request ended with %v, want %v", got, context.DeadlineExceeded)
		}
	})
}

func TestPollsWithoutTimeoutReportEveryFiveSecondsUntilCanceled(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(11500*time.Millisecond, cancel)
		began := time.Now()

		var got strings.Builder
		for p := range polls(ctx, time.Second, 0) {
			p.report(&got, time.Since(began).String())
		}

		if want := "5s\n10s\n"; got.String() != want {
			t.Errorf("got the reports %q, want %q", &got, want)
		}
	})
}
