package remote

import (
	"testing"

	"dfs/blockstore"
	"dfs/net/wire/wiretest"
)

func TestMessagesKeepTheirEncoding(t *testing.T) {
	span := blockstore.Span{Extent: blockstore.ID{1, 2}, First: 300, Count: 4}
	other := blockstore.Span{Extent: blockstore.ID{5, 6}, First: 7, Count: 8}
	owner := blockstore.ExtentOwner{Ino: 1000, Off: 4096, Session: 1 << 60, Time: -9}
	plain := blockstore.Extent{ID: span.Extent, Note: owner, Sums: []blockstore.Sum{0x01020304, 5}}
	sealed := blockstore.Extent{ID: other.Extent, Note: owner, Sums: []blockstore.Sum{6}, Key: 3}
	var batch getBatchRequest
	batch.add(blockstore.StoredSpan{Span: span})
	batch.add(blockstore.StoredSpan{Span: other, Sealed: true})

	wiretest.CheckMessage(t, "stored", storedReply{runID: 1 << 40})
	wiretest.CheckMessage(t, "put", putRequest{extents: []blockstore.Extent{plain}, blocks: 2, bytes: 1024})
	wiretest.CheckMessage(t, "put-sealed", putRequest{
		extents: []blockstore.Extent{plain, sealed},
		blocks:  3,
		bytes:   1024 + blockstore.BytesOf(1, true),
	})
	wiretest.CheckMessage(t, "get", getRequest{span: span})
	wiretest.CheckMessage(t, "get-sealed", getRequest{span: span, sealed: true})
	wiretest.CheckMessage(t, "get-batch", batch)
	wiretest.CheckMessage(t, "delete", deleteRequest{spans: []blockstore.Span{span, other}})
	wiretest.CheckMessage(t, "list", listRequest{after: span.Extent, limit: 200})
	wiretest.CheckMessage(t, "page", listReply{items: []listedExtent{{span.Extent, 300}, {other.Extent, 8}}})
}
