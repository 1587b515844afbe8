package sim

import (
	"errors"
	"slices"

	"dfs/fs/coherence"
	"dfs/fs/meta"
	"dfs/fs/writeback"
)

// With Options.Raft, and without Shared and Appends, the mounts take turns. One runs the program that writes, appends,
// truncates and changes the mode. The others read all the time, and must find a state of the model.

var errKilled = errors.New("the daemon has ended")

// turnProgram returns the program of m.
func (s *sim) turnProgram(m *mount) func() {
	var call pendingCall
	return func() {
		if call != nil && !call() {
			return
		}
		switch {
		case m != s.activeMount:
			call = m.observe()
		case s.killed:
			call = m.resume
		case s.chance(40):
			call = m.passTurn()
		default:
			call = s.nextCall(m)
		}
	}
}

// readCoherently reads the file in the state that coherence permits for its attributes, which every op changes. ok is
// false if the read must wait.
func (m *mount) readCoherently() (c fileContent, ok bool) {
	if m.daemon != nil && !m.updateView(coherence.NewRetriableObjectRead(coherence.Attr(m.ino))) {
		return c, false
	}
	return m.read()
}

// observe returns a call that reads the file on a mount that does not write, and expects a state of the model.
func (m *mount) observe() pendingCall {
	return func() bool {
		got, ok := m.readCoherently()
		if ok && !slices.Contains(m.model.states, got) {
			m.fail("mount %d finds\n\t%v, want one of\n\t%v", m.number, got, m.model.states)
		}
		return ok
	}
}

// resume reads which state the previous daemon has left, and returns false while it must wait. No op of that daemon is
// applied once the next session is open.
func (m *mount) resume() bool {
	if len(m.flushes) == 0 && !m.file.Idle() { // a conflict copy is not complete
		m.flush(writeback.FlushOptions{})
	}
	if !m.file.Idle() || !m.daemon.hasSession() || m.released.Prefix < m.core.Applied() {
		return false
	}
	if _, ok := m.readCoherently(); !ok {
		return false
	}
	m.compare(m)
	m.model.promise(m.model.newestNumber())
	m.killed = false
	return true
}

// passTurn commits all changes, and gives the turn to another mount when they are released.
func (m *mount) passTurn() pendingCall {
	return func() bool {
		if len(m.flushes) == 0 {
			m.flush(writeback.FlushOptions{})
		}
		if !m.file.Idle() {
			return false
		}
		if m.killed {
			return true // the program gets an error
		}
		m.model.promise(m.model.newestNumber())
		m.markClosed()
		m.activeMount = m.mounts[m.rng.IntN(len(m.mounts))]
		m.tracef("mount %d has the file", m.activeMount.number)
		return true
	}
}

// setattr changes attributes through the log, and returns the previous ones when the change is released. Meanwhile
// everything goes on but the programs.
func (d *daemon) setattr(op meta.SetAttr) (previous meta.Inode, err error) {
	m := d.mount
	core := d.Core
	v := m.newestView()
	previous, err = v.Stat(m.ino)
	v.Close()
	if err != nil {
		return previous, err
	}

	p := d.propose(meta.Encode(op))
	m.await("a change of attributes", nil, func() bool {
		if d.Core != core {
			err = errKilled
			return true
		}
		var res meta.Result
		res, err = meta.DecodeResult(p.result)
		return p.done && (err != nil || m.released.Has(res.Index))
	})
	return previous, err
}
