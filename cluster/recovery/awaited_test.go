package recovery

import (
	"testing"
	"time"

	"dfs/net/cluster"
)

func TestSurvivorGetsTimeToRejoinBeforeAlert(t *testing.T) {
	var pending pendingSurvivors
	for _, after := range []time.Duration{0, rejoinGrace - 1, rejoinGrace, time.Hour} {
		problems := map[cluster.PeerID]string{{1}: "desktop" + notRejoinedText, {2}: "there are two drives"}
		pending = pending.filterGracePeriod(problems, time.Unix(0, 0).Add(after))
		if (len(problems) == 2) != (after >= rejoinGrace) || problems[cluster.PeerID{2}] == "" {
			t.Errorf("after %v: %v", after, problems)
		}
	}
}
