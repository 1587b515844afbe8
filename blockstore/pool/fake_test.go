package pool

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// fakeStore keeps extents in a map. A test can set a function that runs before each call.
type fakeStore struct {
	mu      sync.Mutex
	extents map[blockstore.ID][]byte
	notes   map[blockstore.ID]blockstore.ExtentOwner
	hook    func(ctx context.Context, op string) error // called without mu; nil: none
	calls   map[string]int
}

var _ blockstore.Store = (*fakeStore)(nil)

func (s *fakeStore) recordCall(ctx context.Context, op string) error {
	s.mu.Lock()
	s.calls[op]++
	before := s.hook
	s.mu.Unlock()
	if before == nil {
		return nil
	}
	return before(ctx, op)
}

func (s *fakeStore) Put(ctx context.Context, extents ...blockstore.Extent) error {
	err := s.recordCall(ctx, "put")
	if err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	for _, extent := range extents {
		if err := blockstore.Verify(extent.Data, extent.Sums); err != nil {
			return err
		}
		if old, ok := s.extents[extent.ID]; ok && !bytes.Equal(old, extent.Data) {
			return fault.New("put", fault.Exist, "%s", extent.ID)
		}
		s.extents[extent.ID] = bytes.Clone(extent.Data)
		s.notes[extent.ID] = extent.Note
	}
	return nil
}

func (s *fakeStore) Get(ctx context.Context, sp blockstore.Span, p []byte) error {
	if err := s.recordCall(ctx, "get"); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	data, ok := s.extents[sp.Extent]
	if !ok {
		return fault.New("get", fault.NotExist, "%s", sp.Extent)
	}
	copy(p, data[sp.First*blockstore.Size:(sp.First+sp.Count)*blockstore.Size])
	return nil
}

func (s *fakeStore) Delete(ctx context.Context, spans ...blockstore.Span) error {
	if err := s.recordCall(ctx, "delete"); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sp := range spans {
		delete(s.extents, sp.Extent)
	}
	return nil
}

func (s *fakeStore) Sync(ctx context.Context) error { return s.recordCall(ctx, "sync") }

func (s *fakeStore) callCount(op string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.calls[op]
}

func (s *fakeStore) extentCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.extents)
}

func (s *fakeStore) setHook(before func(context.Context, string) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hook = before
}

// failOp makes every call of op fail with kind.
func failOp(op string, kind fault.Kind) func(context.Context, string) error {
	return func(_ context.Context, calledOp string) error {
		if calledOp == op {
			return fault.New(op, kind, "on purpose")
		}
		return nil
	}
}

// hangOp makes every call of op wait for the end of its context.
func hangOp(op string) func(context.Context, string) error {
	return func(ctx context.Context, calledOp string) error {
		if calledOp == op {
			<-ctx.Done()
			return fault.WrapKind(op, fault.Timeout, ctx.Err())
		}
		return nil
	}
}

// delayOp makes every call of op last d.
func delayOp(op string, d time.Duration) func(context.Context, string) error {
	return func(ctx context.Context, calledOp string) error {
		if calledOp != op {
			return nil
		}
		select {
		case <-time.After(d):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// poolFixture is a pool over n stores. Peer 0 is this one.
type poolFixture struct {
	*Pool
	ids        []cluster.PeerID
	stores     []*fakeStore
	peers      []cluster.Peer
	badReports []string
	silent     atomic.Bool // peer 1 does not answer pings
	mu         sync.Mutex
}

// seededReader returns equal random bytes for equal seeds.
type seededReader struct {
	mu sync.Mutex
	r  *rand.Rand
}

func (s *seededReader) Read(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := 0; i < len(p); i += 8 {
		var b [8]byte
		binary.LittleEndian.PutUint64(b[:], s.r.Uint64())
		copy(p[i:], b[:])
	}
	return len(p), nil
}

func newFixture(n int, seed uint64, change ...func(*Options)) *poolFixture {
	fx := &poolFixture{}
	for i := range n {
		id := cluster.PeerID{byte(i + 1)}
		fx.ids = append(fx.ids, id)
		fx.stores = append(fx.stores, &fakeStore{
			extents: map[blockstore.ID][]byte{},
			notes:   map[blockstore.ID]blockstore.ExtentOwner{},
			calls:   map[string]int{},
		})
		fx.peers = append(fx.peers,
			cluster.Peer{Member: cluster.Member{ID: id, Host: fmt.Sprint(i), Capacity: 1 << 30}})
	}

	opts := Options{
		Self: fx.ids[0],
		View: func() cluster.View {
			fx.mu.Lock()
			defer fx.mu.Unlock()
			return cluster.NewView(fx.ids[0], 1, slices.Clone(fx.peers))
		},
		Store: func(id cluster.PeerID) blockstore.Store {
			if i := slices.Index(fx.ids, id); i >= 0 {
				return fx.stores[i]
			}
			return nil
		},
		OnBad: func(peer cluster.PeerID, s blockstore.Span, kind fault.Kind) {
			fx.mu.Lock()
			defer fx.mu.Unlock()
			fx.badReports = append(fx.badReports, fmt.Sprint(slices.Index(fx.ids, peer), " ", kind))
		},
		Silent: func(id cluster.PeerID) bool { return fx.silent.Load() && id == fx.ids[1] },
		Random: &seededReader{r: rand.New(rand.NewPCG(seed, 2))},
	}

	for _, f := range change {
		f(&opts)
	}
	fx.Pool = New(opts)
	return fx
}

func (fx *poolFixture) storeOf(id cluster.PeerID) *fakeStore {
	return fx.stores[slices.Index(fx.ids, id)]
}

func randomBlocks(n int, seed uint64) []byte {
	b := make([]byte, n*blockstore.Size)
	(&seededReader{r: rand.New(rand.NewPCG(seed, 3))}).Read(b)
	return b
}

// readAll reads all pieces and returns their concatenation.
func (fx *poolFixture) readAll(t *testing.T, pieces []WrittenExtent) []byte {
	t.Helper()
	var all []byte
	for _, piece := range pieces {
		if piece.Off != int64(len(all)) {
			t.Fatalf("piece at %d, want %d", piece.Off, len(all))
		}
		buf := make([]byte, piece.Span.Bytes())
		if err := fx.Read(t.Context(), piece.Span, piece.Location, buf); err != nil {
			t.Fatal(err)
		}
		all = append(all, buf...)
	}
	return all
}

// pendingDeleteCount returns the number of spans that wait for deletion.
func (p *Pool) pendingDeleteCount() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.pendingDeletes)
}
