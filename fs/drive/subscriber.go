package drive

import (
	"errors"
	"log/slog"
	"slices"

	"dfs/blockstore/crypt"
	"dfs/cluster/member"
	"dfs/cluster/state"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/fault"
)

// LogSubscriber passes the changes of each log entry to the mount, to repair and to the list of members. It runs on the
// goroutine that applies the log.
type LogSubscriber struct {
	Log     *slog.Logger
	Store   *MetaStore
	Members *member.Membership
	Keys    *crypt.KeyRing
	Claims  *repair.MissingReplicaDetector
	Mounted *Mount

	entryChanges []meta.Change // the changes of the present entry
}

var _ state.PreCommitSubscriber = (*LogSubscriber)(nil)

// Applied implements state.Subscriber.
func (f *LogSubscriber) Applied(e state.AppliedEntry) {
	f.Prepared(e)
	f.Store.Forecast.Applied(e)

	for _, c := range e.Changes {
		switch what := c.What.(type) {
		case *meta.Change:
			f.Claims.Applied(what)
			if f.Mounted.Delegations != nil {
				f.Mounted.Delegations.Applied(*what)
			}
		case *state.ClusterChangeSummary:
			if session := f.Store.Session.ID.Load(); f.Mounted.FS != nil && slices.Contains(what.Ended, session) {
				// Other mounts may have the locks now. This mount must know that before it can get a lease again.
				f.Mounted.FS.Locks().SessionEnded(session)
			}
			if what.DataKeys {
				f.Keys.Invalidate()
			}
			if what.Members || what.Absences {
				if err := f.Members.ReadMembers(); err != nil {
					f.Log.Error("cannot read the members", "err", err)
				}
			}
		}
	}
}

// Prepared implements state.PreCommitSubscriber.
func (f *LogSubscriber) Prepared(e state.AppliedEntry) {
	f.entryChanges = f.entryChanges[:0]
	if e.ShowsEarlier {
		f.entryChanges = append(f.entryChanges, meta.Change{Index: e.Index, ShowsEarlier: true})
	}
	for _, c := range e.Changes {
		if what, ok := c.What.(*meta.Change); ok {
			f.entryChanges = append(f.entryChanges, *what)
		}
	}
	if len(f.entryChanges) == 0 {
		f.entryChanges = append(f.entryChanges, meta.Change{Index: e.Index})
	}
}

// Reset implements state.Subscriber. The group calls OnReset instead.
func (*LogSubscriber) Reset(uint64) {}

// OnApplied is called after each entry, in order, also after entries without proposals.
func (f *LogSubscriber) OnApplied(index uint64) {
	cs := f.entryChanges
	f.entryChanges = f.entryChanges[:0]
	if len(cs) == 0 {
		cs = []meta.Change{{Index: index}}
	}

	f.Mounted.queueEvents(cs)
	if f.Mounted.FS != nil {
		f.Mounted.FS.Applying(cs...)
	}
	f.Mounted.Driver.Applied(cs...)
	if f.Mounted.FS != nil {
		f.Mounted.FS.Applied(cs...)
		f.Mounted.notify(cs)
	}
	f.Store.Applied.Advance(index)
}

// OnPrepared is called after the next entry was prepared.
func (f *LogSubscriber) OnPrepared(id uint64) {
	if f.Mounted.FS != nil {
		f.Mounted.FS.Preparing(f.entryChanges...)
	}
	f.Mounted.Driver.Prepared(id, f.entryChanges...)
	f.entryChanges = f.entryChanges[:0]
}

// OnUnprepared is called if the prepared entry will not be applied.
func (f *LogSubscriber) OnUnprepared() {
	if f.Mounted.FS != nil {
		f.Mounted.FS.Unprepared()
	}
	f.Mounted.Driver.Unprepared()
}

// OnReset is called after a snapshot was installed.
func (f *LogSubscriber) OnReset(index uint64) {
	f.entryChanges = nil
	f.Store.Session.Snapshots.Add(1)
	f.Keys.Invalidate()
	f.Claims.Reset()

	if err := f.Members.ReadMembers(); err != nil {
		f.Log.Error("cannot read the members", "err", err)
	}
	if f.Mounted.Delegations != nil {
		if err := f.Mounted.Delegations.Reset(); err != nil {
			f.Log.Error("cannot load directory delegations", "err", err)
		}
	}

	if session := f.Store.Session.ID.Load(); f.Mounted.FS != nil && f.Store.Session.Begun.Load() {
		err := f.Store.ReadFacts(func(v state.View) error { _, err := v.Session(session); return err })
		if errors.Is(err, fault.NotExist) {
			f.Mounted.FS.Locks().SessionEnded(session)
		}
	}

	f.Mounted.Driver.Reset(index)
	f.Mounted.inotifyQueue.NoteLoss()
	if f.Mounted.FS != nil {
		f.Mounted.FS.Reset()
	}
	f.Store.Applied.Advance(index)
}
