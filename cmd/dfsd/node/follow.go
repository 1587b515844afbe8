package node

import (
	"errors"
	"log/slog"
	"slices"

	"dfs/blockstore/crypt"
	"dfs/cluster"
	"dfs/cluster/fault"
	"dfs/cluster/state"
	"dfs/fs/meta"
	"dfs/fs/repair"
)

// subscriber passes the changes of each log entry to the mount, to repair and to the list of members. It runs on the
// goroutine that applies the log.
type subscriber struct {
	log     *slog.Logger
	store   *store
	roster  *roster
	members *membership
	keys    *crypt.Ring
	claims  *repair.Claims
	mounted *mounted
	reached *reached

	entry []meta.Change // the changes of the present entry
}

var _ state.PrepareSubscriber = (*subscriber)(nil)

// Applied implements state.Subscriber.
func (f *subscriber) Applied(e state.Applied) {
	f.Prepared(e)
	for _, c := range e.Changes {
		switch what := c.What.(type) {
		case *meta.Change:
			f.claims.Applied(what)
			if f.mounted.delegations != nil {
				f.mounted.delegations.Applied(*what)
			}
		case *state.Facts:
			if f.mounted.fs != nil && slices.Contains(what.Ended, f.store.session.id.Load()) {
				// Other mounts may have the locks now. Drop them here before this mount can get a lease again.
				f.mounted.fs.LoseLocks()
			}
			if what.DataKeys {
				f.keys.Changed()
			}
			if what.Members || what.Absences {
				if err := f.readMembers(); err != nil {
					f.log.Error("cannot read the members", "err", err)
				}
			}
		}
	}
}

// Prepared implements state.PrepareSubscriber.
func (f *subscriber) Prepared(e state.Applied) {
	f.entry = f.entry[:0]
	if e.ShowsEarlier {
		f.entry = append(f.entry, meta.Change{Index: e.Index, ShowsEarlier: true})
	}
	for _, c := range e.Changes {
		if what, ok := c.What.(*meta.Change); ok {
			f.entry = append(f.entry, *what)
		}
	}
	if len(f.entry) == 0 {
		f.entry = append(f.entry, meta.Change{Index: e.Index})
	}
}

// Reset implements state.Subscriber. The group calls reset instead.
func (*subscriber) Reset(uint64) {}

// applied is called after each entry, in order, also after entries without proposals.
func (f *subscriber) applied(index uint64) {
	cs := f.entry
	f.entry = f.entry[:0]
	if len(cs) == 0 {
		cs = []meta.Change{{Index: index}}
	}
	f.mounted.driver.Applied(cs...)
	if f.mounted.fs != nil {
		f.mounted.fs.Applied(cs...)
	}
	f.reached.grow(index)
}

// prepared is called after the next entry was prepared.
func (f *subscriber) prepared(id uint64) {
	f.mounted.driver.Prepared(id, f.entry...)
	f.entry = f.entry[:0]
}

// reset is called after a snapshot was installed.
func (f *subscriber) reset(index uint64) {
	f.entry = nil
	f.store.session.skips.Add(1)
	f.keys.Changed()
	f.claims.Reset()
	if err := f.readMembers(); err != nil {
		f.log.Error("cannot read the members", "err", err)
	}
	if f.mounted.delegations != nil {
		if err := f.mounted.delegations.Reset(); err != nil {
			f.log.Error("cannot load directory delegations", "err", err)
		}
	}
	if f.mounted.fs != nil {
		err := f.store.facts(func(v state.View) error { _, err := v.Session(f.store.session.id.Load()); return err })
		if errors.Is(err, fault.NotExist) {
			f.mounted.fs.LoseLocks()
		}
	}
	f.mounted.driver.Reset(index)
	if f.mounted.fs != nil {
		f.mounted.fs.Reset()
	}
	f.reached.grow(index)
}

// readMembers updates the roster from the state.
func (f *subscriber) readMembers() error {
	var ms []cluster.Member
	var absences map[cluster.PeerID]state.Absence
	err := f.store.facts(func(v state.View) (err error) {
		if ms, err = v.Members(); err == nil {
			absences, err = v.Absences()
		}
		return err
	})
	if errors.Is(err, errFetching) || err == nil &&
		len(ms) == 0 { // this peer has just joined, and the answer to its join request is newer
		return nil
	}
	if err != nil {
		return err
	}
	f.roster.setMembers(f.store.machine.Applied(), ms)
	f.roster.setAbsences(absences)
	f.members.watchMembership(ms)
	return nil
}

// owes reports whether this mount has changes that are not in the log yet.
func (d *mounted) owes() bool {
	return !d.redone.Load() || d.fs.AnyUnflushed() || d.delegations.Status().Queue > 0
}

// onLeaseLost is called when this mount's lease was lost.
func (d *mounted) onLeaseLost() {
	if d.fs != nil {
		d.fs.LoseDelegations()
	}
}

// opened returns the files that programs have open in the mount.
func (d *mounted) opened() []meta.Ino {
	if d.fs == nil {
		return nil
	}
	return d.fs.Opened()
}
