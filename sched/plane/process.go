package plane

import (
	"errors"
	"slices"

	"dfs/net/fault"
	"dfs/net/wire"
	"dfs/osmodel/proc"
)

// Keys of processes:
//
//	03 'x'          the next number
//	03 'X' pid      process
const (
	keyNextProcess = 'x'
	keyProcess     = 'X'
)

// TopicProcesses is the topic of the process table.
const TopicProcesses = "x"

// Process is an entry of the cluster's process table (osmodel/proc). Each attempt of a task has an entry. The op
// Processes creates others.
type Process struct {
	proc.Process
	Task uint64 // 0 none
}

func (p *Process) fields(f *wire.FieldCodec) {
	for _, v := range []*int64{(*int64)(&p.PID), (*int64)(&p.Parent), (*int64)(&p.Group)} {
		wire.Ints(f, v)
	}
	wire.String(f, &p.Node, OwnerMax)
	wire.String(f, &p.Name, NameMax)
	wire.Byte(f, &p.State)
	wire.Bools(f, &p.Stopped, &p.Catches)
	wire.List(f, &p.Pending, 4, func(s *proc.Signal) { wire.String(f, (*string)(s), NameMax) })
	status := int64(p.Status)
	wire.Ints(f, &status)
	p.Status = int(status)
	wire.List(f, &p.Children, ProcessesMax, func(c *proc.PID) { wire.Ints(f, (*int64)(c)) })
	wire.Uints(f, &p.Task)
}

// equal reports whether p is stored like q, which may be nil.
func (p *Process) equal(q *Process) bool {
	return q != nil && p.PID == q.PID && p.Parent == q.Parent && p.Group == q.Group && p.Node == q.Node &&
		p.Name == q.Name && p.State == q.State && p.Stopped == q.Stopped && p.Catches == q.Catches &&
		slices.Equal(p.Pending, q.Pending) && p.Status == q.Status && slices.Equal(p.Children, q.Children) &&
		p.Task == q.Task
}

// processTable is the process table during an op.
type processTable struct {
	*proc.Table
	taskByPID       map[proc.PID]uint64
	storedByPID     map[proc.PID]*Process // as they are stored
	hasNewProcess   bool                  // the table must be saved
	hasEndedProcess bool                  // the table must be saved
}

func (m *stateMutator) loadProcesses() *processTable {
	const typicalSize = 2 * ProcessesKept
	procs := &processTable{
		taskByPID:   make(map[proc.PID]uint64, typicalSize),
		storedByPID: make(map[proc.PID]*Process, typicalSize),
	}
	processes := make([]proc.Process, 0, typicalSize)
	if err := forEachRecord(m.tx, key(keyProcess), nil, noLimit, func(p *Process) bool {
		processes = append(processes, p.Process)
		procs.taskByPID[p.PID] = p.Task
		procs.storedByPID[p.PID] = p
		return true
	}); err != nil {
		m.fail(err)
	}

	nextPID := countRecord(1)
	m.load(key(keyNextProcess), &nextPID)
	table, err := proc.Restore(proc.Options{Max: ProcessesMax, Keep: ProcessesKept}, proc.PID(nextPID), processes)
	if err != nil {
		panic("processes: " + err.Error())
	}
	procs.Table = table
	return procs
}

// countRecord is a number as a record.
type countRecord uint64

func (c *countRecord) fields(f *wire.FieldCodec) { wire.Uints(f, (*uint64)(c)) }

// saveProcesses stores the processes that have changed.
func (m *stateMutator) saveProcesses(procs *processTable) {
	nextPID := countRecord(procs.Next())
	m.save(key(keyNextProcess), &nextPID)

	for _, p := range procs.List() {
		if current := (Process{p, procs.taskByPID[p.PID]}); !current.equal(procs.storedByPID[p.PID]) {
			changed := current // copy here, so that only changed processes are allocated
			m.save(key(keyProcess, uint64(p.PID)), &changed)
		}
		delete(procs.storedByPID, p.PID)
	}

	// The loop above has removed all processes that still exist, so the table has dropped the remaining ones.
	for pid := range procs.storedByPID { // in any order: each has a key of its own
		m.delete(key(keyProcess, uint64(pid)))
	}

	m.notifyTopic(TopicProcesses)
}

// initProcess returns the first process of a peer.
func (pt *processTable) initProcess(node string) (proc.PID, error) {
	if pid := pt.Init(node); pid != 0 {
		return pid, nil
	}
	return pt.AddNode(node)
}

