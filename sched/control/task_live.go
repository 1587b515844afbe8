package control

import (
	"context"
	"maps"
	"net/http"
	"strings"
	"sync"
	"time"

	"dfs/net/fault"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
	"dfs/sched/worker"
)

// The peer that runs a task measures it only when somebody asks, so these figures cost no log entry and no gossip.

// measureTimeout is the longest time for which an unreachable peer delays an answer.
const measureTimeout = time.Second

// LiveUsage is a measurement of the running attempt of a task. A figure that is unknown is null.
type LiveUsage struct {
	CPU    *float64 `json:"cpu_seconds"`
	Memory *int64   `json:"memory_bytes"`
	Error  string   `json:"error,omitempty"` // why both are unknown
}

// liveUsages answers "task/live" and link.MeasureVerb.
type liveUsages struct {
	Tasks map[string]LiveUsage `json:"tasks"` // by id
}

// AddLiveUsage sets Live, and CPU if it is known, in those of the tasks that run. If the sidecar cannot be asked, each
// LiveUsage has that error.
func (c *Client) AddLiveUsage(ctx context.Context, tasks []TaskInfo) {
	var req TaskSet
	for _, t := range tasks {
		if t.State == plane.TaskRunning.String() {
			req.IDs = append(req.IDs, t.ID)
		}
	}
	if len(req.IDs) == 0 {
		return
	}

	var doc liveUsages
	missing := LiveUsage{Error: "its program is not running"}
	if err := c.Ask(ctx, "task/live", req, &doc); err != nil {
		missing.Error = fault.Text(err)
	}

	for i := range tasks {
		t := &tasks[i]
		if t.State != plane.TaskRunning.String() {
			continue
		}
		usage, ok := doc.Tasks[t.ID]
		if !ok {
			usage = missing
		}
		t.Live = &usage
		if usage.CPU != nil {
			t.CPU = *usage.CPU
		}
	}
}

// attemptMeter measures the attempts on this peer. *worker.Worker is one.
type attemptMeter interface {
	Measure(token uint64) (worker.Usage, bool)
}

// liveUsageHandler measures running tasks, on whatever peer they run.
type liveUsageHandler struct {
	tasks *taskHandler
	meter attemptMeter // nil: this peer runs no tasks
}

func (h *liveUsageHandler) registerRoutes(mux *http.ServeMux) {
	handle(mux, "task/live", h.measure)
	handle(mux, link.MeasureVerb, h.measureForPeer)
}

// measure asks all peers that run these tasks at the same time. It leaves out tasks whose programs do not run.
func (h *liveUsageHandler) measure(ctx context.Context, req TaskSet) (liveUsages, error) {
	tasks, err := h.tasks.tasksByIDs(ctx, req.IDs, false)
	if err != nil {
		return liveUsages{}, err
	}

	byPeer := map[string][]plane.Task{}
	for _, task := range tasks {
		if task.State == plane.TaskRunning {
			byPeer[task.Peer] = append(byPeer[task.Peer], task)
		}
	}

	doc := liveUsages{Tasks: map[string]LiveUsage{}}
	var mu sync.Mutex
	var peers sync.WaitGroup
	for peer, tasks := range byPeer {
		peers.Go(func() {
			usages := h.measureOn(ctx, peer, tasks)
			mu.Lock()
			defer mu.Unlock()
			maps.Copy(doc.Tasks, usages)
		})
	}
	peers.Wait()
	return doc, nil
}

func (h *liveUsageHandler) measureOn(ctx context.Context, peer string, tasks []plane.Task) map[string]LiveUsage {
	var req TaskSet
	for _, task := range tasks {
		req.IDs = append(req.IDs, taskID(task.ID))
	}

	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	doc, err := askRemote(ctx, h.tasks.log, peer, strings.TrimPrefix(link.MeasureVerb, link.SidecarVerb), req,
		func(context.Context, TaskSet) (liveUsages, error) { return h.measureHere(tasks), nil })

	usages := map[string]LiveUsage{}
	for _, id := range req.IDs { // a peer speaks only for its own tasks
		switch usage, ok := doc.Tasks[id]; {
		case outcomeUnknown(err):
			usages[id] = LiveUsage{Error: peer + " does not answer"}
		case err != nil:
			usages[id] = LiveUsage{Error: "cannot ask " + peer + ": " + fault.Text(err)}
		case ok:
			usages[id] = usage
		}
	}
	return usages
}

// measureForPeer keeps the figures of confidential tasks on this peer.
func (h *liveUsageHandler) measureForPeer(ctx context.Context, req TaskSet) (liveUsages, error) {
	tasks, err := h.tasks.tasksByIDs(ctx, req.IDs, false)
	doc := h.measureHere(tasks)
	for _, task := range tasks {
		if task.Private != "" {
			doc.Tasks[taskID(task.ID)] = LiveUsage{Error: "it is confidential to " + task.Home}
		}
	}
	return doc, err
}

func (h *liveUsageHandler) measureHere(tasks []plane.Task) liveUsages {
	doc := liveUsages{Tasks: map[string]LiveUsage{}}
	if h.meter == nil {
		return doc
	}

	for _, task := range tasks {
		measured, ok := h.meter.Measure(task.Token)
		if !ok {
			continue
		}
		usage := LiveUsage{CPU: new(measured.CPU.Seconds())}
		if measured.Memory > 0 {
			usage.Memory = &measured.Memory
		}
		doc.Tasks[taskID(task.ID)] = usage
	}
	return doc
}
