package control

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"dfs/net/fault"
	"dfs/osmodel/proc"
	"dfs/sched/plane"
)

// ProcessAsk is the question of all process verbs; each uses the fields that it needs.
type ProcessAsk struct {
	PID     uint64        `json:"pid,omitempty"` // of create: the parent; 0: the first process of Peer
	Other   uint64        `json:"other,omitempty"`
	Peer    string        `json:"peer,omitempty"` // default this one
	Name    string        `json:"name,omitempty"`
	Signal  string        `json:"signal,omitempty"` // STOP, CONT, TERM, KILL; for tasks also INT, HUP, USR1, USR2
	Status  int64         `json:"status,omitempty"`
	Timeout time.Duration `json:"timeout_ns,omitempty"`
}

// ProcessInfo describes a process.
type ProcessInfo struct {
	Schema   int      `json:"schema,omitempty"`
	PID      uint64   `json:"pid"`
	Parent   uint64   `json:"parent"` // 0: the first one of its peer
	Group    uint64   `json:"group"`
	Peer     string   `json:"peer"`
	Name     string   `json:"name"`
	State    string   `json:"state"` // NEW, READY, RUNNING, WAITING, TERMINATED, ZOMBIE
	Stopped  bool     `json:"stopped"`
	Status   int      `json:"status"`
	Children []uint64 `json:"children"`
	Task     string   `json:"task,omitempty"`
}

// ProcessList is a list of processes.
type ProcessList struct {
	Schema    int           `json:"schema"`
	Processes []ProcessInfo `json:"processes"`
	Tree      string        `json:"tree,omitempty"` // as text
}

// ProcessDone answers the verbs that change processes.
type ProcessDone struct {
	Schema int      `json:"schema"`
	PID    uint64   `json:"pid"`
	PIDs   []uint64 `json:"pids,omitempty"` // all processes that it changed
	Status int64    `json:"status"`         // of wait
}

// processHandler serves the process table of the cluster.
type processHandler struct {
	log      stateClient
	topics   *topicWatcher
	sessions *sessionRenewer
	tasks    taskWaiter
	bindMu   ctxMutex
	peers    peerLister // nil: nobody says which peers are dead

	signals *signalSender
}

// taskWaiter waits until the state of a task is as wanted, and lists tasks. *taskHandler does.
type taskWaiter interface {
	awaitState(ctx context.Context, id uint64, wanted func(plane.TaskState) bool) (plane.Task, error)
	forEachTask(ctx context.Context, from uint64, fn func(plane.Task)) error
}

func (p *processHandler) registerRoutes(mux *http.ServeMux) {
	for verb, action := range map[string]uint8{
		"create":    plane.ProcessCreate,
		"terminate": plane.ProcessTerminate,
		"join":      plane.ProcessGroup,
		"exit":      plane.ProcessExit,
	} {
		handle(mux, "proc/"+verb, func(ctx context.Context, a ProcessAsk) (ProcessDone, error) {
			return p.change(ctx, action, a)
		})
	}
	handle(mux, "proc/signal", func(ctx context.Context, a ProcessAsk) (ProcessDone, error) {
		return p.signal(ctx, a, false)
	})
	handle(mux, "proc/signal-group", func(ctx context.Context, a ProcessAsk) (ProcessDone, error) {
		return p.signal(ctx, a, true)
	})
	handle(mux, "proc/wait", p.wait)
	handle(mux, "proc/info", p.info)
	handle(mux, "proc/list", p.list)
}

// change changes the table. If it ends processes that are tasks, it returns when these no longer run.
func (p *processHandler) change(ctx context.Context, action uint8, req ProcessAsk) (ProcessDone, error) {
	op := &plane.Processes{
		Do:     action,
		PID:    req.PID,
		Other:  req.Other,
		Node:   req.Peer,
		Name:   req.Name,
		Status: req.Status,
		Signal: strings.TrimPrefix(strings.ToUpper(req.Signal), "SIG"),
	}
	if op.Node == "" {
		op.Node = p.log.Self()
	}
	if req.PID >= pendingPIDBase {
		return p.cancelPending(ctx, action, op)
	}

	res, err := p.log.propose(ctx, op)
	doc := ProcessDone{Schema: Schema, PID: req.PID, PIDs: res.Gone}
	if action == plane.ProcessCreate {
		doc.PID = res.ID
		if err == nil && op.Node == p.log.Self() {
			p.bindToMachine(ctx)
		}
	}
	if err != nil || (action != plane.ProcessTerminate && op.Signal != string(proc.Kill)) {
		return doc, err
	}

	waitCtx, cancel := withTimeoutOrDefault(ctx, req.Timeout)
	defer cancel()
	r, err := p.log.askFresh(waitCtx, plane.Ask{What: plane.AskProcesses})
	r.Processes = slices.DeleteFunc(r.Processes, func(x plane.Process) bool {
		return x.Task == 0 || !slices.Contains(res.Gone, uint64(x.PID))
	})

	for _, process := range r.Processes {
		p.signals.setGrace(waitCtx, process.Task, 0) // KILL leaves no time
	}
	for _, process := range r.Processes {
		if err == nil {
			_, err = p.tasks.awaitState(waitCtx, process.Task, func(t plane.TaskState) bool {
				return t != plane.TaskRunning
			})
		}
	}
	return doc, err
}

