//go:build linux

package home

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"dfs/net/cluster"
	"dfs/net/memnet"
)

// A whole lab is costly, because each of its machines runs a daemon.
const (
	labServers      = 3
	labWorkstations = 27
)

var (
	labLink        = memnet.Link{Rate: 1e9, Delay: 50 * time.Microsecond}
	labServer      = Hardware{Capacity: 1 << 30, Link: labLink, Vote: cluster.VoteYes}
	labWorkstation = Hardware{Link: labLink}
)

// labFixture is three servers that store and vote, and workstations that do neither. All machines mount the drive.
type labFixture struct {
	*scenario
	workstations []*Machine
}

// runLab calls test with a healthy lab.
func runLab(t *testing.T, workstations int, test func(*labFixture)) {
	Run(t, func(h *Home) {
		first := h.Add(labServer, nil)
		for range labServers - 1 {
			h.Add(labServer, first)
		}
		l := &labFixture{scenario: &scenario{Home: h, members: slices.Clone(h.machines)}}
		l.Await("the servers vote", l.checkServersVote)

		for range workstations {
			l.workstations = append(l.workstations, h.Add(labWorkstation, first))
		}
		l.members = slices.Clone(h.machines)
		l.awaitHealth()
		test(l)
	})
}

// checkServersVote returns nil if all servers have a vote.
func (l *labFixture) checkServersVote() error {
	if s := l.members[0].daemon.Load().node.ClusterStatusReporter.Store.Group.Status(); len(s.Voters) != labServers ||
		s.Joint {
		return fmt.Errorf("%d voters", len(s.Voters))
	}
	return nil
}
