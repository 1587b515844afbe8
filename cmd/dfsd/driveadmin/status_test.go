package driveadmin

import (
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/net/cluster"
)

func peerID(n byte) cluster.PeerID { return cluster.PeerID{n} }

func TestOverallHealth(t *testing.T) {
	peer := func(name string, logged, seen cluster.State) cluster.Peer {
		return cluster.Peer{Member: cluster.Member{ID: cluster.PeerID{name[0]}, Name: name, State: logged}, Seen: seen}
	}
	healthyPeers := []cluster.Peer{peer("a", cluster.Alive, cluster.Alive), peer("b", cluster.Draining, cluster.Alive)}
	newStatus := func(change ...func(*admin.Status)) (s admin.Status) {
		s.Cluster.Leader = "a"
		s.Cluster.Voters = 1
		s.Cluster.VotersTarget = 1
		s.Self.Ready = true
		for _, f := range change {
			f(&s)
		}
		return s
	}

	for _, c := range []struct {
		name           string
		peers          []cluster.Peer
		status         admin.Status
		health, reason string
	}{
		{"well", healthyPeers, newStatus(), admin.Healthy, ""},
		{"no leader", healthyPeers, newStatus(func(s *admin.Status) { s.Cluster.Leader = "" }), admin.Unavailable,
			"no voter is known"},
		{"not ready", healthyPeers, newStatus(func(s *admin.Status) {
			s.Self.Ready = false
			s.Self.Reason = "starting"
		}),
			admin.Unavailable, "starting"},
		{"away", []cluster.Peer{healthyPeers[0], peer("b", cluster.Alive, cluster.Dead),
			peer("c", cluster.Lost, cluster.Alive)}, newStatus(), admin.Degraded, "b is away, c is leaving"},
		{"voters", healthyPeers, newStatus(func(s *admin.Status) { s.Cluster.VotersTarget = 3 }),
			admin.Degraded, "1 of 3 voters"},
		{"too many voters", healthyPeers, newStatus(func(s *admin.Status) {
			s.Cluster.Voters = 4
			s.Cluster.VotersTarget = 3
		}), admin.Degraded, "the voters are being reduced from 4 to 3"},
		{"copies", healthyPeers, newStatus(func(s *admin.Status) { s.Repair.ExtentsBelowTarget = 4 }), admin.Degraded,
			"4 extents are under-replicated"},
	} {
		health, reason := overallHealth(cluster.NewView(peerID(1), 1, c.peers), c.status, nil)
		if health != c.health || !strings.Contains(reason, c.reason) || (reason == "") != (c.reason == "") {
			t.Errorf("%s: %s, %q", c.name, health, reason)
		}
	}
}

func TestAbsentDrainingPeerDegradesCluster(t *testing.T) {
	absent := cluster.Peer{Member: cluster.Member{Name: "c", State: cluster.Draining}, Seen: cluster.Dead}
	s := admin.Status{Self: admin.SelfStatus{Ready: true}, Cluster: admin.ClusterStatus{Leader: "a"}}
	if health, reason := overallHealth(cluster.View{Peers: []cluster.Peer{absent}}, s, nil); health != admin.Degraded ||
		reason != "c is away" {
		t.Errorf("%s: %s", health, reason)
	}
}
