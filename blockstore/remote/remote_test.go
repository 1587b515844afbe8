package remote

import (
	"bytes"
	"context"
	"reflect"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/faulty"
	"dfs/blockstore/mem"
	"dfs/blockstore/storetest"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/peer"
	"dfs/net/wire"
)

// loopbackCaller is a Caller that calls a handler in the same process. It encodes and decodes every message and
// enforces the limits of the wire.
type loopbackCaller struct {
	handler      peer.Handler
	calls        int
	corruptReply func(payload []byte) // changes the payload of an answer in transit
}

func (link *loopbackCaller) Call(ctx context.Context, to cluster.PeerID, req, reply wire.Message) error {
	link.calls++
	body, err := encodeForWire(req)
	if err != nil {
		return err
	}
	m, err := link.handler(ctx, cluster.PeerID{1}, req.Kind(), body)
	if err != nil {
		return fault.New("remote", fault.KindOf(err), "%v", err)
	}

	if body, err = encodeForWire(m); err != nil {
		return err
	}
	if link.corruptReply != nil {
		link.corruptReply(body.Payload)
	}
	if m.Kind() != reply.Kind() {
		return fault.New("call", fault.Invalid, "kind %v", m.Kind())
	}
	return body.DecodeInto(reply)
}

func encodeForWire(m wire.Message) (wire.UndecodedMessage, error) {
	body := wire.UndecodedMessage{Fields: m.Append(nil)}
	if b, ok := m.(wire.BulkMessage); ok {
		body.Payload = bytes.Join(b.Payload(), nil)
	}
	limit := wire.DefaultLimits(m.Kind())
	if len(body.Fields) > limit.Fields || len(body.Payload) > limit.Payload {
		return body, fault.New("travel", fault.TooBig, "%d+%d bytes", len(body.Fields), len(body.Payload))
	}
	return body, nil
}

// plainStore hides every optional interface of a store.
type plainStore struct{ blockstore.Store }

// concurrentCaller is a loopbackCaller for concurrent calls: it does not count them.
type concurrentCaller struct{ handler peer.Handler }

func (s concurrentCaller) Call(ctx context.Context, to cluster.PeerID, req, reply wire.Message) error {
	return (&loopbackCaller{handler: s.handler}).Call(ctx, to, req, reply)
}

// callerFunc makes a function a Caller.
type callerFunc func(ctx context.Context, req, reply wire.Message) error

func (c callerFunc) Call(ctx context.Context, _ cluster.PeerID, req, reply wire.Message) error {
	return c(ctx, req, reply)
}

func TestStoreMeetsContract(t *testing.T) {
	storetest.Run(t, func(*testing.T) blockstore.Store {
		return New(concurrentCaller{Handler(mem.New())}, cluster.PeerID{2}, Options{})
	})
}

func TestStoreWithoutOptionalInterfacesMeetsContract(t *testing.T) {
	storetest.Run(t, func(*testing.T) blockstore.Store {
		return plainStore{New(concurrentCaller{Handler(plainStore{mem.New()})}, cluster.PeerID{2}, Options{})}
	})
}

// Small extents share requests: one request holds 8,192 extents of one block.
func TestSmallExtentsShareRequests(t *testing.T) {
	link := &loopbackCaller{handler: Handler(mem.New())}
	s := New(link, cluster.PeerID{2}, Options{})
	data := make([]byte, blockstore.Size)
	sums := blockstore.Sums(data)
	var extents []blockstore.Extent
	var spans []blockstore.Span
	for i := range blockstore.MaxBlocks + 1 {
		extent := blockstore.Extent{ID: blockstore.ID{byte(i >> 8), byte(i), 1}, Data: data, Sums: sums}
		extent.Note = blockstore.ExtentOwner{Ino: 1 << 63, Off: 1 << 50, Session: 1 << 63, Time: 1 << 62}
		extents = append(extents, extent)
		spans = append(spans, blockstore.Span{Extent: extent.ID, Count: 1})
	}

	if err := s.Put(context.Background(), extents[:blockstore.MaxBlocks]...); err != nil || link.calls != 1 {
		t.Fatalf("%d requests, %v", link.calls, err)
	}
	if err := s.Put(context.Background(), extents...); err != nil || link.calls != 3 {
		t.Fatalf("%d requests, %v", link.calls, err)
	}

	n := 0
	err := s.List(context.Background(), blockstore.ID{}, func(blockstore.ID, uint32) bool { n++; return true })
	if err != nil || n != len(extents) {
		t.Fatalf("%d extents listed, %v", n, err)
	}
	if err := s.Delete(context.Background(), spans...); err != nil {
		t.Fatal(err)
	}
}

