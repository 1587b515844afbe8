// Package proc is a process table: processes with states, a tree of parents and children, groups, signals, and zombies.
//
// A process is NEW until it is admitted, then READY, RUNNING or WAITING. When it ends it is a ZOMBIE until its parent
// takes its exit status; then it is TERMINATED. If a parent ends, its children are adopted by the init process of their
// node, which reaps them as soon as they end. Terminate ends a process with all its descendants.
//
// A Table is a pure state machine: the same calls in the same order make the same table, and the caller says what time
// it is. A group operation is a single call, so that no member can fork in the middle of it. A Table is not safe for
// concurrent use.
package proc

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// PID identifies a process. Numbers are not used again.
type PID int64

// State is the state of a process.
type State uint8

// The states.
const (
	New State = iota + 1
	Ready
	Running
	Waiting
	Zombie
	Terminated
)

var stateText = map[State]string{
	New:        "NEW",
	Ready:      "READY",
	Running:    "RUNNING",
	Waiting:    "WAITING",
	Zombie:     "ZOMBIE",
	Terminated: "TERMINATED",
}

func (s State) String() string {
	if t, ok := stateText[s]; ok {
		return t
	}
	return fmt.Sprintf("state %d", uint8(s))
}

// allowedMoves has the changes of state that Move allows. Exit, signals and Terminate make the others.
var allowedMoves = map[State][]State{
	New:     {Ready},
	Ready:   {Running},
	Running: {Ready, Waiting},
	Waiting: {Ready},
}

// Signal is a request to a process.
type Signal string

// The signals.
const (
	Stop Signal = "STOP" // stop until CONT; cannot be caught
	Cont Signal = "CONT"
	Term Signal = "TERM" // ask to end; may be caught
	Kill Signal = "KILL" // end; cannot be caught
)

// Exit statuses after a signal: 128 and the usual number of the signal.
const (
	StatusTerm = 143
	StatusKill = 137
)

// The errors of all calls.
var (
	ErrNoProcess = errors.New("proc: no such process")
	ErrEnded     = errors.New("proc: the process has ended")
	ErrMove      = errors.New("proc: no such change of state")
	ErrStopped   = errors.New("proc: the process is stopped")
	ErrNotChild  = errors.New("proc: not a child of this process")
	ErrNoChild   = errors.New("proc: no child has ended")
	ErrInit      = errors.New("proc: init does not end before its node")
	ErrSignal    = errors.New("proc: no such signal")
	ErrNode      = errors.New("proc: no such node, or it is there already")
	ErrFull      = errors.New("proc: the table is full")
)

// Process is an entry of the table.
type Process struct {
	PID      PID
	Parent   PID // 0 for an init process
	Group    PID // the first process of its group
	Node     string
	Name     string
	State    State
	Stopped  bool     // by STOP: it keeps its state and cannot become RUNNING
	Catches  bool     // TERM goes to Pending for the program, instead of ending the process
	Pending  []Signal // signals that the program has not taken yet, or that wait for CONT; each at most once
	Status   int      // of a process that has ended
	Children []PID    // living ones and zombies, in order of birth or adoption
}

// Alive reports whether p has not ended.
func (p Process) Alive() bool { return p.State != Zombie && p.State != Terminated }

// Options limit a Table.
type Options struct {
	Max  int // processes that are not TERMINATED, default 100,000; about 200 bytes each
	Keep int // TERMINATED processes that are remembered, default 1,000; the oldest are forgotten first
}

// Table is the process table of a cluster.
type Table struct {
	opts           Options
	nextPID        PID
	procs          map[PID]*Process
	initByNode     map[string]PID // by node
	terminatedPIDs []PID          // TERMINATED, oldest first
	liveCount      int
}

// NewTable makes an empty table.
func NewTable(opts Options) *Table {
	if opts.Max <= 0 {
		opts.Max = 100_000
	}
	if opts.Keep <= 0 {
		opts.Keep = 1000
	}
	return &Table{opts: opts, nextPID: 1, procs: map[PID]*Process{}, initByNode: map[string]PID{}}
}

