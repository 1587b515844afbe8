package control

import (
	"context"
	"slices"
	"time"

	"dfs/sched/plane"
)

// TaskStats counts tasks. Its averages are those of the newest tasks that have ended.
type TaskStats struct {
	Schema    int         `json:"schema"`
	Pending   uint64      `json:"pending"`
	Running   uint64      `json:"running"`
	Done      uint64      `json:"done"` // since the cluster was created, like the counts that follow
	Failed    uint64      `json:"failed"`
	Cancelled uint64      `json:"cancelled"`
	Hits      uint64      `json:"cache_hits"`
	Misses    uint64      `json:"cache_misses"`
	All       PeerStats   `json:"all"`
	Peers     []PeerStats `json:"peers"`
}

// PeerStats has averages of the tasks that ended on one peer.
type PeerStats struct {
	Peer       string  `json:"peer"` // "all" for All
	Tasks      int     `json:"tasks"`
	Succeeded  float64 `json:"succeeded"` // 0 to 1
	Waiting    float64 `json:"waiting_seconds"`
	Execution  float64 `json:"execution_seconds"`
	Turnaround float64 `json:"turnaround_seconds"`
	Throughput float64 `json:"tasks_per_second"` // from the first submission to the last end

	firstSubmitted, lastEnded int64
}

func (p *PeerStats) add(task plane.Task, info TaskInfo) {
	if p.Tasks == 0 || task.Submitted < p.firstSubmitted {
		p.firstSubmitted = task.Submitted
	}
	p.lastEnded = max(p.lastEnded, task.Ended)
	p.Tasks++
	if task.State == plane.TaskDone {
		p.Succeeded++
	}
	p.Waiting += info.Waiting
	p.Execution += info.Execution
	p.Turnaround += info.Turnaround
}

// toAverages turns sums into averages.
func (p *PeerStats) toAverages() {
	if n := float64(p.Tasks); n > 0 {
		p.Succeeded = p.Succeeded / n
		p.Waiting = p.Waiting / n
		p.Execution = p.Execution / n
		p.Turnaround = p.Turnaround / n
		if took := time.Duration(p.lastEnded - p.firstSubmitted).Seconds(); took > 0 {
			p.Throughput = n / took
		}
	}
}

func (t *taskHandler) stats(ctx context.Context, _ struct{}) (TaskStats, error) {
	r, err := t.log.askFresh(ctx, plane.Ask{What: plane.AskEnded})
	sched := r.Schedule
	doc := TaskStats{
		Schema:    Schema,
		Pending:   sched.Pending,
		Running:   sched.Running,
		Done:      sched.Done,
		Failed:    sched.Failed,
		Cancelled: sched.Canceled,
		Hits:      sched.Hits,
		Misses:    sched.Misses,
		All:       PeerStats{Peer: "all"},
		Peers:     []PeerStats{},
	}

	for _, task := range r.Tasks {
		// A task that never ran would distort the averages.
		if task.Attempt == 0 || task.ResultFrom != 0 {
			continue
		}
		info := t.describe(task)
		doc.All.add(task, info)
		i := slices.IndexFunc(doc.Peers, func(p PeerStats) bool { return p.Peer == task.Peer })
		if i < 0 {
			i = len(doc.Peers)
			doc.Peers = append(doc.Peers, PeerStats{Peer: task.Peer})
		}
		doc.Peers[i].add(task, info)
	}

	doc.All.toAverages()
	for i := range doc.Peers {
		doc.Peers[i].toAverages()
	}
	return doc, err
}
