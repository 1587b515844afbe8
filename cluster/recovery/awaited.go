package recovery

import (
	"strings"
	"time"

	"dfs/net/cluster"
)

const (
	notRejoinedText = " has not rejoined the recovered drive yet; if that lasts, run `dfsd setup` or `" +
		adviceRejoin + "` there"
	rejoinGrace = time.Minute // most survivors rejoin by themselves in this time, and need no alert
)

// pendingSurvivors says since when each survivor is known not to have rejoined.
type pendingSurvivors map[cluster.PeerID]time.Time

// filterGracePeriod removes the survivors within rejoinGrace from problems, and returns all that are awaited now.
func (before pendingSurvivors) filterGracePeriod(
	problems map[cluster.PeerID]string, now time.Time,
) pendingSurvivors {
	current := pendingSurvivors{}
	for id, text := range problems {
		if !strings.HasSuffix(text, notRejoinedText) {
			continue
		}
		since, known := before[id]
		if !known {
			since = now
		}
		current[id] = since
		if now.Sub(since) < rejoinGrace {
			delete(problems, id)
		}
	}
	return current
}