// AddNode makes the init process of a node, which is RUNNING at once.
func (t *Table) AddNode(node string) (PID, error) {
	if _, exists := t.initByNode[node]; exists {
		return 0, ErrNode
	}
	p, err := t.add(nil, node, "init")
	if err != nil {
		return 0, err
	}
	p.State = Running
	t.initByNode[node] = p.PID
	return p.PID, nil
}

// Init returns the init process of a node, 0 if there is no such node.
func (t *Table) Init(node string) PID { return t.initByNode[node] }

func (t *Table) add(parent *Process, node, name string) (*Process, error) {
	if t.liveCount >= t.opts.Max {
		return nil, ErrFull
	}
	p := &Process{PID: t.nextPID, Group: t.nextPID, Node: node, Name: name, State: New}
	if parent != nil {
		p.Parent = parent.PID
		p.Group = parent.Group
		parent.Children = append(parent.Children, p.PID)
	}
	t.nextPID++
	t.liveCount++
	t.procs[p.PID] = p
	return p, nil
}

// Fork makes a NEW child of parent, in its group, and on its node unless node is given. A child of init starts a group
// of its own.
func (t *Table) Fork(parent PID, node, name string) (PID, error) {
	p, err := t.findAlive(parent)
	if err != nil {
		return 0, err
	}
	node = cmp.Or(node, p.Node)
	if _, exists := t.initByNode[node]; !exists {
		return 0, ErrNode
	}

	c, err := t.add(p, node, name)
	if err != nil {
		return 0, err
	}
	if t.isInit(p) {
		c.Group = c.PID
	}
	return c.PID, nil
}

// Find returns a process. ErrNoProcess means that it never existed or is forgotten.
func (t *Table) Find(pid PID) (Process, error) {
	p := t.procs[pid]
	if p == nil {
		return Process{}, ErrNoProcess
	}
	c := *p
	c.Children = slices.Clone(p.Children)
	c.Pending = slices.Clone(p.Pending)
	return c, nil
}

func (t *Table) findAlive(pid PID) (*Process, error) {
	p := t.procs[pid]
	switch {
	case p == nil:
		return nil, ErrNoProcess
	case !p.Alive():
		return p, ErrEnded
	}
	return p, nil
}

func (t *Table) isInit(p *Process) bool { return t.initByNode[p.Node] == p.PID }

// Move changes a state: NEW -> READY -> RUNNING -> READY or WAITING, WAITING -> READY. A stopped process cannot become
// RUNNING.
func (t *Table) Move(pid PID, to State) error {
	p, err := t.findAlive(pid)
	switch {
	case err != nil:
		return err
	case !slices.Contains(allowedMoves[p.State], to):
		return ErrMove
	case to == Running && p.Stopped:
		return ErrStopped
	}
	p.State = to
	return nil
}

// Exit ends a process with a status. It is a ZOMBIE until its parent waits for it, and its children go to init.
func (t *Table) Exit(pid PID, status int) error {
	p, err := t.findAlive(pid)
	switch {
	case err != nil:
		return err
	case t.isInit(p):
		return ErrInit
	}
	t.makeZombie(p, status)
	return nil
}

// makeZombie makes a living process a zombie, and reaps it if its parent is init.
func (t *Table) makeZombie(p *Process, status int) {
	p.State = Zombie
	p.Status = status
	p.Stopped = false
	p.Pending = nil
	for _, id := range p.Children {
		t.adopt(t.procs[id])
	}
	p.Children = nil
	if parent := t.procs[p.Parent]; t.isInit(parent) {
		t.reap(parent, p)
	}
}

// reap removes a zombie. The parent may be gone.
func (t *Table) reap(parent, p *Process) {
	if parent != nil {
		parent.Children = slices.DeleteFunc(parent.Children, func(id PID) bool { return id == p.PID })
	}
	p.State = Terminated
	t.liveCount--
	t.terminatedPIDs = append(t.terminatedPIDs, p.PID)
	if len(t.terminatedPIDs) > t.opts.Keep {
		delete(t.procs, t.terminatedPIDs[0])
		t.terminatedPIDs = t.terminatedPIDs[1:]
	}
}

