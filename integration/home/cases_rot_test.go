//go:build linux

package home

import (
	"bytes"
	"fmt"
	"testing"

	"dfs/cluster/admin"
	"dfs/net/testenv"
)

// The first holder of an extent is removed, and another has a rotten block. That block is lost, but the last holder
// must be able to leave, and the rest of the file must stay.
func TestLastHolderCanLeaveAfterCorruptionAndRemoval(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	cases := []struct{ servers, holders, rotten int }{{3, 3, 1}, {5, 3, 2}, {3, 2, 1}, {3, 3, 2}, {4, 3, 1}, {5, 3, 1}}
	for _, c := range cases[:testenv.ByTier(1, 3, len(cases))] {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			Run(t, func(h *Home) { leaveAfterRotAndRemoval(h, c.servers, c.holders, c.rotten) })
		})
	}
}

func leaveAfterRotAndRemoval(h *Home, servers, holders, corruptShard int) {
	s := &scenario{Home: h, rng: newRandomSource(1), members: []*Machine{h.Add(serverHardware, nil)}}
	for len(s.members) < servers {
		s.members = append(s.members, h.Add(serverHardware, s.members[0]))
	}
	s.awaitHealth()

	film := s.rng.bytes(miB)
	s.Must(s.fastestServer().Use(func(d Mount) error { return d.SaveFile("/film", film) }))
	if holders == 3 {
		s.convertToStripes("/")
	}
	s.Await("the film has its layout", func() error {
		if e := extentsOf(s.fastestServer(), "/film")[0]; len(e.Replicas) != holders {
			return fmt.Errorf("%+v", e)
		}
		return nil
	})
	s.awaitHealth()

	extent := extentsOf(s.fastestServer(), "/film")[0]
	byID := map[string]*Machine{}
	for _, m := range s.members {
		status, err := m.Status()
		s.Must(err)
		byID[status.Self.ID] = m
	}

	holder := func(shard int) *Machine { return byID[extent.Replicas[shard].Peer] }
	if !holder(corruptShard).CorruptExtent(extent.ID[:len(extent.ID)-2]) { // the last byte is the number of a shard
		s.Failf("%s lacks the extent", holder(corruptShard))
	}

	holder(0).Crash()
	s.members = s.membersExcept(holder(0))
	s.removePeer(admin.RemoveAsk{Peer: holder(0).Name, ForceLost: true})
	s.leaveCluster(holder(holders - 1))

	// The new holder has no corrupt block, but a gap. It must be able to leave as well.
	extent = extentsOf(s.fastestServer(), "/film")[0]
	s.members = append(s.members, h.Add(serverHardware, s.members[0]))
	s.leaveCluster(holder(len(extent.Replicas) - 1))
	s.checkLosesOneBlock("/film", film)
}

// checkLosesOneBlock: fsck names the file, whose other bytes can be read.
func (s *scenario) checkLosesOneBlock(path string, data []byte) {
	if damaged := s.fsck().Damaged; len(damaged) != 1 {
		s.Failf("fsck names %+v", damaged)
	}

	lost := 0
	s.Must(s.fastestServer().Use(func(d Mount) error {
		return d.Open(path, func(f File) error {
			for off, part := 0, make([]byte, 64*kiB); off < len(data); off += len(part) {
				if _, err := f.ReadAt(part, off); err != nil {
					lost++
				} else if !bytes.HasPrefix(data[off:], part) {
					return fmt.Errorf("wrong bytes at %d", off)
				}
			}
			return nil
		})
	}))

	if lost < 1 || lost > 2 {
		s.Failf("%d parts of the file are lost, want one in each data shard at most", lost)
	}
}
