package drive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/cluster/statelog"
	"dfs/fs/drive/message"
	"dfs/fs/meta"
	"dfs/fs/vfs/locking"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/procstat"
)

// RenewSessionIfEnded begins a new session when this one has ended. An error means that another process runs as the
// same peer.
func (d *Mount) RenewSessionIfEnded(ctx context.Context, renewed func(session uint64)) error {
	if !d.Store.Session.Begun.Load() {
		return nil
	}
	// Before the start, the last daemon's journal must be replayed first.
	mayBeginJournal := d.Delegations != nil && d.Started.Load()
	session := d.Store.Session
	openCtx, cancel := context.WithTimeout(ctx, statelog.OpenTimeout)
	defer cancel()

	sessions, err := d.Store.Sessions()
	if err != nil {
		if !errors.Is(err, statelog.ErrFetching) {
			d.Log.Error("cannot read the sessions", "err", err)
		}
		return nil
	}
	if slices.ContainsFunc(sessions, func(s state.Session) bool { return s.ID == session.ID.Load() }) {
		session.Asked = time.Time{}
		d.regainLocks(openCtx)
		if mayBeginJournal && !d.Delegations.HasJournal(session.ID.Load()) {
			if err := d.beginJournal(openCtx); err != nil {
				d.Log.Warn("cannot register the journal yet", "err", err)
			}
		}
		return nil
	}
	if slices.ContainsFunc(sessions, func(s state.Session) bool {
		return s.Peer == d.ID.ID() && s.Incarnation > session.Number
	}) {
		return fault.Advise(fault.New("session", fault.Refused,
			"another machine runs as this peer by now: the machine was cloned, or its data directory copied"),
			"on the copy: %s", d.Data.RejoinAdvice())
	}

	// After the last request, this peer's state needs some time to show the new session.
	if _, member := d.Roster.Member(d.ID.ID()); !member || time.Since(session.Asked) < statelog.OpenRetryDelay {
		return nil
	}

	d.Log.Warn("the session ended during a long absence; a new one begins")
	id := statelog.RandomSession()

	// The incarnation must grow, even if the clock was set back.
	session.Number = max(session.Number+1, uint64(time.Now().UnixNano()))
	session.Asked = time.Now()
	session.ID.Store(id)
	renewed(id)
	d.Driver.SetSession(id)
	if d.FS != nil {
		d.FS.RenewSession(id)
		d.Delegations.SetSession(id)
	}

	open := state.OpenSession{Peer: d.ID.ID(), Incarnation: session.Number}
	raw, err := d.Store.Group.RenewSession(openCtx, id, state.Encode(open))
	if err == nil {
		_, err = state.DecodeResult(raw)
	}
	if errors.Is(err, fault.Busy) { // its entry was full
		_, err = d.Store.Propose(openCtx, open)
	}

	if err == nil {
		d.regainLocks(openCtx)
	}
	if err == nil && mayBeginJournal {
		err = d.beginJournal(openCtx)
	}
	if err != nil {
		d.Log.Warn("cannot open the session yet", "err", err)
	}
	return nil
}

// regainLocks enters the locks in the log that programs have held during an absence, or reports their loss.
func (d *Mount) regainLocks(ctx context.Context) {
	if d.FS == nil {
		return
	}

	lost := d.FS.Locks().Reclaim(ctx)
	if lost.Why == nil {
		return
	}
	loss := d.describeLockLoss("it was offline")
	files := d.describeLockedFiles(lost.Files)
	d.Log.Warn(loss, "why", lost.Why)
	d.Events.Add("locks lost", loss, "files", files)
}

// describeLockedFiles returns the paths of the first files, for the event "locks lost".
func (d *Mount) describeLockedFiles(files []meta.Ino) string {
	const pathsMax = 10
	var paths []string
	for _, ino := range files[:min(len(files), pathsMax)] {
		paths = append(paths, d.pathOf(ino))
	}
	if len(files) > pathsMax {
		paths = append(paths, fmt.Sprintf("and %d more", len(files)-pathsMax))
	}
	return strings.Join(paths, ", ")
}

// describeLockLoss returns the text of the event "locks lost".
func (d *Mount) describeLockLoss(while string) string {
	text := "programs on this machine have lost their file locks while " + while + "; restart them"
	var names []string
	for _, p := range d.FS.Locks().ReportFenced() {
		names = append(names, fmt.Sprintf("%q (process %d)", p.Name, p.ID))
	}
	if len(names) > 0 {
		text += "; until then, these and their children cannot change the directories of their locked files: " +
			strings.Join(names, ", ")
	}
	return text
}

// fenceEvents returns locking.Options.FenceRefused.
func (d *Mount) fenceEvents() func(procstat.Process, meta.Ino) {
	limiter := fileEventLimiter{lastRaised: map[meta.Ino]time.Time{}}
	return func(p procstat.Process, locked meta.Ino) {
		if limiter.allow(locked) {
			d.Events.Add("locks lost", fmt.Sprintf("%q (process %d) has lost a file lock, or bytes under it, and "+
				"cannot change that file's directory; restart it", p.Name, p.ID), "file", d.pathOf(locked))
		}
	}
}

// mayReserve implements locking.Options.MayReserve.
func (d *Mount) mayReserve() bool {
	_, leased := d.Driver.LeaseUntil()
	return leased && d.Roster.Role() != cluster.Reader
}

var _ locking.SessionHistory = (*MetaStore)(nil)

// SessionEnd implements locking.SessionHistory.
func (s *MetaStore) SessionEnd(session uint64) (index uint64, silent bool, err error) {
	err = s.ReadFacts(func(v state.View) (err error) {
		index, silent, err = v.SessionEnd(session)
		return err
	})
	return index, silent, err
}

// CanReclaim implements locking.SessionHistory. An early mount grants shared locks also below the floor. Below
// level.Homes it must not, because the locks of old programs leave no record there.
func (s *MetaStore) CanReclaim() bool { return s.Machine.Level() >= level.Homes }

// LeaderReport returns this peer's report to the leader. It reads the mount's progress before the list of open files,
// so that the list is complete as of that progress.
func (d *Mount) LeaderReport(synced, dropped uint64, leaving bool) message.PeerReport {
	report := message.PeerReport{
		Session:   d.Store.Session.ID.Load(),
		Acked:     d.Driver.Acked().Prefix,
		Synced:    synced,
		Confirmed: dropped,
		Mounted:   d.FS != nil,
	}
	if d.FS != nil {
		report.Held, report.Acked = d.FS.ReportOrphans(report.Acked)
		if len(report.Held) > message.HeldMax {
			report.Held = nil
			report.Many = true
		}
		report.Owes = leaving && (d.hasUnsent() || d.DescribeUnrescued() != "")
	}
	return report
}

// Watch does the regular checks of the mount. It lets the state drop the views that the kernel no longer needs.
func (d *Mount) Watch() {
	d.Store.Machine.SetFloor(d.Driver.Floor())
	d.watchMounts()
	d.watchIdle()
	d.watchWaking()
	d.watchCutOff()
}
