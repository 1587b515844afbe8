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
	"dfs/sched/plane/link"
)

// signalSender delivers signals to the programs of tasks, on whatever peer they run.
type signalSender struct {
	log    stateClient
	taskIO localTaskIO // nil: this peer runs no tasks
}

// remoteSignalRequest asks a peer to deliver a signal to a task that runs there.
type remoteSignalRequest struct {
	Task  uint64         `json:"task"`
	Name  string         `json:"name"`
	Grace *time.Duration `json:"grace_ns,omitempty"` // the task must end, and is killed after that time
}

func (s *signalSender) registerRoutes(mux *http.ServeMux) {
	handle(mux, link.SidecarVerb+"signal", s.deliverLocal)
}

func (s *signalSender) deliverLocal(ctx context.Context, req remoteSignalRequest) (Done, error) {
	if s.taskIO == nil {
		return Done{}, fault.New("signal", fault.NotExist, "this peer runs no tasks")
	}
	return Done{Schema: Schema}, s.taskIO.Signal(ctx, req.Task, req.Name, req.Grace)
}

// send delivers a signal to a task.
func (s *signalSender) send(ctx context.Context, task uint64, name string) error {
	return s.deliver(ctx, remoteSignalRequest{Task: task, Name: name})
}

// setGrace tells a task's peer how long the task may take to end. If that fails, the task is still cancelled through
// the log, but with its own grace.
func (s *signalSender) setGrace(ctx context.Context, task uint64, grace time.Duration) {
	if err := s.deliver(ctx, remoteSignalRequest{Task: task, Name: string(proc.Term), Grace: &grace}); err != nil {
		s.log.logger.Debug("cannot limit the end of a task", "task", task, "err", err)
	}
}

func (s *signalSender) deliver(ctx context.Context, req remoteSignalRequest) error {
	opCtx, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	r, err := s.log.askFresh(opCtx, plane.Ask{What: plane.AskTask, Number: req.Task})
	if err != nil {
		return err
	}

	t := firstTask(r.Tasks)
	if t.State != plane.TaskRunning {
		return adviseTaskInfo(t.ID, fault.New("signal", fault.Conflict, "task %d is %s", t.ID, t.State))
	}
	_, err = askRemote(opCtx, s.log, t.Peer, "signal", req, s.deliverLocal)
	return err
}

// tableSignals lists the signals that the process table can apply by itself, even to a process without a program.
var tableSignals = []string{string(proc.Stop), string(proc.Cont), string(proc.Term), string(proc.Kill)}

// programSignals are the signals that only a program can receive.
var programSignals = []string{"INT", "HUP", "USR1", "USR2"}

// signal sends a signal to a process, or to all members of a group. If the process is a task, TERM and the signals in
// programSignals go to the real program. All other signals are applied by the process table.
func (p *processHandler) signal(ctx context.Context, req ProcessAsk, group bool) (ProcessDone, error) {
	name := strings.TrimPrefix(strings.ToUpper(req.Signal), "SIG")
	action := plane.ProcessSignal
	if group {
		action = plane.ProcessSignalAll
	}

	if req.PID >= pendingPIDBase {
		return p.change(ctx, action, req)
	}
	if name != string(proc.Term) && !slices.Contains(programSignals, name) {
		if !slices.Contains(tableSignals, name) {
			return ProcessDone{}, fault.New("process", fault.Invalid, "there is no signal %q: use one of %s",
				req.Signal, strings.Join(slices.Concat(tableSignals, programSignals), " "))
		}
		return p.change(ctx, action, req)
	}

	targets, err := p.signalTargets(ctx, req.PID, group)
	doc := ProcessDone{Schema: Schema, PID: req.PID}
	for _, process := range targets {
		if err == nil {
			err = p.signalOne(ctx, process, name)
		}
		if group {
			doc.PIDs = append(doc.PIDs, uint64(process.PID))
		}
	}
	return doc, err
}

// signalTargets returns the living process pid, or those of the group pid.
func (p *processHandler) signalTargets(
	ctx context.Context, pid uint64, group bool,
) (targets []plane.Process, err error) {
	r, err := p.log.askFresh(ctx, plane.Ask{What: plane.AskProcesses})
	for _, process := range r.Processes {
		if process.Alive() && ((uint64(process.PID) == pid && !group) || (uint64(process.Group) == pid && group)) {
			targets = append(targets, process)
		}
	}
	if err == nil && len(targets) == 0 {
		err = fault.Advise(fault.New("process", fault.NotExist, "%d", pid), "dfsctl proc list")
	}
	return targets, err
}

func (p *processHandler) signalOne(ctx context.Context, process plane.Process, name string) error {
	switch {
	case process.Task != 0 && name == string(proc.Term):
		_, err := p.log.proposeUntilKnown(ctx, &plane.Cancel{ID: process.Task})
		return err
	case process.Task != 0:
		return p.signals.send(ctx, process.Task, name)
	case name != string(proc.Term):
		return fault.New("process", fault.Refused, "%d has no program of ours that could receive %s: use %s",
			process.PID, name, strings.Join(tableSignals, ", "))
	}
	_, err := p.log.propose(ctx, &plane.Processes{
		Do:     plane.ProcessSignal,
		PID:    uint64(process.PID),
		Node:   p.log.Self(),
		Signal: name,
	})
	return err
}
