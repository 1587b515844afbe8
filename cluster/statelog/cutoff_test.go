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
	var cut atomic.Bool
	c := NewPartitionWriteGuard(cut.Load)
	ctx, end, err := c.Context(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	defer end()

	why := fault.New("change", fault.CutOff, "nobody answers")
	c.Check(why)
	if ctx.Err() != nil {
		t.Fatal("let go while the cluster was there")
	}

	cut.Store(true)
	c.Check(why)
	<-ctx.Done()
	if err := CutOffCause(ctx, ctx.Err()); !errors.Is(err, why) {
		t.Fatalf("let go with %v", err)
	}
	if _, _, err := c.Context(context.Background()); !errors.Is(err, why) {
		t.Fatalf("a new change: %v", err)
	}

	cut.Store(false)
	later, end, err := c.Context(context.Background())
	if err != nil || later.Err() != nil {
		t.Fatalf("the cluster is back: %v, %v", err, later.Err())
	}
	end()
	if err := CutOffCause(later, fault.Timeout); !errors.Is(err, fault.Timeout) {
		t.Fatalf("another failure became %v", err)
	}
}

// Waiting changes fail as soon as the peer is cut off, and new ones at once. None fail once the cluster is back.
func TestCutOffFailsChangesWithGivenCause(t *testing.T) {
	is := false
	c := NewPartitionWriteGuard(func() bool { return is })
	ctx, end, err := c.Context(t.Context())
	if err != nil || c.Err() != nil {
		t.Fatal(err, c.Err())
	}
	defer end()

	is = true
	why := fault.New("change", fault.ReadOnly, "because")
	c.Check(why)
	<-ctx.Done()
	if err := CutOffCause(ctx, fault.Canceled); !errors.Is(err, fault.ReadOnly) {
		t.Errorf("what waited got %v", err)
	}
	if _, _, err := c.Context(t.Context()); !errors.Is(err, fault.ReadOnly) {
		t.Errorf("what came later got %v", err)
	}

	is = false
	ctx, end, err = c.Context(t.Context())
	if err != nil || ctx.Err() != nil {
		t.Errorf("connected again: %v, %v", err, ctx.Err())
	}
	end()
	if CutOffCause(ctx, nil) != nil || !errors.Is(CutOffCause(ctx, fault.Timeout), fault.Timeout) {
		t.Error("an outcome of its own is changed")
	}
}

// Nothing waits for a log that has ended: the daemon is about to end, and its successor is waiting.
func TestClosedLogEndsAllWaits(t *testing.T) {
	c := NewPartitionWriteGuard(func() bool { return false })
	ctx, end, err := c.Context(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer end()

	c.Close()
	<-ctx.Done()
	if err := CutOffCause(ctx, ctx.Err()); !errors.Is(err, fault.Closed) {
		t.Errorf("the wait ended with %v", err)
	}
	if _, _, err := c.Context(t.Context()); !errors.Is(err, fault.Closed) {
		t.Errorf("a later wait: %v", err)
	}
}
