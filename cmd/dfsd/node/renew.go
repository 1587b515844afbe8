package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"dfs/cluster/fault"
	"dfs/cluster/state"
	"dfs/cmd/dfsd/node/message"
)

// keepSession begins a new session when this one has ended. An error means that another process runs as the same peer.
func (d *mounted) keepSession(ctx context.Context, renewed func(session uint64)) error {
	if !d.store.session.begun.Load() {
		return nil
	}
	// otherwise the last daemon's journal must be replayed first
	journal := d.delegations != nil && d.started.Load()
	i := d.store.session
	short, cancel := context.WithTimeout(ctx, openWithin)
	defer cancel()
	all, err := d.store.sessions()
	if err != nil {
		if !errors.Is(err, errFetching) {
			d.log.Error("cannot read the sessions", "err", err)
		}
		return nil
	}
	if slices.ContainsFunc(all, func(s state.Session) bool { return s.ID == i.id.Load() }) {
		i.asked = time.Time{}
		if journal && !d.delegations.Begun(i.id.Load()) {
			if err := d.beginJournal(short); err != nil {
				d.log.Warn("cannot register the journal yet", "err", err)
			}
		}
		return nil
	}
	if slices.ContainsFunc(all, func(s state.Session) bool { return s.Peer == d.id.ID() && s.Incarnation > i.number }) {
		return fault.Advise(fault.New("session", fault.Refused,
			"another machine runs as this peer by now: the machine was cloned, or its data directory copied"),
			"on the copy: %s", d.data.startOver())
	}
	if _, member := d.roster.member(d.id.ID()); !member || time.Since(i.asked) < openAgain {
		return nil
	}
	d.log.Warn("the session ended during a long absence; a new one begins")
	id := randomSession()
	i.number, i.asked = max(i.number+1, uint64(time.Now().UnixNano())), time.Now()
	i.id.Store(id)
	renewed(id)
	d.driver.Renew(id)
	if d.fs != nil {
		d.fs.Renew(id)
		d.delegations.Renew(id)
	}
	open := state.OpenSession{Peer: d.id.ID(), Incarnation: i.number}
	raw, err := d.store.group.Renew(short, id, state.Encode(open))
	if err == nil {
		_, err = state.DecodeResult(raw)
	}
	if errors.Is(err, fault.Busy) { // its entry was full
		_, err = d.store.propose(short, open)
	}
	if err == nil && journal {
		err = d.beginJournal(short)
	}
	if err != nil {
		d.log.Warn("cannot open the session yet", "err", err)
	}
	return nil
}

// note returns this peer's report to the leader. It reads the mount's progress before the list of open files, so that
// the list is complete as of that progress.
func (d *mounted) note(synced, dropped uint64, leaving bool) message.Note {
	w := message.Note{Session: d.store.session.id.Load(), Acked: d.driver.Acked().Prefix,
		Synced: synced, Confirmed: dropped, Mounted: d.fs != nil}
	if d.fs != nil {
		if w.Held = d.fs.OpenOrphans(); len(w.Held) > message.HeldMax {
			w.Held, w.Many = nil, true
		}
		w.Owes = leaving && d.owes()
	}
	return w
}

// watch does the regular checks of the mount. It lets the state drop the views that the kernel no longer needs.
func (d *mounted) watch() {
	d.store.machine.SetFloor(d.driver.Floor())
	d.watchMounts()
	d.watchCutOff()
}

// endWatch is called after the last call of watch.
func (d *mounted) endWatch() { d.mounts.Close() }