// The caller's deadline holds: a request that waits behind other bytes on a slow network needs more time than one
// alone.
func TestRequestsKeepCallerDeadline(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
	defer cancel()
	want, _ := ctx.Deadline()
	handle := Handler(mem.New())
	s := New(callerFunc(func(ctx context.Context, req, reply wire.Message) error {
		if got, ok := ctx.Deadline(); !ok || !got.Equal(want) {
			t.Errorf("%T has until %v, not %v", req, got, want)
		}
		return concurrentCaller{handle}.Call(ctx, cluster.PeerID{2}, req, reply)
	}), cluster.PeerID{2}, Options{})

	extent := storetest.Extent(1, 1)
	for _, err := range []error{s.Put(ctx, extent), s.PutSynced(ctx, extent), s.Sync(ctx),
		s.Get(ctx, blockstore.Span{Extent: extent.ID, Count: 1}, make([]byte, blockstore.Size))} {
		if err != nil {
			t.Error(err)
		}
	}
}

// The reader finds damage by the remote disk and by the network.
func TestGetDetectsDiskAndNetworkCorruption(t *testing.T) {
	ctx := context.Background()
	store := mem.New()
	link := &loopbackCaller{handler: Handler(store)}
	s := New(link, cluster.PeerID{2}, Options{})
	extent := storetest.Extent(1, 8)
	if err := s.Put(ctx, extent); err != nil {
		t.Fatal(err)
	}

	p := make([]byte, 4*blockstore.Size)
	span := blockstore.Span{Extent: extent.ID, First: 2, Count: 4}
	link.corruptReply = func(payload []byte) { payload[700] ^= 1 }
	if err := s.Get(ctx, span, p); fault.KindOf(err) != fault.Corrupt {
		t.Errorf("spoilt by the network: %v", err)
	}

	link.corruptReply = nil
	store.Rot(extent.ID, 3)
	if err := s.Get(ctx, span, p); fault.KindOf(err) != fault.Corrupt {
		t.Errorf("rotten on the remote disk: %v", err)
	}
}

func TestRemoteErrorsKeepTheirKind(t *testing.T) {
	ctx := context.Background()
	extent := storetest.Extent(1, 1)
	for _, k := range []fault.Kind{fault.NoSpace, fault.ReadOnly, fault.Exist} {
		store := faulty.New(mem.New(), faulty.Rule{Method: faulty.Put, Err: k})
		s := New(concurrentCaller{Handler(store)}, cluster.PeerID{2}, Options{})
		if err := s.Put(ctx, extent); fault.KindOf(err) != k {
			t.Errorf("%v arrives as %v", k, err)
		}
	}
}

// A peer confirms a sync only if its store has done so.
func TestSyncsReachTheStore(t *testing.T) {
	ctx := t.Context()
	extent := storetest.Extent(1, 1)
	for name, sync := range map[string]func(blockstore.Store) error{
		"Sync":      func(s blockstore.Store) error { return s.Sync(ctx) },
		"PutSynced": func(s blockstore.Store) error { return blockstore.PutSynced(ctx, s, extent) },
	} {
		store := faulty.New(mem.New(), faulty.Rule{Method: faulty.Sync, From: 2, Err: fault.NoSpace})
		s := New(concurrentCaller{Handler(store)}, cluster.PeerID{2}, Options{})
		if err := sync(s); err != nil || store.Calls(faulty.Sync) != 1 {
			t.Errorf("%s: the store has synced %d times: %v", name, store.Calls(faulty.Sync), err)
		}
		if err := sync(s); fault.KindOf(err) != fault.NoSpace {
			t.Errorf("%s: a failed sync arrives as %v", name, err)
		}
	}
}

