package drive

import (
	"testing"
	"time"

	"dfs/fs/drive/message"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
)

func TestRemovalsDoNotWaitForLongAbsentStorelessPeer(t *testing.T) {
	for bits := range 8 {
		noStore, away, awayForLong := bits&1 != 0, bits&2 != 0, bits&4 != 0
		p := cluster.Peer{Member: cluster.Member{ID: cluster.PeerID{1}, NoStore: noStore}}
		if away {
			p.Seen = cluster.Dead
		}
		reports := []repair.PeerSyncWatermarks{{Peer: p.ID, Session: 7, Acked: 5, OpenOrphans: []meta.Ino{9}}}
		got := excuseStorelessPeers(reports, &cluster.View{Peers: []cluster.Peer{p}}, func(uint64) bool {
			return awayForLong
		})[0]
		if excused := got.Acked > 5; excused != (noStore && away && awayForLong) || len(got.OpenOrphans) != 1 {
			t.Errorf("no store %v, away %v, for long %v: %+v", noStore, away, awayForLong, got)
		}
	}
}

// A restarted daemon's session can reach the log, and take a lock, before its first report reaches the leader.
func TestSilenceOfANewSessionDoesNotCountFromTheElection(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		var duties LeaderDuties
		duties.NewTerm()
		const session = 7
		requireSilence := func(want time.Duration) {
			t.Helper()
			if got := time.Since(duties.lastReport(session)); got != want {
				t.Fatalf("silent for %v, want %v", got, want)
			}
		}

		time.Sleep(time.Hour)
		requireSilence(0)
		time.Sleep(lockExpiry)
		requireSilence(lockExpiry)
		duties.HandleReport(cluster.PeerID{1}, message.PeerReport{Session: session})
		requireSilence(0)
		time.Sleep(time.Second)
		duties.ResetSilence()
		requireSilence(0)
	})
}