// Wait takes the exit status of a child that has ended. Child 0 means any child, the first-born of them. ErrNoChild
// means that none has ended yet.
func (t *Table) Wait(parent, child PID) (PID, int, error) {
	p, err := t.findAlive(parent)
	if err != nil {
		return 0, 0, err
	}
	if child != 0 && !slices.Contains(p.Children, child) {
		return 0, 0, ErrNotChild
	}
	for _, id := range p.Children {
		if c := t.procs[id]; c.State == Zombie && (child == 0 || child == id) {
			t.reap(p, c)
			return id, c.Status, nil
		}
	}
	return 0, 0, ErrNoChild
}

// SetGroup moves a process into the group of another. If group is pid it starts a new group.
func (t *Table) SetGroup(pid, group PID) error {
	p, err := t.findAlive(pid)
	if err != nil {
		return err
	}
	if t.isInit(p) {
		return ErrInit
	}
	if group != pid && len(t.Group(group)) == 0 {
		return ErrNoProcess
	}
	p.Group = group
	return nil
}

// Terminate ends a process and all its living descendants, children before parents. It returns them in that order.
func (t *Table) Terminate(pid PID) ([]PID, error) {
	p, err := t.findAlive(pid)
	switch {
	case err != nil:
		return nil, err
	case t.isInit(p):
		return nil, ErrInit
	}

	var ended []PID
	var endSubtree func(p *Process)
	endSubtree = func(p *Process) {
		// The list is copied, because a child that ends may change the children of its parent.
		for _, id := range slices.Clone(p.Children) {
			endSubtree(t.procs[id])
		}
		if p.Alive() {
			t.makeZombie(p, StatusKill)
			ended = append(ended, p.PID)
		}
	}
	endSubtree(p)
	return ended, nil
}

// RemoveNode ends all processes of a node that is gone, with its init. Their children on other nodes go to the init of
// their node; their parents on other nodes learn of the end by Wait.
func (t *Table) RemoveNode(node string) ([]PID, error) {
	if _, exists := t.initByNode[node]; !exists {
		return nil, ErrNode
	}

	delete(t.initByNode, node)
	var nodePIDs []PID
	for _, id := range t.sortedPIDs() {
		if p := t.procs[id]; p.Node == node && p.State != Terminated {
			nodePIDs = append(nodePIDs, id)
		}
	}

	for _, id := range nodePIDs {
		p := t.procs[id]
		for _, child := range p.Children {
			if c := t.procs[child]; c.Node != node {
				t.adopt(c)
			}
		}
		if p.Alive() {
			p.Status = StatusKill
		}
		p.State = Zombie
		p.Children = nil
		p.Stopped = false
		p.Pending = nil
	}

	// Reaping needs a second pass, because only now are all parents on this node marked as ended.
	for _, id := range nodePIDs {
		p := t.procs[id]
		if parent := t.procs[p.Parent]; parent == nil || !parent.Alive() || t.isInit(parent) {
			t.reap(parent, p)
		}
	}
	return nodePIDs, nil
}

// adopt gives p, whose parent is gone, to the init of its node.
func (t *Table) adopt(p *Process) {
	adopter := t.procs[t.initByNode[p.Node]]
	if adopter != nil {
		p.Parent = adopter.PID
		adopter.Children = append(adopter.Children, p.PID)
	}
	if p.State == Zombie { // the zombie may be on a node that is gone
		t.reap(adopter, p)
	}
}

// Group returns the living members of a group by number.
func (t *Table) Group(group PID) (members []PID) {
	for _, id := range t.sortedPIDs() {
		if p := t.procs[id]; p.Group == group && p.Alive() {
			members = append(members, id)
		}
	}
	return members
}

// List returns all known processes by number.
func (t *Table) List() []Process {
	list := make([]Process, 0, len(t.procs))
	for _, id := range t.sortedPIDs() {
		p, err := t.Find(id)
		if err == nil {
			list = append(list, p)
		}
	}
	return list
}

func (t *Table) sortedPIDs() []PID { return slices.Sorted(maps.Keys(t.procs)) }
