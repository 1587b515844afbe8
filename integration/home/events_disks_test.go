//go:build linux

package home

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"time"

	"dfs/net/fault"
)

// membersWithSpareDisk returns the machines that have room for all files without their extra disks.
func (s *scenario) membersWithSpareDisk() []*Machine {
	return s.membersWhere(func(m *Machine) bool { return m.Disk > 0 && m.Capacity >= roomyCapacity })
}

func failExtraDisk(s *scenario) {
	m := pick(s.rng, s.membersWithSpareDisk()...)
	s.runUnderLoad(func() {
		s.trouble.begin()
		s.pickVictim([]*Machine{m}).UnplugDisk()
		time.Sleep(s.randomAbsence())
		m.RemoveDisk()
	})
}

func removeExtraDisk(s *scenario) {
	s.runUnderLoad(pick(s.rng, s.membersWithSpareDisk()...).RemoveDisk)
}

// corruptSomeExtents damages some of a machine's extents.
func (s *scenario) corruptSomeExtents(m *Machine) {
	corrupted := map[string]bool{}
	for _, f := range s.folders() {
		for _, name := range f.files.names() {
			for _, e := range extentsOf(m, f.pathOf(name)) {
				if len(corrupted) < 4 && len(e.Replicas) > 0 && !corrupted[e.ID] && m.CorruptExtent(e.ID) {
					corrupted[e.ID] = true
				}
			}
		}
	}
}

// awaitCorruptionHealed finds all corruption, as the scrub would within two weeks, and waits until it is healed.
func (s *scenario) awaitCorruptionHealed() {
	s.Await("all rot is healed", func() error {
		switch report := s.fsck(); {
		case len(report.Damaged) > 0:
			s.Failf("the rot of one copy has damaged files: %+v", report.Damaged)
		case report.Bad > 0:
			return fmt.Errorf("%d replicas are bad", report.Bad)
		}
		return nil
	})
}

func corruptOneCopy(s *scenario) {
	s.corruptSomeExtents(pick(s.rng, s.membersWhere((*Machine).Stores)...))
	runNormalLoad(s)
	s.awaitCorruptionHealed()
}

// corruptAllCopies damages every copy of a file. The file is lost, but not silently.
func corruptAllCopies(s *scenario) {
	dir := s.newName("/doomed")
	data := s.rng.bytes(100 * kiB)
	path := dir + "/file"
	s.Must(s.randomMember().Use(func(d Mount) error { return cmp.Or(d.Mkdir(dir), d.SaveFile(path, data)) }))

	s.awaitHealth()
	extent := extentsOf(s.fastestServer(), path)[0].ID
	for _, m := range s.membersWhere((*Machine).Stores) {
		m.CorruptExtent(extent)
	}

	for _, m := range s.members {
		if seen, err := readDirFiles(m, dir); err == nil && !bytes.Equal(seen["file"].data, data) {
			s.Failf("%s reads rotten bytes without an error", m)
		}
	}

	if damaged := s.fsck().Damaged; len(damaged) != 1 || damaged[0].Path != path {
		s.Failf("fsck does not name %s, but %+v", path, damaged)
	}
	time.Sleep(noticedWithin)
	s.checkStatusWarns(s.members)
	s.discardDir(dir)
}

// fillUntilFull writes until the drive is full. Only the trash may be evicted.
func fillUntilFull(s *scenario) {
	dir := s.newName("/films")
	data := s.rng.bytes(4 * miB)
	s.runUnderLoad(func() {
		s.trouble.begin()
		s.saveUntilFull(dir, data)
		time.Sleep(5 * time.Second)
	})

	s.discardDir(dir)
	s.awaitRoom()
	for _, f := range s.folders() {
		f.trash = nil
		f.removed = nil
	}
}

// saveUntilFull saves equal files in a new directory until the drive refuses one.
func (s *scenario) saveUntilFull(dir string, data []byte) {
	err := s.fastestServer().Use(func(d Mount) error {
		err := d.Mkdir(dir)
		for err == nil {
			err = d.SaveFile(s.newName(dir+"/"), data)
		}
		return err
	})
	s.Logf("the drive is full: %v", err)
	if !errors.Is(err, fault.NoSpace) {
		s.Failf("a full drive must say so")
	}
}

func (s *scenario) awaitRoom() {
	s.Await("there is room again", func() error {
		for _, m := range s.members {
			if status, err := m.Status(); err != nil || status.Space == nil || status.Space.FreeBytes < 8*miB {
				return fmt.Errorf("%s: %+v, %v", m, status.Space, err)
			}
		}
		return nil
	})
}

// fillDisksExternally lets another program fill a server's disks for a while. Nobody waits for room, so the trash must
// stay.
func fillDisksExternally(s *scenario) {
	m := pick(s.rng, s.servers()...)
	s.trouble.begin()
	s.Logf("a download fills the disks of %s", m)
	freeSystemDisk := m.disks.Fill(m.SystemDisk().dir, 120*miB) // with less than 96 MiB, the daemon stops
	freeExtraDisk := m.disks.Fill(m.ExtraDisk().dir, pick[int64](s.rng, 0, miB, 100*miB))
	time.Sleep(pick(s.rng, 10*time.Second, noticedWithin))

	s.Logf("the download is deleted")
	freeSystemDisk()
	freeExtraDisk()
	s.awaitRoom()
}
