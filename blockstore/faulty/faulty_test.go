package faulty_test

import (
	"bytes"
	"context"
	"errors"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/faulty"
	"dfs/blockstore/mem"
	"dfs/blockstore/storetest"
	"dfs/net/fault"
)

func TestStoreWithoutRulesMeetsContract(t *testing.T) {
	storetest.Run(t, func(*testing.T) blockstore.Store { return faulty.New(mem.New()) })
}

func TestRulesFailCorruptDropAndDelayCalls(t *testing.T) {
	ctx := context.Background()
	inner := mem.New()
	s := faulty.New(inner)
	extent := storetest.Extent(1, 3)
	span := blockstore.Span{Extent: extent.ID, Count: 3}
	buf := make([]byte, len(extent.Data))
	injectedErr := errors.New("broken")

	s.Set(faulty.Rule{Method: faulty.Put, From: 2, Count: 1, Err: injectedErr})
	for i, want := range []error{nil, injectedErr, nil} {
		if err := s.Put(ctx, extent); !errors.Is(err, want) {
			t.Errorf("put %d: %v, want %v", i+1, err, want)
		}
	}

	s.Set(faulty.Rule{Method: faulty.Get, Flip: 2})
	if err := s.Get(ctx, span, buf); err != nil || fault.KindOf(blockstore.Verify(buf, extent.Sums)) != fault.Corrupt {
		t.Errorf("flip: %v, %v", err, blockstore.Verify(buf, extent.Sums))
	}

	s.Set(faulty.Rule{Method: faulty.Delete, Drop: true})
	if err := s.Delete(ctx, span); err != nil {
		t.Error(err)
	}
	if err := s.Get(ctx, span, buf); err != nil || !bytes.Equal(buf, extent.Data) {
		t.Errorf("after a dropped delete: %v", err)
	}

	s.Set(faulty.Rule{Method: faulty.Delete, Lost: true})
	if err := s.Delete(ctx, span); fault.KindOf(err) != fault.Timeout {
		t.Errorf("lost answer: %v", err)
	}
	if err := s.Get(ctx, span, buf); fault.KindOf(err) != fault.NotExist {
		t.Errorf("after a delete whose answer was lost: %v", err)
	}

	gate := make(chan struct{})
	s.Set(faulty.Rule{Method: faulty.Sync, Delay: gate})
	done := make(chan error)
	go func() { done <- s.Sync(ctx) }()
	close(gate)
	if err := <-done; err != nil {
		t.Error(err)
	}

	s.Set(faulty.Rule{Method: faulty.Sync, Delay: make(chan struct{})})
	canceledCtx, cancel := context.WithCancel(ctx)
	cancel()
	if err := s.Sync(canceledCtx); fault.KindOf(err) != fault.Timeout {
		t.Errorf("delayed for ever: %v", err)
	}
	if n := s.Calls(faulty.Sync); n != 1 {
		t.Errorf("%d calls", n)
	}
}
