package drive

import (
	"cmp"
	"context"
	"time"

	"dfs/net/clock"
	"dfs/net/fault"
)

// Pauses between two tries of a rescue.
const (
	rescuePauseMin = 5 * time.Second
	rescuePauseMax = 5 * time.Minute
)

const afterPowerCut = "this machine went down before it had sent a file that was just closed; "

// RunRescue copies the bytes in unsealed journals of other boots into lost+found directories, beside the programs that
// use the mount. It returns when none are left, or ctx ends.
func (d *Mount) RunRescue(ctx context.Context) error {
	for pause := rescuePauseMin; ; pause = min(2*pause, rescuePauseMax) {
		sessions, err := d.Journal.Unsealed()
		for _, s := range sessions {
			err = cmp.Or(err, d.rescueSession(ctx, s))
		}
		if err == nil || ctx.Err() != nil {
			return nil
		}

		d.Log.Warn("bytes from before a power cut stay in the journal; trying again", "cause", fault.KindOf(err))
		if pause == rescuePauseMin {
			d.Events.Add("rescue waits", afterPowerCut+"its bytes stay on this machine until the drive takes them",
				"err", err)
		}
		if !clock.Sleep(ctx, pause) {
			return nil
		}
	}
}

// rescueSession handles one journal. The state knows it until the end, which keeps its extents from being swept.
func (d *Mount) rescueSession(ctx context.Context, session uint64) error {
	leftover, err := d.Journal.ReadUnsealed(session)
	if err != nil {
		return err
	}

	files, err := d.Delegations.UnsentFilesIn(leftover, d.FS)
	for _, s := range files { // after an error, another file may still fit
		if err := cmp.Or(ctx.Err(), d.FS.Writable()); err != nil {
			return err
		}
		err = cmp.Or(err, d.Journal.RescueOnce(session, s.Key, func() error {
			defer d.Delegations.ExposeUnsentBytes(s)()
			copyIno, partial, err := d.FS.Rescue(ctx, s.Ino, s.Label, s.Changes)
			if err == nil && copyIno != 0 {
				text := afterPowerCut + "its bytes are kept under another name, which dfsctl events shows there"
				if partial {
					text += "; they may be partial"
				}
				d.Events.Add("file rescued", text, "file", d.pathOf(copyIno), "original", d.pathOf(s.Ino))
			}
			return err
		}))
	}

	if err == nil {
		err = d.Delegations.ForgetJournal(ctx, session)
	}
	if err == nil {
		err = d.Journal.ForgetUnsealed(session)
	}
	return err
}

// DescribeUnrescued describes the files in the journal that wait for room or for a copy under another name, or returns
// "".
func (d *Mount) DescribeUnrescued() string {
	if d.FS == nil {
		return ""
	}
	if sessions, err := d.Journal.Unsealed(); len(sessions) > 0 || err != nil {
		return "files from before a power cut"
	}
	if d.Delegations.OwesCopies() || len(d.FS.PendingCopies()) > 0 {
		return "conflict copies"
	}
	if d.FS.JournalWaitsForRoom() {
		return "closed files"
	}
	return ""
}
