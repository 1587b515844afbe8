// Package faulty wraps a blockstore.Store and makes chosen calls fail.
//
// Each Rule names a method and which of its calls it applies to. Without rules the wrapper is transparent and passes
// the contract suite.
package faulty

import (
	"context"
	"sync"

	"dfs/blockstore"
	"dfs/net/fault"
)

// Method is a method of blockstore.Store.
type Method uint8

const (
	Put Method = iota
	Get
	Delete
	Sync
	methodCount
)

func (m Method) String() string { return [...]string{"put", "get", "delete", "sync"}[m] }

// Rule describes a fault of some calls of one method.
type Rule struct {
	Method Method
	From   int // first call the rule applies to, counted from 1 by method; 0 is 1
	Count  int // how many calls; 0 is all from then on

	First func()          // called before anything else
	Delay <-chan struct{} // wait until it is closed, or the call's context ends
	Err   error           // returned without calling the store
	Drop  bool            // put, delete, sync: report success and do nothing
	Lost  bool            // call the store, then return fault.Timeout as if the answer was lost
	Flip  int             // get: flip a bit of block Flip-1 of the result; 0: none
}

// Store wraps a store. It implements Lister and UsageReporter as far as the inner one does.
type Store struct {
	inner blockstore.Store

	mu    sync.Mutex
	rules []Rule
	calls [methodCount]int
}

var (
	_ blockstore.Store         = (*Store)(nil)
	_ blockstore.Lister        = (*Store)(nil)
	_ blockstore.UsageReporter = (*Store)(nil)
	_ blockstore.RawReader     = (*Store)(nil)
)

// New returns inner wrapped with rules.
func New(inner blockstore.Store, rules ...Rule) *Store { return &Store{inner: inner, rules: rules} }

// Set replaces the rules and counts calls from 1 again.
func (s *Store) Set(rules ...Rule) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rules = rules
	s.calls = [methodCount]int{}
}

// Calls returns how often m was called since New or Set.
func (s *Store) Calls(m Method) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.calls[m]
}

// nextRule counts a call and returns the first rule that applies to it.
func (s *Store) nextRule(m Method) Rule {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls[m]++
	n := s.calls[m]
	for _, r := range s.rules {
		from := max(r.From, 1)
		if r.Method == m && n >= from && (r.Count == 0 || n < from+r.Count) {
			return r
		}
	}
	return Rule{}
}

// call runs do as the next rule of m demands.
func (s *Store) call(ctx context.Context, m Method, do func() error) (Rule, error) {
	r := s.nextRule(m)
	if r.First != nil {
		r.First()
	}
	if r.Delay != nil {
		select {
		case <-r.Delay:
		case <-ctx.Done():
			return r, fault.WrapKind("faulty "+m.String(), fault.Timeout, ctx.Err())
		}
	}

	if r.Err != nil {
		return r, r.Err
	}
	if r.Drop && m != Get {
		return r, nil
	}

	err := do()
	if err == nil && r.Lost {
		return r, fault.New("faulty "+m.String(), fault.Timeout, "the answer was lost")
	}
	return r, err
}

func (s *Store) Put(ctx context.Context, b ...blockstore.Extent) error {
	_, err := s.call(ctx, Put, func() error { return s.inner.Put(ctx, b...) })
	return err
}

// PutSynced is a Put and a Sync, each under its rules.
func (s *Store) PutSynced(ctx context.Context, b ...blockstore.Extent) error {
	if err := s.Put(ctx, b...); err != nil {
		return err
	}
	return s.Sync(ctx)
}

func (s *Store) Get(ctx context.Context, span blockstore.Span, p []byte) error {
	r, err := s.call(ctx, Get, func() error { return s.inner.Get(ctx, span, p) })
	if at := (r.Flip - 1) * blockstore.Size; err == nil && r.Flip > 0 && at < len(p) {
		p[at] ^= 1
	}
	return err
}

// GetRaw is a Get under the same rules. It computes the sums if the inner store does not return them.
func (s *Store) GetRaw(ctx context.Context, span blockstore.Span, p []byte, sums []blockstore.Sum) error {
	r, err := s.call(ctx, Get, func() error {
		if raw, ok := s.inner.(blockstore.RawReader); ok {
			return raw.GetRaw(ctx, span, p, sums)
		}
		err := s.inner.Get(ctx, span, p)
		copy(sums, blockstore.SumsOf(p, span.Count, span.IsSealed(len(p))))
		return err
	})
	if at := (r.Flip - 1) * blockstore.Size; err == nil && r.Flip > 0 && at < len(p) {
		p[at] ^= 1
	}
	return err
}

func (s *Store) Delete(ctx context.Context, spans ...blockstore.Span) error {
	_, err := s.call(ctx, Delete, func() error { return s.inner.Delete(ctx, spans...) })
	return err
}

func (s *Store) Sync(ctx context.Context) error {
	_, err := s.call(ctx, Sync, func() error { return s.inner.Sync(ctx) })
	return err
}

// List returns fault.Unsupported when the inner store is no Lister.
func (s *Store) List(ctx context.Context, after blockstore.ID, fn func(id blockstore.ID, blocks uint32) bool) error {
	if lister, ok := s.inner.(blockstore.Lister); ok {
		return lister.List(ctx, after, fn)
	}
	return fault.New("faulty list", fault.Unsupported, "the inner store does not list")
}

// Usage returns zero when the inner store is no UsageReporter.
func (s *Store) Usage() blockstore.Usage {
	if reporter, ok := s.inner.(blockstore.UsageReporter); ok {
		return reporter.Usage()
	}
	return blockstore.Usage{}
}
