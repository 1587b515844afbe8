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
		var m, again NewcomersReply
		if m.Decode(b) != nil {
			return
		}
		if err := again.Decode(m.Append(nil)); err != nil || !reflect.DeepEqual(again, m) {
			t.Fatalf("%+v became %+v, %v", m, again, err)
		}
	})
}

func TestNewcomersAreConnectedButNoMembers(t *testing.T) {
	old := []cluster.Member{{ID: peerID(1), Joined: 1}, {ID: peerID(2), Joined: 5}}
	all := append(slices.Clone(old), cluster.Member{ID: peerID(3), Addr: "c:3", Joined: 9})
	away, there := New(peerID(1), old), New(peerID(2), nil)
	there.SetMembers(12, all)
	there.SetReportedAddrs(peerID(3), "new:3")

	if got := there.JoinedSince(9); len(got) > 0 {
		t.Errorf("%+v have joined since", got)
	}
	news := there.JoinedSince(8)
	if want := []Newcomer{{ID: peerID(3), Addr: "new:3"}}; !reflect.DeepEqual(news, want) {
		t.Fatalf("%+v, want %+v", news, want)
	}

	away.Introduce(news)
	if !away.IsMember(peerID(3)) || !slices.Contains(away.PeersToDial(), peerID(3)) {
		t.Error("it is not talked to")
	}
	if at := away.AddrsOf(peerID(3)); !slices.Equal(at, []string{"new:3"}) {
		t.Errorf("it is looked for at %q", at)
	}
	if _, ok := away.Member(peerID(3)); ok || len(away.View().Peers) != 2 || len(away.IDs()) != 2 {
		t.Error("the word of a peer made a member")
	}

	for range newcomerTicks - 1 {
		if away.Tick() || !away.IsMember(peerID(3)) {
			t.Fatal("forgotten too early")
		}
	}
	if !away.Tick() || away.IsMember(peerID(3)) {
		t.Error("what the log never said is believed for ever")
	}

	// Once the log names a newcomer, it is an ordinary member, also when the log removes it again.
	away.Introduce(news)
	away.SetMembers(9, all)
	away.SetMembers(13, old)
	for range leavingTicks {
		away.Tick()
	}
	if away.IsMember(peerID(3)) {
		t.Error("an old word brought a removed peer back")
	}
}
