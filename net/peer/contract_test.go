package peer_test

import (
	"context"
	"sync"
	"testing"

	"dfs/net/peer"
	"dfs/net/peer/peertest"
)

func asMembers(nets []*peer.Net) (members []peertest.Member) {
	for _, net := range nets {
		members = append(members, peertest.Member{ID: net.ID(), Transport: net})
	}
	return members
}

// asLinkedMembers is asMembers for peers that can call each other only once some of them have dialled others.
func asLinkedMembers(t *testing.T, nets []*peer.Net) []peertest.Member {
	members := asMembers(nets)
	for i, from := range nets {
		members[i].Ready = func() {
			for _, to := range nets {
				peer.AwaitLink(t, from, to)
			}
		}
	}
	return members
}

func TestNetMeetsTransportContract(t *testing.T) {
	peertest.Run(t, func(t *testing.T, n int) []peertest.Member { return asMembers(peer.NewGroup(t, n, nil)) })
}

// The contract holds for a peer that dials others and cannot be dialled.
func TestNetMeetsTransportContractWithUndialablePeer(t *testing.T) {
	peertest.Run(t, func(t *testing.T, n int) []peertest.Member {
		return asLinkedMembers(t, peer.NewUndialableGroup(t, n))
	})
}

// The contract holds between peers that cannot dial each other.
func TestNetMeetsTransportContractThroughRelay(t *testing.T) {
	peertest.Run(t, func(t *testing.T, n int) []peertest.Member {
		nets := peer.NewUndialableGroup(t, n+1)
		ctx, cancel := context.WithCancel(context.Background())
		var wg sync.WaitGroup
		wg.Go(func() { nets[0].Run(ctx) })
		t.Cleanup(func() { cancel(); wg.Wait() })
		return asLinkedMembers(t, nets[1:])
	})
}
