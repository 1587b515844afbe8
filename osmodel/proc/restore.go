package proc

import (
	"errors"
	"slices"
)

// ErrTable means that Restore cannot make a table of these processes.
var ErrTable = errors.New("proc: these processes make no table")

// Next returns the number of the next process.
func (t *Table) Next() PID { return t.nextPID }

// Restore makes a table with these processes, as List returned them, and this Next. From then on, TERMINATED processes
// with the lowest numbers are forgotten first.
func Restore(opts Options, next PID, processes []Process) (*Table, error) {
	t := NewTable(opts)
	t.nextPID = next

	for _, p := range processes {
		if p.PID <= 0 || p.PID >= next || t.procs[p.PID] != nil || p.State < New || p.State > Terminated {
			return nil, ErrTable
		}

		c := p
		c.Children = slices.Clone(p.Children)
		c.Pending = slices.Clone(p.Pending)
		t.procs[p.PID] = &c
		switch {
		case p.State == Terminated:
			t.terminatedPIDs = append(t.terminatedPIDs, p.PID)
			continue
		case p.Parent == 0:
			if _, exists := t.initByNode[p.Node]; exists {
				return nil, ErrTable
			}
			t.initByNode[p.Node] = p.PID
		}
		t.liveCount++
	}

	for _, p := range t.procs {
		for _, id := range p.Children {
			if c := t.procs[id]; c == nil || c.Parent != p.PID {
				return nil, ErrTable
			}
		}
	}

	slices.Sort(t.terminatedPIDs)
	return t, nil
}