// Answers that are too long, too short or carry the sums of other blocks are refused.
func TestReplyWithWrongLengthOrSumsIsRefused(t *testing.T) {
	ctx := context.Background()
	data := make([]byte, 3*blockstore.Size)
	other := storetest.Extent(1, 2)
	for name, m := range map[string]*blocksReply{
		"too many blocks": {data: data, sums: blockstore.Sums(data)},
		"too few":         {data: data[:512], sums: blockstore.Sums(data[:512])},
		"none":            {},
		"bytes missing":   {data: data[:512], sums: blockstore.Sums(data[:1024])},
		"other blocks":    {data: data[:1024], sums: other.Sums},
	} {
		s := New(concurrentCaller{func(
			context.Context, cluster.PeerID, wire.Kind, wire.UndecodedMessage,
		) (wire.Message, error) {
			return m, nil
		}}, cluster.PeerID{2}, Options{})
		if err := s.Get(ctx, blockstore.Span{Count: 2}, make([]byte, 1024)); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

// FuzzHandler sends random requests. The handler must answer or refuse each, and a decoded message must encode to the
// same bytes.
func FuzzHandler(f *testing.F) {
	extent := storetest.Extent(1, 3)
	for _, m := range []wire.Message{
		&putRequest{extents: []blockstore.Extent{extent, storetest.Extent(2, 1)}},
		&putRequest{extents: []blockstore.Extent{extent, storetest.Sealed(2, 9)}},
		&getRequest{span: blockstore.Span{Extent: extent.ID, First: 1, Count: 2}},
		&getRequest{span: blockstore.Span{Extent: extent.ID, Count: 3}, sealed: true},
		&deleteRequest{[]blockstore.Span{{Extent: extent.ID, Count: 9}}}, &syncRequest{}, &listRequest{limit: 5},
		&listReply{[]listedExtent{{extent.ID, 3}}}, &blocksReply{sums: extent.Sums, data: extent.Data},
	} {
		body, err := encodeForWire(m)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(uint16(m.Kind()-wire.KindBlock), body.Fields, body.Payload)
	}
	f.Add(uint16(kindBlocks-wire.KindBlock), []byte{0}, []byte{})
	f.Add(uint16(kindBlocks-wire.KindBlock), []byte{0x80, 0}, []byte{})

	f.Fuzz(func(t *testing.T, kind uint16, fields, payload []byte) {
		if len(payload) == 0 {
			payload = nil // as encodeForWire gives it; DeepEqual tells the two apart
		}

		store := mem.New()
		if err := store.Put(context.Background(), extent); err != nil {
			t.Fatal(err)
		}
		body := wire.UndecodedMessage{Fields: fields, Payload: payload}
		k := wire.KindBlock + wire.Kind(kind)
		_, _ = Handler(store)(context.Background(), cluster.PeerID{}, k, body)

		for _, m := range []wire.Message{&putRequest{}, &putRequest{withSync: true}, &getRequest{}, &deleteRequest{},
			&syncRequest{}, &listRequest{}, &listReply{}, &blocksReply{limit: 100}, &emptyReply{}} {
			if m.Kind() != k || body.DecodeInto(m) != nil {
				continue
			}
			encoded, err := encodeForWire(m)
			if err != nil {
				continue
			}

			decoded := reflect.New(reflect.TypeOf(m).Elem()).Interface().(wire.Message)
			switch x := decoded.(type) {
			case *blocksReply:
				x.limit = 100
				m.(*blocksReply).body = encoded // the raw bytes may differ, because a number has several encodings
			case *putRequest:
				x.withSync = m.(*putRequest).withSync
			}
			if err := encoded.DecodeInto(decoded); err != nil || !reflect.DeepEqual(m, decoded) {
				t.Fatalf("%#v decodes as %#v, %v", m, decoded, err)
			}
		}
	})
}
