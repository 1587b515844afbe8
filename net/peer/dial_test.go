package peer

import (
	"net"
	"slices"
	"testing"
	"time"

	"dfs/net/addr"
	"dfs/net/cluster"
	"dfs/net/wire"
)

// A peer is found behind an address that does not answer and one where another peer answers, and is called at the good
// one from then on.
func TestDialFindsAndRemembersWorkingAddress(t *testing.T) {
	nets := newGroup(t, 3, nil)
	for _, n := range nets[1:] {
		n.Serve(wire.KindAdmin, wire.KindAdmin, emptyHandler)
	}
	silent, err := net.Listen("tcp", "127.0.0.1:0") // accepts, and says nothing
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()

	workingAddr, wrongPeerAddr := nets[1].Addr(), nets[2].Addr()
	nets[0].opts.Addrs = func(id cluster.PeerID) []string {
		if id != nets[1].self {
			return nil
		}
		return []string{silent.Addr().String(), wrongPeerAddr, workingAddr}
	}
	runNets(t, nets...)

	start := time.Now()
	mustCall(t, nets[0], nets[1])
	if took := time.Since(start); took < addr.Stagger {
		t.Errorf("the call took %v: the silent address was not tried", took)
	}
	if dialled := nets[0].DialledAddr(nets[1].self); dialled != workingAddr {
		t.Errorf("it answers at %q, want %q", dialled, workingAddr)
	}
	if got := nets[0].addrs(nets[1].self); !slices.Equal(got,
		[]string{workingAddr, silent.Addr().String(), wrongPeerAddr}) {
		t.Errorf("next time it is called at %q", got)
	}
}
