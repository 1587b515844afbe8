package peer_test

import (
	"context"
	"sync"
	"testing"

	"dfs/net/peer"
	"dfs/net/peer/peertest"
)

func asMembers(nets []*peer.Net) (all []peertest.Member) {
	for _, net := range nets {
		all = append(all, peertest.Member{ID: net.ID(), Transport: net})
	}
	return all
}

// asLinkedMembers is asMembers for peers that can call each other only once some of them have dialled others.
func asLinkedMembers(t *testing.T, nets []*peer.Net) []peertest.Member {
	all := asMembers(nets)
	for i, from := range nets {
		all[i].Ready = func() {
			for _, to := range nets {
				peer.AwaitLink(t, from, to)
			}
		}
	}
	return all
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
		all := peer.NewUndialableGroup(t, n+1)
		ctx, cancel := context.WithCancel(context.Background())
		var running sync.WaitGroup
		running.Go(func() { all[0].Run(ctx) })
		t.Cleanup(func() { cancel(); running.Wait() })
		return asLinkedMembers(t, all[1:])
	})
}
