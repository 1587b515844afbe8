//go:build linux

package home

import (
	"cmp"
	"context"
	"fmt"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/net/caps"
	"dfs/net/testenv"
)

// runLargeLoss runs test in a home with a server and a desktop. A film with two copies has more extents than a healer's
// table. Only long runs have the time for the shipped caps.
func runLargeLoss(t *testing.T, test func(s *scenario, nas, desktop *Machine)) {
	extents := testenv.ByTier(300, 300, 80_000)
	if extents < 1000 {
		caps.Shrink(t)
	}
	Run(t, func(h *Home) {
		hw := serverHardware
		hw.Capacity = 8 * miB
		hw.Disk = vastCapacity
		s := newScenario(h, newRandomSource(1), hw, serverHardware)
		nas := s.members[0]

		s.Must(nas.Use(func(d Mount) error { return cmp.Or(d.Mkdir("/films"), d.Mkdir("/single")) }))
		s.mustSetLayout("/films", "unit=512")
		s.mustSetLayout("/single", "copies=1")
		s.Must(nas.Use(func(d Mount) error { return d.SaveFile("/films/film", s.rng.bytes(extents*512)) }))
		s.awaitHealth()
		test(s, nas, s.members[1])
	})
}

// awaitLoss waits until a machine counts exactly the extents of the film that it lacks.
func (s *scenario) awaitLoss(m *Machine, extents int) {
	s.Await("status tells the whole loss", func() error {
		status, err := m.Status()
		if r := status.Repair; err != nil || r.Here.Waiting != extents || r.UnreadableBytes < int64(extents)*512 {
			return fmt.Errorf("%+v, %v; want %d extents", r, err, extents)
		}
		return nil
	})
}

// loseDisk unplugs a disk while the other copies are out of reach, and returns the number of its extents.
func (s *scenario) loseDisk(nas, desktop *Machine) (extents int, plugIn func()) {
	desktop.Stop()
	plugIn = nas.UnplugDisk()
	time.Sleep(10 * time.Second)

	status, err := nas.Status()
	s.Must(err)
	if stored := status.Self.Disks[0].StoredBytes; stored > 0 {
		s.Failf("%d bytes are on the first disk", stored)
	}

	s.Must(nas.Use(func(d Mount) error {
		st, err := d.Stat("/films/film")
		extents = int(st.Size / 512)
		return err
	}))
	return extents, plugIn
}

func TestWritesBecomeDurableAfterLargeLoss(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runLargeLoss(t, func(s *scenario, nas, desktop *Machine) {
		extents, plugIn := s.loseDisk(nas, desktop)

		s.Must(nas.Use(func(d Mount) error { return d.SaveFile("/single/new", s.rng.bytes(100*kiB)) }))
		s.Await("the new file is durable", func() error { return errUnless(isDurable(nas, "/single/new")) })
		s.awaitLoss(nas, extents)

		plugIn()
		s.awaitLoss(nas, 0)
		desktop.Start()
		s.awaitHealth()
	})
}

func TestRotHealsAfterLargeLoss(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runLargeLoss(t, func(s *scenario, nas, desktop *Machine) {
		extents, _ := s.loseDisk(nas, desktop)
		s.members = s.membersExcept(desktop)
		s.removePeer(admin.RemoveAsk{Peer: desktop.Name, ForceLost: true})
		mustCtl(nas, func(ctx context.Context, n *node.Node) (admin.Disk, error) {
			return n.RemoveDisk(ctx, admin.DiskAsk{Path: nas.extraDiskDir(), ForceLost: true})
		})

		s.Add(serverHardware, nas)
		s.Must(nas.Use(func(d Mount) error { return d.SaveFile("/photo", s.rng.bytes(100*kiB)) }))
		s.Await("the photo is durable", func() error { return errUnless(isDurable(nas, "/photo")) })

		s.Must(errUnless(nas.CorruptExtent(extentsOf(nas, "/photo")[0].ID)))
		s.fsck()
		s.Await("the photo is healed", func() error {
			status, err := nas.Status()
			return cmp.Or(err, errUnless(status.Repair.Here.Healed == 1))
		})
		s.awaitLoss(nas, extents)
	})
}
