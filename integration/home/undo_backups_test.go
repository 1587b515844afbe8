//go:build linux

package home

import (
	"cmp"
	"io/fs"
	"time"

	"dfs/cluster/admin"
)

// This file has the programs of a study that keep the previous contents beside the file.

func (p *paper) backupPath() string { return p.path + ".bak" }

// moveAside saves like sed -i.bak.
func (s saving) moveAside() error {
	return cmp.Or(s.create(s.path+"@"), s.Rename(s.path, s.backupPath(), 0), s.Rename(s.path+"@", s.path, 0))
}

var blender = style{"Blender", movedAside, func(s saving) error {
	return cmp.Or(except(s.Unlink(s.backupPath()), fs.ErrNotExist), s.moveAside())
}}

func (s *study) removeBackup(p *paper) {
	s.Logf("%s: rm", p.backupPath())
	p.endBackup(s.program(func(m Mount) error { return except(m.Unlink(p.backupPath()), fs.ErrNotExist) }))
}

// sculpt saves four times in Blender's way, and returns to one of the first saves.
func (s *study) sculpt(between time.Duration) {
	p := s.existing()
	var moments []time.Time
	for range 4 {
		s.saveNote(p, blender)
		moments = append(moments, time.Now())
		s.idle(between)
	}

	s.checkPapers()
	s.restoreAt(p.owner, p.path, pick(s.dice, moments[:2]...), p)
}

// noteRestoredBackup follows the restore of a folder, which treats a backup like any other file.
func (s *study) noteRestoredBackup(p *paper, f admin.RestoredFile, during period) {
	_, data := s.look(p.backupPath())
	stranger := annID + bobID - p.owner
	if s.canRead(stranger, p.backupPath()) && !p.everShowed(stranger, data) {
		s.mismatch("%s: user %d can read %s now", f.Path, stranger, sketch(data))
	}

	if f.Aside == "" {
		p.endBackup(during)
		return
	}
	p.backup = nil
	s.putAway(p, string(f.Aside))
}
