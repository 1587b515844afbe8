package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/admin/admintest"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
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

// busyPeer never finishes a scrub or a drain. It calls onPoll whenever a client asks for the progress.
type busyPeer struct {
	*admintest.Fake
	admin.DrainHandler
	onPoll func()
}

func (p busyPeer) Scrub(_ context.Context, verb string) (admin.Scrub, error) {
	if verb == admin.ScrubStatus {
		p.onPoll()
	}
	return admin.Scrub{Peers: []admin.ScrubPeer{{State: "running"}}}, nil
}

func (p busyPeer) DrainPeer(_ context.Context, d admin.Drain) (admin.Drain, error) {
	if d.Look {
		p.onPoll()
	}
	return admin.Drain{Peer: d.Peer, State: "draining", HeldExtents: 1}, nil
}

func TestInterruptedWaitSaysThatTheWorkContinues(t *testing.T) {
	for _, command := range []string{"scrub start", "peer drain host-b"} {
		ctx, interrupt := context.WithCancel(t.Context())
		p := startCustomFakePeer(t, func(f *admintest.Fake) admin.ManagedPeer {
			return busyPeer{Fake: f, onPoll: interrupt}
		})
		root := newRootCmd(&locate.Locator{})
		root.SetArgs(append(strings.Fields(command), "--wait", "--data", p.data))

		var stderr strings.Builder
		code := cli.Main(ctx, root, &stderr)

		const want = "interrupted, but the work continues"
		if code != cli.Failed || !strings.Contains(stderr.String(), want) {
			t.Errorf("%s: got the code %d and %q, want %d and %q", command, code, &stderr, cli.Failed, want)
		}
	}
}