// addProcessOf adds a process for the new attempt of t, unless the table is full. Its parent is the process that
// spawned t, or else the peer's init process. The caller must save pt if pt.hasNewProcess is set.
func (pt *processTable) addProcessOf(t *Task) {
	parent, err := pt.initProcess(t.Peer)
	if err != nil {
		t.PID = 0
		return
	}
	if p, err := pt.Find(proc.PID(t.Parent)); err == nil && p.Alive() {
		parent = p.PID
	}

	pid, err := pt.Fork(parent, t.Peer, t.Name)
	if err != nil {
		t.PID = 0
		return
	}

	t.PID = uint64(pid)
	pt.taskByPID[pid] = t.ID
	_ = pt.Move(pid, proc.Ready) // a new process can become ready
	_ = pt.Move(pid, proc.Running)
	pt.hasNewProcess = true
}

// endProcessOf ends the process of an attempt.
func (m *stateMutator) endProcessOf(t *Task) {
	if t.PID == 0 {
		return
	}
	if m.cachedProcesses != nil {
		m.cachedProcesses.hasEndedProcess = m.cachedProcesses.Exit(proc.PID(t.PID), int(t.ExitCode)) == nil ||
			m.cachedProcesses.hasEndedProcess
		return
	}
	procs := m.loadProcesses()
	if procs.Exit(proc.PID(t.PID), int(t.ExitCode)) == nil {
		m.saveProcesses(procs)
	}
}

// The requests of Processes.
const (
	ProcessCreate    uint8 = iota // PID: the parent, 0 for init of Node; Name. Result: ID
	ProcessSignal                 // PID, Signal
	ProcessSignalAll              // PID: a group; Signal. Result: Gone, its members
	ProcessTerminate              // PID and all its descendants. Result: Gone
	// PID reaps the child Other, or any child if Other is 0. Result: ID, Count; or Outcome Waits
	ProcessWait
	ProcessGroup // PID joins the group Other, or starts one if that is PID
	ProcessExit  // PID ends with Status

	// PID waits for something if Status is not 0; otherwise it goes on
	ProcessPause
	// Binds the processes of Node that are not tasks to the session Other. A Status other than 0 unbinds them
	ProcessBind
)

// Processes changes the process table. If a process is a task, the peer that runs it stops, continues or ends the
// program.
type Processes struct {
	Do         uint8
	PID, Other uint64
	Node, Name string
	Signal     string
	Status     int64
}

func (o *Processes) fields(f *wire.FieldCodec) {
	wire.Byte(f, &o.Do)
	wire.Uints(f, &o.PID)
	wire.Uints(f, &o.Other)
	wire.String(f, &o.Node, OwnerMax)
	wire.String(f, &o.Name, NameMax+1)
	wire.String(f, &o.Signal, NameMax)
	wire.Ints(f, &o.Status)
}

func (o *Processes) check() error {
	switch o.Do {
	case ProcessCreate:
		return errors.Join(checkName("process", o.Name), checkName("process", o.Node))
	case ProcessBind:
		return checkName("process", o.Node)
	}
	return nil
}

func (o *Processes) apply(m *stateMutator) (Result, error) {
	procs := m.loadProcesses()
	res, err := o.applyToTable(m, procs)
	if err != nil {
		return Result{}, processError(o.PID, err)
	}
	m.saveProcesses(procs)
	return res, nil
}

func (o *Processes) applyToTable(m *stateMutator, procs *processTable) (res Result, err error) {
	pid := proc.PID(o.PID)
	signal := proc.Signal(o.Signal)
	var affected []proc.PID

	switch o.Do {
	case ProcessCreate:
		return o.create(procs)
	case ProcessSignal:
		affected = []proc.PID{pid}
		err = procs.Signal(pid, signal)
	case ProcessSignalAll:
		affected, err = procs.SignalGroup(pid, signal)
	case ProcessTerminate:
		signal = proc.Kill
		affected, err = procs.Terminate(pid)
	case ProcessGroup:
		err = procs.SetGroup(pid, proc.PID(o.Other))
	case ProcessExit:
		if procs.taskByPID[pid] != 0 {
			return res, fault.New("process", fault.Refused, "%d is a task: its program ends it", pid)
		}
		err = procs.Exit(pid, int(o.Status))
	case ProcessPause:
		err = setWaiting(procs.Table, pid, o.Status != 0)
	case ProcessBind:
		if o.Status != 0 {
			m.removeOwned(o.Other, keyProcess, o.Node)
			return res, nil
		}
		return res, m.addOwned(o.Other, keyProcess, o.Node)
	case ProcessWait:
		child, status, err := procs.Wait(pid, proc.PID(o.Other))
		if errors.Is(err, proc.ErrNoChild) {
			return Result{Outcome: Waits}, nil
		}
		return Result{ID: uint64(child), Count: int64(status)}, err
	default:
		err = fault.New("process", fault.Invalid, "no such request")
	}

	for _, p := range affected {
		res.Gone = append(res.Gone, uint64(p))
		if err == nil {
			m.signalTask(procs.taskByPID[p], signal)
		}
	}
	return res, err
}