// wait waits until a child has ended, and takes its status.
func (p *processHandler) wait(ctx context.Context, req ProcessAsk) (doc ProcessDone, err error) {
	waitCtx, cancel := withClientTimeout(ctx, req.Timeout)
	defer cancel()

	proposed := false
	err = p.topics.waitUntil(waitCtx, plane.TopicProcesses, func(ctx context.Context) (bool, error) {
		r, _, err := p.log.Ask(ctx, plane.Ask{What: plane.AskProcesses}, false)

		// After the first op, another is worth proposing only if the table shows that the wait would end.
		if err != nil || (proposed && !waitWouldEnd(r.Processes, req)) {
			return false, err
		}
		proposed = true
		res, err := p.log.propose(ctx, &plane.Processes{Do: plane.ProcessWait, PID: req.PID, Other: req.Other})
		doc = ProcessDone{Schema: Schema, PID: res.ID, Status: res.Count}
		return err == nil && res.Outcome != plane.Waits, err
	})

	if fault.KindOf(err) == fault.Timeout {
		err = fault.Advise(fault.New("proc wait", fault.Timeout, "no child of %d has ended", req.PID),
			"dfsctl proc tree")
	}
	return doc, err
}

// waitWouldEnd reports whether a wait would end now: a child has ended, or an error says why none will.
func waitWouldEnd(table []plane.Process, req ProcessAsk) bool {
	i := slices.IndexFunc(table, func(x plane.Process) bool { return uint64(x.PID) == req.PID && x.Alive() })
	if i < 0 || (req.Other != 0 && !slices.Contains(table[i].Children, proc.PID(req.Other))) {
		return true
	}
	return slices.ContainsFunc(table, func(x plane.Process) bool {
		return uint64(x.Parent) == req.PID && x.State == proc.Zombie && (req.Other == 0 || uint64(x.PID) == req.Other)
	})
}

func (p *processHandler) info(ctx context.Context, req ProcessAsk) (ProcessInfo, error) {
	table, err := p.list(ctx, struct{}{})
	for _, process := range table.Processes {
		if process.PID == req.PID {
			process.Schema = Schema
			return process, nil
		}
	}
	if err == nil {
		err = fault.Advise(fault.New("process", fault.NotExist, "%d", req.PID), "dfsctl proc list")
	}
	return ProcessInfo{}, err
}

func (p *processHandler) list(ctx context.Context, _ struct{}) (ProcessList, error) {
	doc := ProcessList{Schema: Schema, Processes: []ProcessInfo{}}
	r, err := p.log.askFresh(ctx, plane.Ask{What: plane.AskProcesses})
	if err != nil {
		return doc, err
	}

	pending, err := p.pendingTasks(ctx)
	if err != nil {
		return doc, err
	}

	r.Processes = markDeadRoots(withPending(r.Processes, pending), p.deadPeers(ctx))
	for _, x := range r.Processes {
		doc.Processes = append(doc.Processes, processInfo(x))
	}

	table, err := r.Table()
	if err != nil {
		return doc, err
	}
	var tree strings.Builder
	err = table.WriteTree(&tree)
	doc.Tree = tree.String()
	return doc, err
}

func processInfo(p plane.Process) ProcessInfo {
	doc := ProcessInfo{
		PID:      uint64(p.PID),
		Parent:   uint64(p.Parent),
		Group:    uint64(p.Group),
		Peer:     p.Node,
		Name:     p.Name,
		State:    p.State.String(),
		Stopped:  p.Stopped,
		Status:   p.Status,
		Children: []uint64{},
	}
	for _, c := range p.Children {
		doc.Children = append(doc.Children, uint64(c))
	}
	if p.Task != 0 {
		doc.Task = taskID(p.Task)
	}
	return doc
}
