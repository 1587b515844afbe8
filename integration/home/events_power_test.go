//go:build linux

package home

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"dfs/cluster/admin"
)

// plugIsPulled cuts the power of one machine. The others have the bytes that it has not synced, but not its journal.
func plugIsPulled(s *story) {
	m := s.anyone()
	s.busy(func() {
		s.weather.trouble()
		s.victim([]*Machine{m})
		s.CutPower(m)
		start := s.isOff(m, m.Start)
		time.Sleep(s.absence())
		start()
	})
	s.doubtUnsynced()
}

// blackout cuts all power just after a sync. A file that was only closed may be lost, but not silently.
func blackout(s *story) {
	m, dir, data := s.anyone(), s.newName("/unsaved"), s.dice.bytes(50*kiB)
	path := dir + "/file"
	s.Must(s.anyone().Use(func(d Mount) error { return cmp.Or(d.Mkdir(dir), d.SyncDir(dir)) }))
	create := func(e editor) error { return e.createWith(e.dice.bytes(50 * kiB)) }
	for range 3 {
		s.Must(s.guest().session(m, s.fullestFolder(), true, pick(s.dice, create, editor.change)))
	}
	s.Must(m.Use(func(d Mount) error { return d.Create(path, func(f File) error { return f.WriteAt(data, 0) }) }))
	s.CutPower(s.members...)
	s.startAll()
	for _, m := range s.members {
		s.Await(m.Name+" serves", m.Ready)
	}
	s.Await(path+" can be read, or fsck names it", func() error {
		seen, err := read(s.fastest(), dir)
		if err == nil && !bytes.HasPrefix(data, seen["file"].data) {
			s.Failf("%s has bytes that were never written", path)
		}
		named := func(d admin.DamagedFile) bool { return d.Path == path }
		if err != nil && slices.ContainsFunc(s.fsck().Damaged, named) {
			s.Logf("%s is lost", path)
			return nil
		}
		return err
	})
	s.discard(dir)
}
