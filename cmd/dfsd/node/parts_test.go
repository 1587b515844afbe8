package node

import (
	"errors"
	"strings"
	"testing"

	"dfs/blockstore/kv/mem"
	"dfs/blockstore/placement"
	"dfs/cluster"
	"dfs/cluster/admin"
	"dfs/cluster/fault"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
)

func TestWhyAnExtentIsUnsafe(t *testing.T) {
	judge := placement.NewJudge([]cluster.Member{
		{ID: pid(1), Zone: "house"}, {ID: pid(2), Zone: "house"}, {ID: pid(3), Zone: "garage"},
		{ID: pid(4), State: cluster.Lost},
	})
	for _, x := range []struct {
		at      placement.Location
		copies  uint8
		lacking cluster.PeerID
		want    string
	}{
		{placement.Location{Data: 1, Peers: pids(1, 3)}, 2, pid(0), ""},
		{placement.Location{Data: 1, Peers: pids(1, 3)}, 2, pid(3), "has 1 of 2 copies"},
		{placement.Location{Data: 1, Peers: pids(1, 2, 3)}, 2, pid(2), ""},
		{placement.Location{Data: 1, Peers: pids(1, 2, 3)}, 2, pid(3), "has its copies in too few machines or zones"},
		{placement.Location{Data: 1, Peers: pids(1, 4)}, 2, pid(0), "has 1 of 2 copies"},
		{placement.Location{Data: 2, Parity: 1, Peers: pids(1, 2, 3)}, 2, pid(0), ""},
		{placement.Location{Data: 2, Parity: 1, Peers: pids(1, 2, 3)}, 2, pid(1), "has 2 of 3 shards"},
		{placement.Location{Data: 2, Parity: 1, Peers: pids(1, 2, 3)}, 3, pid(0),
			"is in a stripe with less parity than the layout asks for"},
	} {
		has := func(k int) bool { return x.at.Peers[k] != x.lacking }
		got := unsafeBecause(judge, placement.Layout{Copies: x.copies}, extent.Extent{Location: x.at}, has)
		if got != x.want {
			t.Errorf("%+v without %v: %q", x.at, x.lacking.Short(), got)
		}
	}
}

func TestWalk(t *testing.T) {
	l, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{})
	if err != nil {
		t.Fatal(err)
	}
	make := func(dir meta.Ino, name string, typ meta.Type, target string) meta.Ino {
		t.Helper()
		r, err := l.Apply(t.Context(), meta.Create{Dir: dir, Name: name, Type: typ, Mode: 0o755, Target: target})
		if err != nil {
			t.Fatal(err)
		}
		return r.Inode.Ino
	}
	a := make(meta.Root, "a", meta.Dir, "")
	b := make(a, "b", meta.Dir, "")
	f := make(b, "f", meta.File, "")
	up := make(b, "up", meta.Symlink, "../../a")
	make(meta.Root, "down", meta.Symlink, "a/./b")
	make(meta.Root, "out", meta.Symlink, "/etc")
	make(meta.Root, "above", meta.Symlink, "../../a")
	make(meta.Root, "ping", meta.Symlink, "pong/x")
	make(meta.Root, "pong", meta.Symlink, "ping/x")
	v, err := l.At(0)
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	for _, c := range []struct {
		path string
		want meta.Ino
		kind fault.Kind
	}{
		{path: "", want: meta.Root},
		{path: "/", want: meta.Root},
		{path: ".", want: meta.Root},
		{path: "/a/b/f", want: f},
		{path: "a//b/./f", want: f},
		{path: "../../a", want: a},
		{path: "a/b/..", want: a},
		{path: "a/b/../../..", want: meta.Root},
		{path: "a/b/up", want: up}, // a symbolic link in the last element is not followed
		{path: "a/b/up/", want: a},
		{path: "a/b/up/b/f", want: f},
		{path: "down/f", want: f},
		{path: "down/..", want: a}, // outside of the link's target
		{path: "above/b", want: b},
		{path: "down/up/b/up/b/f", want: f},
		{path: "a/x", kind: fault.NotExist},
		{path: "a/b/f/x", kind: fault.NotDir},
		{path: "a/" + strings.Repeat("x", 300), kind: fault.NameTooLong},
		{path: "out/passwd", kind: fault.Loop},
		{path: "ping/x", kind: fault.Loop},
	} {
		got, err := walk(v, c.path, func(meta.Inode) bool { return true })
		switch {
		case c.kind != 0 && !errors.Is(err, c.kind):
			t.Errorf("%q: %v, want %v", c.path, err, c.kind)
		case c.kind == 0 && (err != nil || got.Ino != c.want):
			t.Errorf("%q: inode %d, want %d, %v", c.path, got.Ino, c.want, err)
		}
	}
}

func TestHealth(t *testing.T) {
	peer := func(name string, fact, seen cluster.State) cluster.Peer {
		return cluster.Peer{Member: cluster.Member{ID: cluster.PeerID{name[0]}, Name: name, State: fact}, Seen: seen}
	}
	well := []cluster.Peer{peer("a", cluster.Alive, cluster.Alive), peer("b", cluster.Draining, cluster.Alive)}
	status := func(change ...func(*admin.Status)) (s admin.Status) {
		s.Cluster.Leader, s.Cluster.Voters, s.Cluster.VotersTarget, s.Self.Ready = "a", 1, 1, true
		for _, f := range change {
			f(&s)
		}
		return s
	}
	for _, c := range []struct {
		name           string
		peers          []cluster.Peer
		s              admin.Status
		health, reason string
	}{
		{"well", well, status(), admin.Healthy, ""},
		{"no leader", well, status(func(s *admin.Status) { s.Cluster.Leader = "" }), admin.Unavailable,
			"no voter is known"},
		{"not ready", well, status(func(s *admin.Status) { s.Self.Ready, s.Self.Reason = false, "starting" }),
			admin.Unavailable, "starting"},
		{"away", []cluster.Peer{well[0], peer("b", cluster.Alive, cluster.Dead),
			peer("c", cluster.Lost, cluster.Alive)}, status(), admin.Degraded, "b is dead, c is leaving"},
		{"voters", well, status(func(s *admin.Status) { s.Cluster.VotersTarget = 3 }), admin.Degraded, "1 of 3 voters"},
		{"copies", well, status(func(s *admin.Status) { s.Repair.ExtentsBelowTarget = 4 }), admin.Degraded,
			"4 extents are below"},
	} {
		h, why := health(cluster.NewView(pid(1), 1, c.peers), c.s, nil)
		if h != c.health || !strings.Contains(why, c.reason) || (why == "") != (c.reason == "") {
			t.Errorf("%s: %s, %q", c.name, h, why)
		}
	}
}
