package statelog

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"dfs/net/fault"
)

// A change waits while the peer is cut off. It ends with the reason, later changes are refused at once, and all work
// again once the cluster is back.
func TestCutOffRefusesChangesWhileItLasts(t *testing.T) {
	var cutOff atomic.Bool
	guard := NewPartitionWriteGuard(cutOff.Load)
	ctx, release, err := guard.Context(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	defer release()

	causeErr := fault.New("change", fault.CutOff, "nobody answers")
	guard.Check(causeErr)
	if ctx.Err() != nil {
		t.Fatal("let go while the cluster was there")
	}

	cutOff.Store(true)
	guard.Check(causeErr)
	<-ctx.Done()
	if err := CutOffCause(ctx, ctx.Err()); !errors.Is(err, causeErr) {
		t.Fatalf("let go with %v", err)
	}
	if _, _, err := guard.Context(context.Background()); !errors.Is(err, causeErr) {
		t.Fatalf("a new change: %v", err)
	}

	cutOff.Store(false)
	laterCtx, release, err := guard.Context(context.Background())
	if err != nil || laterCtx.Err() != nil {
		t.Fatalf("the cluster is back: %v, %v", err, laterCtx.Err())
	}
	release()
	if err := CutOffCause(laterCtx, fault.Timeout); !errors.Is(err, fault.Timeout) {
		t.Fatalf("another failure became %v", err)
	}
}

// Waiting changes fail as soon as the peer is cut off, and new ones at once. None fail once the cluster is back.
func TestCutOffFailsChangesWithGivenCause(t *testing.T) {
	cutOff := false
	guard := NewPartitionWriteGuard(func() bool { return cutOff })
	ctx, release, err := guard.Context(t.Context())
	if err != nil || guard.Err() != nil {
		t.Fatal(err, guard.Err())
	}
	defer release()

	cutOff = true
	causeErr := fault.New("change", fault.ReadOnly, "because")
	guard.Check(causeErr)
	<-ctx.Done()
	if err := CutOffCause(ctx, fault.Canceled); !errors.Is(err, fault.ReadOnly) {
		t.Errorf("what waited got %v", err)
	}
	if _, _, err := guard.Context(t.Context()); !errors.Is(err, fault.ReadOnly) {
		t.Errorf("what came later got %v", err)
	}

	cutOff = false
	ctx, release, err = guard.Context(t.Context())
	if err != nil || ctx.Err() != nil {
		t.Errorf("connected again: %v, %v", err, ctx.Err())
	}
	release()
	if CutOffCause(ctx, nil) != nil || !errors.Is(CutOffCause(ctx, fault.Timeout), fault.Timeout) {
		t.Error("an outcome of its own is changed")
	}
}

// Nothing waits for a log that has ended: the daemon is about to end, and its successor is waiting.
func TestClosedLogEndsAllWaits(t *testing.T) {
	guard := NewPartitionWriteGuard(func() bool { return false })
	ctx, release, err := guard.Context(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer release()

	guard.Close()
	<-ctx.Done()
	if err := CutOffCause(ctx, ctx.Err()); !errors.Is(err, fault.Closed) {
		t.Errorf("the wait ended with %v", err)
	}
	if _, _, err := guard.Context(t.Context()); !errors.Is(err, fault.Closed) {
		t.Errorf("a later wait: %v", err)
	}
}
