package proc

import (
	"slices"
)

// Catch sets whether the program of pid handles TERM itself.
func (t *Table) Catch(pid PID, catches bool) error {
	p, err := t.findAlive(pid)
	if err == nil {
		p.Catches = catches
	}
	return err
}

// Take gives the program of pid its oldest pending signal. It returns false if there is none or the process is stopped.
func (t *Table) Take(pid PID) (Signal, bool) {
	p, err := t.findAlive(pid)
	if err != nil || p.Stopped || len(p.Pending) == 0 {
		return "", false
	}
	s := p.Pending[0]
	p.Pending = p.Pending[1:]
	return s, true
}

// Signal sends s to a process, without its children: see Terminate. A stopped process handles TERM after CONT, and KILL
// at once.
func (t *Table) Signal(pid PID, s Signal) error {
	p, err := t.findAlive(pid)
	switch {
	case err != nil:
		return err
	case t.isInit(p):
		return ErrInit
	}
	return t.deliver(p, s)
}

func (t *Table) deliver(p *Process, s Signal) error {
	switch s {
	case Stop:
		p.Stopped = true
		if p.State == Running {
			p.State = Ready
		}

	case Cont:
		p.Stopped = false
		if slices.Contains(p.Pending, Term) && !p.Catches {
			t.makeZombie(p, StatusTerm)
		}

	case Term:
		switch {
		case p.Stopped || p.Catches:
			if !slices.Contains(p.Pending, Term) {
				p.Pending = append(p.Pending, Term)
			}
		default:
			t.makeZombie(p, StatusTerm)
		}

	case Kill:
		t.makeZombie(p, StatusKill)
	default:
		return ErrSignal
	}
	return nil
}

// SignalGroup sends s to every living member of a group.
func (t *Table) SignalGroup(group PID, s Signal) ([]PID, error) {
	members := t.Group(group)
	if len(members) == 0 {
		return nil, ErrNoProcess
	}
	for _, id := range members {
		p, err := t.findAlive(id)
		if err != nil || t.isInit(p) {
			continue
		}
		if err := t.deliver(p, s); err != nil {
			return nil, err
		}
	}
	return members, nil
}
