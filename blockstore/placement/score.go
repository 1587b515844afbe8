package placement

import (
	"cmp"
	"time"

	"dfs/net/cluster"
)

const (
	// queueBytes in flight to a peer count as one more latency, because a new write waits behind them.
	queueBytes = 4 << 20
	// latencyWeight is the most that latency adds to a stored share in Balanced: a peer that is far slower than the
	// others counts as fuller by up to this much.
	latencyWeight = 0.25
	// similarLatency is a factor: a peer counts as fast if its latency is at most this multiple of the fastest peer's.
	// So peers of similar speed share the writes. Otherwise a peer that is slightly faster would get all of them.
	similarLatency = 2
	// localWeight is subtracted from this peer's stored share for a new extent in Balanced, because a copy here needs
	// no network, neither now nor when its writer reads it. So this peer gets one copy of each extent written here
	// until it is a tenth fuller than others. The weight is a little less than balance.StartSpread. Otherwise writes on
	// one machine would start rebalancing again and again.
	localWeight = 0.095
)

// score rates a peer for a write of self; lower is better. baseline is the baselineLatency of the view.
func (p *scoringPolicy) score(peer *cluster.Peer, self cluster.PeerID, baseline time.Duration) float64 {
	switch p.Name {
	case LeastStored:
		return float64(peer.Stored + peer.InFlight)
	case LowestLatency:
		return expectedWriteTime(peer, baseline).Seconds()
	}

	slower := max(0, expectedWriteTime(peer, baseline).Seconds()/baseline.Seconds()/similarLatency-1)
	score := usedShare(peer) + latencyWeight*slower/(slower+1)
	if len(p.Have) == 0 && peer.ID == self {
		score -= localWeight
	}
	return score
}

// usedShare returns the used share of the peer's capacity, 0 to 1, including bytes in flight.
func usedShare(p *cluster.Peer) float64 { return float64(p.Stored+p.InFlight) / float64(p.Capacity) }

// expectedWriteTime returns the expected duration of a write to p, behind the bytes in flight. A peer without a
// measured latency counts as fast as the fastest, so that it gets measured.
func expectedWriteTime(p *cluster.Peer, baseline time.Duration) time.Duration {
	latency := p.Latency
	if latency <= 0 {
		latency = baseline
	}
	return time.Duration(float64(latency) * (1 + float64(p.InFlight)/queueBytes))
}

// baselineLatency returns the latency of the fastest measured peer, or a guess. It ignores this peer, whose writes do
// not cross the network.
func baselineLatency(v *cluster.View) time.Duration {
	var fastest time.Duration
	for i := range v.Peers {
		if p := &v.Peers[i]; p.Latency > 0 && p.ID != v.Self && (fastest == 0 || p.Latency < fastest) {
			fastest = p.Latency
		}
	}
	return cmp.Or(fastest, time.Millisecond)
}
