package member

import (
	"strings"
	"testing"
	"time"

	"dfs/cluster/datadir"
	"dfs/net/cluster"
)

// The leader does not remove a live member that has not heard of its removal yet, or that still has changes to send.
func TestLeavingMemberMustAckAndFlushFirst(t *testing.T) {
	now := time.Now()
	leaver := leavingMember{noticedAt: now, stateIndex: 7}

	for _, c := range []struct {
		after     time.Duration
		acked     uint64
		hasUnsent bool
		want      bool
	}{
		{leaveDelayMin, 7, false, true},
		{leaveDelayMin - 1, 7, false, false},
		{time.Hour, 6, false, false},
		{time.Hour, 7, true, false},
	} {
		if got := leaver.hasFinished(now.Add(c.after), c.acked, c.hasUnsent); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

func TestMayLeave(t *testing.T) {
	noRisk, fewerCopies := RemovalDataRisk{}, RemovalDataRisk{Less: ExtentTotals{Extents: 1}}
	onlyCopy := RemovalDataRisk{Only: ExtentTotals{Extents: 1}}
	for _, c := range []struct {
		risk, presentRisk RemovalDataRisk
		waited            time.Duration
		want              bool
	}{
		{noRisk, fewerCopies, 0, true},
		{fewerCopies, noRisk, 0, false},
		{fewerCopies, noRisk, absentPeerWait, true},
		{fewerCopies, fewerCopies, time.Hour, false},
		{fewerCopies, onlyCopy, time.Hour, false},
	} {
		if got := mayLeave(c.risk, c.presentRisk, c.waited); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

func TestStallIsDetectedWithoutProgress(t *testing.T) {
	var detector stuckProgressDetector
	now := time.Unix(100, 0)
	for i, c := range []struct {
		after     time.Duration
		remaining uint64
		want      bool
	}{
		{0, 9, false},
		{50 * time.Second, 8, false},
		{100 * time.Second, 8, false},
		{110 * time.Second, 8, true},
		{120 * time.Second, 20, true},
		{130 * time.Second, 15, false},
	} {
		if got := detector.isStalled(now.Add(c.after), c.remaining, time.Minute); got != c.want {
			t.Errorf("look %d: %v", i, got)
		}
	}
	if detector.isStalled(now.Add(time.Hour), 8, 0) {
		t.Error("a wait without a bound ends")
	}
}

func TestOnlyLastMemberIsAdvisedToDeleteData(t *testing.T) {
	self := cluster.Peer{Member: cluster.Member{ID: cluster.PeerID{1}}}
	nas := cluster.Peer{Member: cluster.Member{ID: cluster.PeerID{2}, Name: "nas"}, Seen: cluster.Dead}
	laptop := cluster.Peer{Member: cluster.Member{ID: cluster.PeerID{3}, NoStore: true}, Seen: cluster.Dead}
	for want, peers := range map[string][]cluster.Peer{
		"start another peer; or give the data up: end dfsd, then rm -r d": {self},
		"start nas, then try again":                                       {self, nas, laptop},
		"add a machine that stores data: dfsctl token create":             {self, laptop},
	} {
		if got := noSuccessorAdvice(cluster.NewView(self.ID, 1, peers), "d"); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestLastMemberIsNotAdvisedToDeleteOldDrives(t *testing.T) {
	data := t.TempDir()
	if _, err := datadir.PutAside(data, "old", nil); err != nil {
		t.Fatal(err)
	}
	self := cluster.Peer{Member: cluster.Member{ID: cluster.PeerID{1}}}
	got := noSuccessorAdvice(cluster.NewView(self.ID, 1, []cluster.Peer{self}), data)
	if strings.Contains(got, "rm -r") {
		t.Error(got)
	}
}
