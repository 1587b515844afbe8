package upkeep

import (
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/net/cluster"
	"dfs/net/wire/wiretest"
)

func TestMessagesKeepTheirEncoding(t *testing.T) {
	id := blockstore.ID{1, 2}
	location := placement.ExtentLocation{Data: 1, Peers: []cluster.PeerID{{3}}, Key: 4, Blocks: 500}
	examined := ExamineReply{Live: blockset.Of(2, 300), Bad: blockset.Of(5, 7)}

	wiretest.CheckMessage(t, "examined", examined)
	wiretest.CheckMessage(t, "examined-many", examineManyReply{answers: []*ExamineReply{nil, &examined}})
	wiretest.CheckMessage(t, "locate", extentDiskRequest{extents: []blockstore.ID{id, {3}}})
	wiretest.CheckMessage(t, "pull", pullRequest{
		Span: blockstore.Span{Extent: id, Count: 500},
		Note: blockstore.ExtentOwner{Ino: 6, Off: 4096, Session: 8, Time: -9},
		From: location,
	})
	wiretest.CheckMessage(t, "store-remnants", storeRemnantsRequest{
		Ino:    6,
		Extent: extent.Extent{Off: 4096, Span: blockstore.Span{Extent: id, First: 7, Count: 8}, Location: location},
	})
}
