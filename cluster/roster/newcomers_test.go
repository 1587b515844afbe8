package roster

import (
	"reflect"
	"slices"
	"testing"

	"dfs/net/cluster"
)

func FuzzNewcomers(f *testing.F) {
	f.Add((&NewcomersReply{[]Newcomer{{cluster.PeerID{1}, "a:1"}, {cluster.PeerID{2}, ""}}}).Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		var m, decoded NewcomersReply
		if m.Decode(b) != nil {
			return
		}
		if err := decoded.Decode(m.Append(nil)); err != nil || !reflect.DeepEqual(decoded, m) {
			t.Fatalf("%+v became %+v, %v", m, decoded, err)
		}
	})
}

func TestNewcomersAreConnectedButNoMembers(t *testing.T) {
	oldMembers := []cluster.Member{{ID: peerID(1), Joined: 1}, {ID: peerID(2), Joined: 5}}
	allMembers := append(slices.Clone(oldMembers), cluster.Member{ID: peerID(3), Addr: "c:3", Joined: 9})
	lagging, current := New(peerID(1), oldMembers), New(peerID(2), nil)
	current.SetMembers(12, allMembers)
	current.SetReportedAddrs(peerID(3), "new:3")

	if got := current.JoinedSince(9); len(got) > 0 {
		t.Errorf("%+v have joined since", got)
	}
	newcomers := current.JoinedSince(8)
	if want := []Newcomer{{ID: peerID(3), Addr: "new:3"}}; !reflect.DeepEqual(newcomers, want) {
		t.Fatalf("%+v, want %+v", newcomers, want)
	}

	lagging.Introduce(newcomers)
	if !lagging.IsMember(peerID(3)) || !slices.Contains(lagging.PeersToDial(), peerID(3)) {
		t.Error("it is not talked to")
	}
	if addrs := lagging.AddrsOf(peerID(3)); !slices.Equal(addrs, []string{"new:3"}) {
		t.Errorf("it is looked for at %q", addrs)
	}
	if _, ok := lagging.Member(peerID(3)); ok || len(lagging.View().Peers) != 2 || len(lagging.IDs()) != 2 {
		t.Error("the word of a peer made a member")
	}

	for range newcomerTicks - 1 {
		if lagging.Tick() || !lagging.IsMember(peerID(3)) {
			t.Fatal("forgotten too early")
		}
	}
	if !lagging.Tick() || lagging.IsMember(peerID(3)) {
		t.Error("what the log never said is believed for ever")
	}

	// Once the log names a newcomer, it is an ordinary member, also when the log removes it again.
	lagging.Introduce(newcomers)
	lagging.SetMembers(9, allMembers)
	lagging.SetMembers(13, oldMembers)
	for range leavingTicks {
		lagging.Tick()
	}
	if lagging.IsMember(peerID(3)) {
		t.Error("an old word brought a removed peer back")
	}
}
