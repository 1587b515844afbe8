package node

import (
	"context"
	"errors"

	"dfs/cluster/clock"
	"dfs/fs/delegate/journal"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// beginJournal records this daemon's journal in the state.
func (d *mounted) beginJournal(ctx context.Context) error {
	return d.delegations.Begin(ctx, d.session.id.Load())
}

// redo replays the changes that this peer's last daemon had journalled and not logged when it died. It waits for the
// cluster. After an error the drive must not be served: the remaining changes would be replayed later, over newer ones.
func (d *mounted) redo(ctx context.Context) error {
	if files := d.journal.Damaged(); len(files) > 0 {
		const loss = "changes that were not synced before the last daemon died may be lost"
		d.log.Error("the journal is damaged, and is put aside: "+loss, "dir", d.data.at("journal"), "files", files)
		d.events.add("journal damaged", loss)
	}
	if len(d.undone) > 0 {
		skip, err := d.revoked(ctx)
		if err != nil {
			return err
		}
		if err := d.delegations.Redo(ctx, d.undone, d.fs, skip); err != nil {
			return err
		}
		d.undone = nil
	}
	if err := d.journal.Forget(); err != nil { // keep the files but do not replay them, because the state forbids it
		d.log.Warn("cannot delete redone journal files", "dir", d.data.at("journal"), "err", err)
	}
	d.redone.Store(true)
	return d.forgetJournals(ctx)
}

// revoked is vfs.Revoked for the journals of earlier daemons.
func (d *mounted) revoked(ctx context.Context) (func(journal.Record) bool, error) {
	v, err := d.fetched(ctx)
	if err != nil {
		return nil, err
	}
	defer v.Close()
	return vfs.Revoked(d.undone, v)
}

// fetched returns the newest state, as soon as there is one.
func (d *mounted) fetched(ctx context.Context) (*meta.Image, error) {
	for {
		v, err := d.store.newest()
		if !errors.Is(err, errFetching) || ctx.Err() != nil {
			return v, err
		}
		clock.Sleep(ctx, sessionPoll)
	}
}

// forgetJournals deletes the records of this peer's earlier journals from the state. They have nothing left to replay.
func (d *mounted) forgetJournals(ctx context.Context) error {
	v, err := d.fetched(ctx)
	if err != nil {
		return err
	}
	all, err := v.Journals()
	v.Close()
	for _, j := range all {
		if err == nil && j.Peer == d.id.ID() && j.Session != d.session.id.Load() {
			err = d.delegations.Forget(ctx, j.Session)
		}
	}
	return err
}

// endJournal deletes the record of this daemon's journal from the state, if the log includes all its changes.
func (d *mounted) endJournal() {
	ctx, cancel := context.WithTimeout(context.Background(), flushWithin)
	defer cancel()
	if err := d.delegations.End(ctx); err != nil {
		d.log.Info("the journal is not closed in the state; the next start does it", "err", err)
	}
}
