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
	before  func(ctx context.Context, op string) error // called without mu; nil: none
	calls   map[string]int
}

var _ blockstore.Store = (*fakeStore)(nil)

func (s *fakeStore) recordCall(ctx context.Context, op string) error {
	s.mu.Lock()
	s.calls[op]++
	before := s.before
	s.mu.Unlock()
	if before == nil {
		return nil
	}
	return before(ctx, op)
}

func (s *fakeStore) Put(ctx context.Context, b ...blockstore.Extent) error {
	err := s.recordCall(ctx, "put")
	if err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range b {
		if err := blockstore.Verify(x.Data, x.Sums); err != nil {
			return err
		}
		if old, ok := s.extents[x.ID]; ok && !bytes.Equal(old, x.Data) {
			return fault.New("put", fault.Exist, "%s", x.ID)
		}
		s.extents[x.ID] = bytes.Clone(x.Data)
		s.notes[x.ID] = x.Note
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
	s.before = before
}

// failOp makes every call of op fail with kind.
func failOp(op string, kind fault.Kind) func(context.Context, string) error {
	return func(_ context.Context, o string) error {
		if o == op {
			return fault.New(op, kind, "on purpose")
		}
		return nil
	}
}

// hangOp makes every call of op wait for the end of its context.
func hangOp(op string) func(context.Context, string) error {
	return func(ctx context.Context, o string) error {
		if o == op {
			<-ctx.Done()
			return fault.WrapKind(op, fault.Timeout, ctx.Err())
		}
		return nil
	}
}

// delayOp makes every call of op last d.
func delayOp(op string, d time.Duration) func(context.Context, string) error {
	return func(ctx context.Context, o string) error {
		if o != op {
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
	r := &poolFixture{}
	for i := range n {
		id := cluster.PeerID{byte(i + 1)}
		r.ids = append(r.ids, id)
		r.stores = append(r.stores, &fakeStore{
			extents: map[blockstore.ID][]byte{},
			notes:   map[blockstore.ID]blockstore.ExtentOwner{},
			calls:   map[string]int{},
		})
		r.peers = append(r.peers, cluster.Peer{Member: cluster.Member{ID: id, Host: fmt.Sprint(i), Capacity: 1 << 30}})
	}

	opts := Options{
		Self: r.ids[0],
		View: func() cluster.View {
			r.mu.Lock()
			defer r.mu.Unlock()
			return cluster.NewView(r.ids[0], 1, slices.Clone(r.peers))
		},
		Store: func(id cluster.PeerID) blockstore.Store {
			if i := slices.Index(r.ids, id); i >= 0 {
				return r.stores[i]
			}
			return nil
		},
		OnBad: func(peer cluster.PeerID, s blockstore.Span, kind fault.Kind) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.badReports = append(r.badReports, fmt.Sprint(slices.Index(r.ids, peer), " ", kind))
		},
		Silent: func(id cluster.PeerID) bool { return r.silent.Load() && id == r.ids[1] },
		Random: &seededReader{r: rand.New(rand.NewPCG(seed, 2))},
	}

	for _, f := range change {
		f(&opts)
	}
	r.Pool = New(opts)
	return r
}

func (r *poolFixture) storeOf(id cluster.PeerID) *fakeStore { return r.stores[slices.Index(r.ids, id)] }

func randomBlocks(n int, seed uint64) []byte {
	b := make([]byte, n*blockstore.Size)
	(&seededReader{r: rand.New(rand.NewPCG(seed, 3))}).Read(b)
	return b
}

// readAll reads all pieces and returns their concatenation.
func (r *poolFixture) readAll(t *testing.T, pieces []WrittenExtent) []byte {
	t.Helper()
	var all []byte
	for _, x := range pieces {
		if x.Off != int64(len(all)) {
			t.Fatalf("piece at %d, want %d", x.Off, len(all))
		}
		p := make([]byte, x.Span.Bytes())
		if err := r.Read(t.Context(), x.Span, x.Location, p); err != nil {
			t.Fatal(err)
		}
		all = append(all, p...)
	}
	return all
}

// pendingDeleteCount returns the number of spans that wait for deletion.
func (p *Pool) pendingDeleteCount() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.pendingDeletes)
}
