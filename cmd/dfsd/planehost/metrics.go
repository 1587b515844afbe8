package planehost

import (
	"strings"

	"dfs/cluster/admin"
	"dfs/sched/plane"
)

// queueSeriesMax bounds the series of queues, which users name.
const queueSeriesMax = 100

// Metrics tells what the control plane has to do. These numbers are the same on all peers.
func (p *SidecarBackend) Metrics() []admin.Metric {
	r, index := p.State.Machine.At(0)
	defer r.Close()
	if index == 0 { // there is no state yet
		return nil
	}

	v := plane.NewView(r)
	schedule, err := v.Schedule()
	if err != nil {
		return nil
	}

	var out []admin.Metric
	addByState := func(name, help, state string, counter bool, n uint64) {
		out = append(out, admin.Metric{
			Name:    name,
			Help:    help,
			Counter: counter,
			Labels:  []admin.MetricLabel{{Name: "state", Value: state}},
			Value:   float64(n),
		})
	}
	const activeHelp, endedHelp = "Tasks that wait or run now.", "Tasks that have ended."
	addByState("dfs_tasks", activeHelp, "pending", false, schedule.Pending)
	addByState("dfs_tasks", activeHelp, "running", false, schedule.Running)
	addByState("dfs_tasks_total", endedHelp, "done", true, schedule.Done)
	addByState("dfs_tasks_total", endedHelp, "failed", true, schedule.Failed)
	addByState("dfs_tasks_total", endedHelp, "cancelled", true, schedule.Canceled)
	out = append(out, p.cardMetrics(v)...)

	queues, _ := v.Queues() // without them the rest still counts
	for _, q := range queues[:min(len(queues), queueSeriesMax)] {
		name := []admin.MetricLabel{{Name: "queue", Value: strings.ToValidUTF8(q.Name, "\uFFFD")}}
		out = append(out,
			admin.Metric{
				Name:   "dfs_queue_ready_messages",
				Help:   "Messages that wait for a receiver.",
				Labels: name,
				Value:  float64(q.Ready),
			},
			admin.Metric{
				Name:   "dfs_queue_taken_messages",
				Help:   "Messages received and not yet acknowledged.",
				Labels: name,
				Value:  float64(q.InFlight),
			})
	}
	return out
}