// setWaiting moves a process from RUNNING to WAITING, or back. Nothing happens if it is there.
func setWaiting(table *proc.Table, pid proc.PID, waits bool) error {
	p, err := table.Find(pid)
	switch {
	case err != nil:
		return err
	case waits && p.State == proc.Ready && !p.Stopped: // CONT has left it so
		return errors.Join(table.Move(pid, proc.Running), table.Move(pid, proc.Waiting))
	case waits && p.State == proc.Running:
		return table.Move(pid, proc.Waiting)
	case !waits && p.State == proc.Waiting:
		if err := table.Move(pid, proc.Ready); err != nil || p.Stopped {
			return err // CONT lets it run
		}
		return table.Move(pid, proc.Running)
	}
	return nil
}

// endNodeProcesses ends the processes of a peer that are not tasks, because the machine has failed or restarted.
func (m *stateMutator) endNodeProcesses(node string) {
	procs := m.loadProcesses()
	hasTasks := false
	for _, p := range procs.List() {
		if p.Node == node && p.Alive() && p.Parent != 0 {
			if procs.taskByPID[p.PID] != 0 {
				hasTasks = true // its own session ends it
			} else if err := procs.Exit(p.PID, proc.StatusKill); err != nil {
				panic("processes: " + err.Error())
			}
		}
	}

	if !hasTasks {
		_, _ = procs.RemoveNode(node) // an error: it has no processes
	}
	m.saveProcesses(procs)
}

func (o *Processes) create(procs *processTable) (Result, error) {
	parent := proc.PID(o.PID)
	init, err := procs.initProcess(o.Node)
	if err != nil {
		return Result{}, err
	}
	if parent == 0 {
		parent = init
	}

	pid, err := procs.Fork(parent, o.Node, o.Name)
	if err == nil {
		err = errors.Join(procs.Move(pid, proc.Ready), procs.Move(pid, proc.Running))
	}
	return Result{ID: uint64(pid)}, err
}

// signalTask applies a signal for a process to its running task.
func (m *stateMutator) signalTask(id uint64, signal proc.Signal) {
	var t Task
	if id == 0 || !m.load(key(keyTask, id), &t) || t.State != TaskRunning {
		return
	}
	switch signal {
	case proc.Stop:
		t.Stopped = true
	case proc.Cont:
		t.Stopped = false
	case proc.Term, proc.Kill:
		t.Cancelled = true
	}

	m.saveTask(&t)
	m.saveAttempt(&t)
}

// processError translates an error of the model.
func processError(pid uint64, err error) error {
	kind := fault.Refused
	switch {
	case errors.Is(err, proc.ErrNoProcess):
		kind = fault.NotExist
	case errors.Is(err, proc.ErrSignal):
		kind = fault.Invalid
	case errors.Is(err, proc.ErrFull):
		kind = fault.Quota
	case fault.KindOf(err) != fault.Other:
		return err
	}
	return fault.New("process", kind, "%d: %v", pid, err)
}

// Processes returns the process table by number.
func (v View) Processes() (processes []Process, err error) {
	err = forEachRecord(v.reader, key(keyProcess), nil, noLimit, func(p *Process) bool {
		processes = append(processes, *p)
		return true
	})
	return processes, err
}

// Table returns the process table of the model for an answer to AskProcesses.
func (r Reply) Table() (*proc.Table, error) {
	var processes []proc.Process
	next := proc.PID(1)
	for _, p := range r.Processes {
		processes = append(processes, p.Process)
		next = max(next, p.PID+1)
	}
	t, err := proc.Restore(proc.Options{}, next, processes)
	return t, fault.WrapKind("processes", fault.Corrupt, err)
}
