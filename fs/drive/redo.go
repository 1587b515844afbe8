package drive

import (
	"context"
	"errors"
	"slices"

	"dfs/cluster/statelog"
	"dfs/fs/delegate/journal"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock"
)

// beginJournal records this daemon's journal in the state.
func (d *Mount) beginJournal(ctx context.Context) error {
	return d.Delegations.BeginJournal(ctx, d.Store.Session.ID.Load())
}

// replayCtxKey marks the context of a replay. It may create conflict copies, although programs cannot change names yet.
type replayCtxKey struct{}

// replayJournals replays the changes that this peer's last daemon had journalled and not logged when it died. It waits
// for the cluster. After an error the drive must not be served: the remaining changes would be replayed later, over
// newer ones.
func (d *Mount) replayJournals(ctx context.Context) error {
	if files := d.Journal.Damaged(); len(files) > 0 {
		const loss = "changes that were not synced before the last daemon died may be lost"
		d.Log.Error("the journal is damaged, and is put aside: "+loss, "dir", d.Data.PartPath("journal"), "files",
			files)
		d.Events.Add("journal damaged", loss)
	}

	if len(d.unreplayedJournals) > 0 {
		skip, err := d.revokedRecords(ctx)
		if err != nil {
			return err
		}
		if err := d.Delegations.Redo(context.WithValue(ctx, replayCtxKey{}, true), d.unreplayedJournals, d.FS,
			skip); err != nil {
			return err
		}
		d.unreplayedJournals = nil
	}

	if err := d.Journal.Forget(); err != nil { // keep the files but do not replay them, because the state forbids it
		d.Log.Warn("cannot delete redone journal files", "dir", d.Data.PartPath("journal"), "err", err)
	}
	d.Early.replayPending.Store(false)
	return d.forgetJournals(ctx)
}

// revokedRecords is vfs.RevokedRecords for the journals of earlier daemons.
func (d *Mount) revokedRecords(ctx context.Context) (func(journal.Record) bool, error) {
	v, err := d.awaitFullView(ctx)
	if err != nil {
		return nil, err
	}
	defer v.Close()
	return vfs.RevokedRecords(d.unreplayedJournals, v)
}

// awaitFullView returns the newest state, as soon as there is one.
func (d *Mount) awaitFullView(ctx context.Context) (*meta.StateView, error) {
	for {
		v, err := d.Store.NewestFullView()
		if !errors.Is(err, statelog.ErrFetching) || ctx.Err() != nil {
			return v, err
		}
		clock.Sleep(ctx, statelog.SessionPoll)
	}
}

// forgetJournals deletes the records of this peer's earlier journals from the state. They have nothing left to replay.
// Those that wait for a rescue stay.
func (d *Mount) forgetJournals(ctx context.Context) error {
	unsealed, err := d.Journal.Unsealed()
	if err != nil {
		return err
	}

	v, err := d.awaitFullView(ctx)
	if err != nil {
		return err
	}

	journals, err := v.Journals()
	v.Close()
	for _, j := range journals {
		awaitsRescue := slices.Contains(unsealed, j.Session) || slices.Contains(unsealed, j.In)
		if err == nil && !awaitsRescue && j.Peer == d.ID.ID() && j.Session != d.Store.Session.ID.Load() {
			err = d.Delegations.ForgetJournal(ctx, j.Session)
		}
	}
	return err
}

// EndJournal deletes the record of this daemon's journal from the state, if the log includes all its changes.
func (d *Mount) EndJournal() {
	ctx, cancel := context.WithTimeout(context.Background(), statelog.EndTimeout)
	defer cancel()
	if err := d.Delegations.EndJournal(ctx); err != nil {
		d.Log.Info("the journal is not closed in the state; the next start does it", "err", err)
	}
}
