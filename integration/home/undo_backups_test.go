//go:build linux

package home

import (
	"cmp"
	"io/fs"
	"time"

	"dfs/cluster/admin"
)

// This file has the programs of undoFixture that keep the previous contents beside the file.

func (p *trackedFile) backupPath() string { return p.path + ".bak" }

// moveAside saves like sed -i.bak.
func (s saveOperation) moveAside() error {
	return cmp.Or(s.create(s.path+"@"), s.Rename(s.path, s.backupPath(), 0), s.Rename(s.path+"@", s.path, 0))
}

var blenderStyle = saveStyle{"Blender", movedAside, func(s saveOperation) error {
	return cmp.Or(ignoreErr(s.Unlink(s.backupPath()), fs.ErrNotExist), s.moveAside())
}}

func (s *undoFixture) removeBackup(p *trackedFile) {
	s.Logf("%s: rm", p.backupPath())
	p.endBackup(s.runProgram(func(m Mount) error { return ignoreErr(m.Unlink(p.backupPath()), fs.ErrNotExist) }))
}

// saveLikeBlender saves four times in Blender's way, and returns to one of the first saves.
func (s *undoFixture) saveLikeBlender(between time.Duration) {
	p := s.pickExistingFile()
	var moments []time.Time
	for range 4 {
		s.saveSmallDraft(p, blenderStyle)
		moments = append(moments, time.Now())
		s.idle(between)
	}

	s.checkTrackedFiles()
	s.restoreAt(p.owner, p.path, pick(s.rng, moments[:2]...), p)
}

// noteRestoredBackup follows the restore of a folder, which treats a backup like any other file.
func (s *undoFixture) noteRestoredBackup(p *trackedFile, f admin.RestoredFile, during timeSpan) {
	_, data := s.statAndRead(p.backupPath())
	stranger := annID + bobID - p.owner
	if s.canRead(stranger, p.backupPath()) && !p.everShowed(stranger, data) {
		s.reportMismatch("%s: user %d can read %s now", f.Path, stranger, describeBytes(data))
	}

	if f.Aside == "" {
		p.endBackup(during)
		return
	}
	p.backup = nil
	s.moveOutOfFolder(p, string(f.Aside))
}
