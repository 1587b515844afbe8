package discipline

// Standing is the number by which a discipline orders an item.
type Standing struct {
	Measure string // such as "pass"; "" if the discipline has no such number
	Value   float64
}

// Standings returns the standing of all items, by their IDs.
func (q *Queue) Standings(now int64) map[string]Standing {
	standings := map[string]Standing{}
	for e := range q.allEntries {
		standings[e.ID] = q.standing(now, e)
	}
	return standings
}

func (q *Queue) standing(now int64, e *queueEntry) Standing {
	switch r := q.algorithm.(type) {
	case shortestJobRule:
		return Standing{"burst", float64(e.Burst)}
	case priorityRule:
		var agingSteps int64
		if q.running[e.ID] != nil {
			agingSteps = int64(e.agingSteps)
		} else if r.aging > 0 && q.blockedOnIO[e.ID] == nil {
			agingSteps = (now - e.waitingSince) / r.aging
		}

		if r.lowerFirst {
			agingSteps = -agingSteps
		}
		return Standing{"priority", float64(int64(e.Priority) + agingSteps)}
	case mlfqRule:
		return Standing{"level", float64(e.level)}
	case lotteryRule:
		return Standing{"tickets", float64(tickets(e))}
	case *strideRule:
		return Standing{"pass", float64(e.pass) / float64(r.quantum)}
	case cfsRule, eevdfRule:
		return Standing{"vruntime", float64(e.vruntime) / virtualTimeScale}
	}
	return Standing{}
}
