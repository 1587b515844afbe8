//go:build linux

package home

import (
	"cmp"
	"io/fs"
	"time"

	"dfs/cluster/admin"
)

// This file has the programs of undoFixture that keep the previous contents beside the file.

func (f *trackedFile) backupPath() string { return f.path + ".bak" }

// moveAside saves like sed -i.bak.
func (op saveOperation) moveAside() error {
	return cmp.Or(op.create(op.path+"@"), op.Rename(op.path, op.backupPath(), 0), op.Rename(op.path+"@", op.path, 0))
}

var blenderStyle = saveStyle{"Blender", movedAside, func(s saveOperation) error {
	return cmp.Or(ignoreErr(s.Unlink(s.backupPath()), fs.ErrNotExist), s.moveAside())
}}

func (u *undoFixture) removeBackup(f *trackedFile) {
	u.Logf("%s: rm", f.backupPath())
	f.endBackup(u.runProgram(func(m Mount) error { return ignoreErr(m.Unlink(f.backupPath()), fs.ErrNotExist) }))
}

// saveLikeBlender saves four times in Blender's way, and returns to one of the first saves.
func (u *undoFixture) saveLikeBlender(interval time.Duration) {
	f := u.pickExistingFile()
	var moments []time.Time
	for range 4 {
		u.saveSmallDraft(f, blenderStyle)
		moments = append(moments, time.Now())
		u.idle(interval)
	}

	u.checkTrackedFiles()
	u.restoreAt(f.owner, f.path, pick(u.rng, moments[:2]...), f)
}

// noteRestoredBackup follows the restore of a folder, which treats a backup like any other file.
func (u *undoFixture) noteRestoredBackup(file *trackedFile, f admin.RestoredFile, during timeSpan) {
	_, data := u.statAndRead(file.backupPath())
	otherUser := annID + bobID - file.owner
	if u.canRead(otherUser, file.backupPath()) && !file.everShowed(otherUser, data) {
		u.reportMismatch("%s: user %d can read %s now", f.Path, otherUser, describeBytes(data))
	}

	if f.Aside == "" {
		file.endBackup(during)
		return
	}
	file.backup = nil
	u.moveOutOfFolder(file, string(f.Aside))
}
