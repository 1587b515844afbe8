package remote

import (
	"bytes"
	"context"
	"slices"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/mem"
	"dfs/blockstore/storetest"
	"dfs/net/cluster"
	"dfs/net/wire"
)

func TestBatchIsOneRequestAndDistinguishesRotFromLoss(t *testing.T) {
	store := mem.New()
	var spans []blockstore.StoredSpan
	for i := range uint64(300) {
		extent := storetest.Sealed(i, 1)
		if err := store.Put(t.Context(), extent); err != nil {
			t.Fatal(err)
		}
		spans = append(spans, storetest.WholeSpan(extent))
	}
	store.Rot(spans[7].Extent, 0)
	store.Lose(spans[8].Extent)

	for _, served := range []blockstore.Store{store, plainStore{store}} {
		link := &loopbackCaller{handler: Handler(served)}
		storetest.WantBatchLikeGet(t, New(link, cluster.PeerID{2}, Options{}), spans)

		if batches := link.calls - len(spans); batches != 1 {
			t.Errorf("%d requests besides the single gets, want 1", batches)
		}
	}
}

// FuzzBatch gives any bytes to both sides: a request to the server, and a reply to the reader of a fixed request.
func FuzzBatch(f *testing.F) {
	extents := []blockstore.Extent{storetest.Extent(1, 2), storetest.Sealed(2, 1)}
	store := mem.New()
	if err := store.Put(f.Context(), extents...); err != nil {
		f.Fatal(err)
	}

	fixedRequest := &getBatchRequest{}
	for _, extent := range append(extents, storetest.Extent(3, 1)) {
		fixedRequest.add(storetest.WholeSpan(extent))
	}

	reply, err := serveBatch(f.Context(), store, fixedRequest)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(fixedRequest.Append(nil), uint16(0))
	f.Add(reply.Append(nil), uint16(fixedRequest.bytes))

	f.Fuzz(func(t *testing.T, fields []byte, payloadBytes uint16) {
		body := wire.UndecodedMessage{Fields: fields, Payload: bytes.Repeat([]byte{1}, int(payloadBytes))}

		var req, decoded getBatchRequest
		if body.DecodeInto(&req) == nil {
			if err := decoded.Decode(req.Append(nil)); err != nil || !slices.Equal(req.spans, decoded.spans) {
				t.Fatalf("%v decodes as %v, %v", req.spans, decoded.spans, err)
			}
			link := &loopbackCaller{handler: Handler(store)}
			if err := link.Call(t.Context(), cluster.PeerID{}, &req, &batchReply{request: &req}); err != nil {
				t.Fatalf("a valid request has no valid answer: %v", err)
			}
		}

		fakeServer := callerFunc(func(_ context.Context, _, reply wire.Message) error { return body.DecodeInto(reply) })
		check := func(i int, data []byte, sums []blockstore.Sum, _ error) {
			if span := fixedRequest.spans[i]; len(data) != span.StoredBytes() || len(sums) != int(span.Count) {
				t.Fatalf("%d bytes and %d sums for %v", len(data), len(sums), span)
			}
		}
		_ = New(fakeServer, cluster.PeerID{}, Options{}).LendBatch(t.Context(), fixedRequest.spans, check)
	})
}
