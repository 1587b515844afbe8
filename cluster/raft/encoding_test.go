package raft

import (
	"testing"

	"dfs/net/wire/wiretest"
)

func TestMessagesKeepTheirEncoding(t *testing.T) {
	wiretest.CheckMessage(t, "proposals", forwardedProposals{[]Proposal{
		{Session: 1 << 60, Seq: 2, Low: 1, Time: -5, Body: []byte("body")},
		{Session: 3, Seq: 400, Low: 5, Time: 6, Body: []byte{7}},
	}})
	wiretest.CheckMessage(t, "snapshot-open", snapshotOpenRequest{minIndex: 300})
	wiretest.CheckMessage(t, "snapshot-opened", snapshotOpenReply{id: 1, index: 300, term: 3, conf: []byte("conf")})
	wiretest.CheckMessage(t, "snapshot-chunk-request", snapshotChunkRequest{id: 1, number: 300})
	wiretest.CheckMessage(t, "snapshot-chunk", snapshotChunk{number: 300})
	wiretest.CheckMessage(t, "match", relayedMatch{term: 1, peer: 2, index: 300})
	wiretest.CheckMessage(t, "ack-copy", ackCopyRequest{index: 300, peer: 2})
	wiretest.CheckMessage(t, "required-acks", requiredAcks{
		term:       1,
		index:      300,
		voters:     []uint64{3, 4},
		hasHolders: true,
		holders:    []requiredHolder{{peer: 5, lease: 6}, {peer: 7, lease: 8}},
	})
}
