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

// withSpareDisks returns the machines that have room for all files without their further disks.
func (s *story) withSpareDisks() []*Machine {
	return s.those(func(m *Machine) bool { return m.Disk > 0 && m.Capacity >= roomy })
}

func diskDies(s *story) {
	m := pick(s.dice, s.withSpareDisks()...)
	s.busy(func() {
		s.weather.trouble()
		s.victim([]*Machine{m}).UnplugDisk()
		time.Sleep(s.absence())
		m.RemoveDisk()
	})
}

func diskIsRemoved(s *story) { s.busy(pick(s.dice, s.withSpareDisks()...).RemoveDisk) }

// rotSome damages some of a machine's extents.
func (s *story) rotSome(m *Machine) {
	rotten := map[string]bool{}
	for _, f := range s.folders() {
		for _, name := range f.files.names() {
			for _, e := range extentsOf(m, f.at(name)) {
				if len(rotten) < 4 && len(e.Replicas) > 0 && !rotten[e.ID] && m.Rot(e.ID) {
					rotten[e.ID] = true
				}
			}
		}
	}
}

// healRot finds all rot, as the scrub would within two weeks, and waits until it is healed.
func (s *story) healRot() {
	s.Await("all rot is healed", func() error {
		switch found := s.fsck(); {
		case len(found.Damaged) > 0:
			s.Failf("the rot of one copy has damaged files: %+v", found.Damaged)
		case found.Bad > 0:
			return fmt.Errorf("%d replicas are bad", found.Bad)
		}
		return nil
	})
}

func oneCopyRots(s *story) {
	s.rotSome(pick(s.dice, s.those((*Machine).Stores)...))
	ordinaryDay(s)
	s.healRot()
}

// allCopiesRot is more than a layout survives. The file is lost, but not silently.
func allCopiesRot(s *story) {
	dir := s.newName("/doomed")
	data := s.dice.bytes(100 * kiB)
	path := dir + "/file"
	s.Must(s.anyone().Use(func(d Mount) error { return cmp.Or(d.Mkdir(dir), d.SaveFile(path, data)) }))

	s.awaitHealth()
	extent := extentsOf(s.fastest(), path)[0].ID
	for _, m := range s.those((*Machine).Stores) {
		m.Rot(extent)
	}

	for _, m := range s.members {
		if seen, err := read(m, dir); err == nil && !bytes.Equal(seen["file"].data, data) {
			s.Failf("%s reads rotten bytes without an error", m)
		}
	}

	if found := s.fsck().Damaged; len(found) != 1 || found[0].Path != path {
		s.Failf("fsck does not name %s, but %+v", path, found)
	}
	time.Sleep(noticedWithin)
	s.checkStatusWarns(s.members)
	s.discard(dir)
}

// fill writes until the drive is full. Only the trash may give way.
func fill(s *story) {
	dir := s.newName("/films")
	data := s.dice.bytes(4 * miB)
	s.busy(func() {
		s.weather.trouble()
		s.saveUntilFull(dir, data)
		time.Sleep(5 * time.Second)
	})

	s.discard(dir)
	s.awaitRoom()
	for _, f := range s.folders() {
		f.trash = nil
		f.removed = nil
	}
}

// saveUntilFull saves equal files in a new directory until the drive refuses one.
func (s *story) saveUntilFull(dir string, data []byte) {
	err := s.fastest().Use(func(d Mount) error {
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

func (s *story) awaitRoom() {
	s.Await("there is room again", func() error {
		for _, m := range s.members {
			if status, err := m.Status(); err != nil || status.Space == nil || status.Space.FreeBytes < 8*miB {
				return fmt.Errorf("%s: %+v, %v", m, status.Space, err)
			}
		}
		return nil
	})
}

// download lets another program fill a server's disks for a while. Nobody waits for room, so the trash must stay.
func download(s *story) {
	m := pick(s.dice, s.servers()...)
	s.weather.trouble()
	s.Logf("a download fills the disks of %s", m)
	emptySystem := m.disks.Fill(m.SystemDisk().dir, 120*miB) // with less than 96 MiB, the daemon stops
	emptyFurther := m.disks.Fill(m.FurtherDisk().dir, pick[int64](s.dice, 0, miB, 100*miB))
	time.Sleep(pick(s.dice, 10*time.Second, noticedWithin))

	s.Logf("the download is deleted")
	emptySystem()
	emptyFurther()
	s.awaitRoom()
}
