package member

import (
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"sync/atomic"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/blockstore/pool"
	"dfs/cluster/datadir"
	"dfs/cluster/events"
	"dfs/cluster/gossip"
	"dfs/cluster/level"
	"dfs/cluster/machine"
	"dfs/cluster/roster"
	"dfs/cluster/stage"
	"dfs/cluster/stall"
	"dfs/cluster/statelog"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/peer"
)

// StatusGossiper publishes this peer's reports by gossip, and receives the reports of the other peers.
type StatusGossiper struct {
	ID       cluster.PeerID
	Version  string
	Log      *slog.Logger
	Events   *events.RecentRing
	Data     *datadir.Dir
	State    *statelog.Client
	Roster   *roster.Roster
	Location *roster.OwnAddresses
	Net      *peer.Net
	Gossip   *gossip.Gossip
	Pool     *pool.Pool
	Started  *atomic.Bool // set when this peer serves

	Measure func() roster.GossipedPeerStatus // the condition of block store, tasks and disk
	Trash   func() int64                     // the room that the trash can give on this peer
	Failed  func() error                     // why the block store has stopped, or nil
	Awaits  func() bool                      // whether a missing disk may soon be back, with its room
	Round   func(context.Context) error      // called before each regular report; an error ends the daemon

	updateMu clock.Mutex // keeps an older measurement or hint from replacing a newer one

	lastTrouble  string // used only by Run: the last reported problem
	reportedFull bool   // used only by Run: the last report said that no more data fits
}

// Run reports this peer's condition regularly to the others. It must never wait for the block store,
// and not for long for the log, because everything that waits for these depends on presence.
func (g *StatusGossiper) Run(ctx context.Context) error {
	tick := clock.NewAlignedTicker(ctx, stage.CheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-g.Data.Stalls.Changed():
			g.publish()
			continue
		case <-tick.C:
		}
		if g.Roster.Tick() {
			g.Net.CloseDisallowed()
		}
		if err := g.Round(ctx); err != nil {
			return err
		}
		g.publish()
	}
}

// publish reports this peer's condition to the others, and logs its changes.
func (g *StatusGossiper) publish() {
	awaitsDisk := g.Awaits() // before the measurement, which may lack a disk that is just coming back
	selfStatus := g.Report()
	if self, _ := g.Roster.Member(g.ID); selfStatus.Trouble == "" && !self.NoStore && !awaitsDisk {
		g.reportFull(selfStatus.Capacity-selfStatus.Reserve-selfStatus.Stored+g.Trash(), selfStatus.Capacity)
	}
	g.reportTrouble(selfStatus.Trouble) // last, because the log may be a file on a disk that does not answer
}

// Report measures this peer's condition now, and gives it to the gossip and the roster.
func (g *StatusGossiper) Report() roster.GossipedPeerStatus {
	g.updateMu.Lock()
	defer g.updateMu.Unlock()
	selfStatus := g.measureSelf()
	report := gossip.PeerSelfReport{
		Free:     selfStatus.Free,
		Trouble:  selfStatus.Trouble,
		Stalled:  selfStatus.Stalled,
		Bad:      selfStatus.Bad,
		Damaged:  selfStatus.Damaged,
		Version:  g.Version,
		Stored:   selfStatus.Stored,
		Capacity: selfStatus.Capacity,
		Reserve:  selfStatus.Reserve,
		Load:     selfStatus.Load / float64(runtime.NumCPU()),
		NoLeader: g.lacksLeader(),
		Misses:   g.countMisses(),
		Work:     selfStatus.Work,
		Level:    level.Newest,
		Secrecy:  selfStatus.Secrecy,

		Surveying:  selfStatus.Surveying,
		Unverified: selfStatus.Unverified,
		ScrubLeft:  selfStatus.ScrubLeft,
		Allowance:  selfStatus.Allowance,
		Unreadable: uint64(selfStatus.Unreadable),

		DiskTrouble: selfStatus.DiskTrouble,
		Waits:       selfStatus.Waits,
		Volumes:     selfStatus.Volumes,
		Laggard:     g.slowMountID(),
	}

	report.SetAddrs(g.Location.Addrs())
	g.Gossip.SetReport(report)
	g.updateRoster(selfStatus)
	return selfStatus
}

// measureSelf measures this peer's condition.
func (g *StatusGossiper) measureSelf() roster.GossipedPeerStatus {
	h := g.Measure()
	h.Version = g.Version
	h.Seen = cluster.Alive
	h.Load = machine.Load()
	h.Free = g.Data.FreeForState()
	h.Trouble = g.describeTrouble(h.Free)
	h.Stalled = g.Data.Stalls.Stalled(g.ID)
	return h
}

// lacksLeader reports whether this peer does not reach the leader without a relay, or knows of none.
func (g *StatusGossiper) lacksLeader() bool {
	lead := g.State.Group.Status().Leader
	return g.Started.Load() && lead != g.ID && (lead.IsZero() || roster.LacksDirectLink(g.Net, lead))
}

// slowMountID returns gossip.PeerSelfReport.Laggard.
func (g *StatusGossiper) slowMountID() uint64 {
	id := g.State.Group.Status().Laggard
	if id.IsZero() || g.State.Machine.Level() < level.Everyday { // a leader also gossips below the floor
		return 0
	}
	return id.Raft()
}

// countMisses counts the members that others can hear and this peer cannot reach. Voters report the number, because
// they may be asked to lead these members.
func (g *StatusGossiper) countMisses() uint64 {
	v := g.Roster.View()
	self := v.Find(v.Self)
	return countUnreachable(v, func(id cluster.PeerID) bool {
		if self != nil && self.Voter {
			// An empty send opens the link, so that its silence is measured.
			g.Net.Send(id)
		}
		return roster.LacksDirectLink(g.Net, id)
	})
}

// reportTrouble logs a problem of this peer when it begins and when it ends.
func (g *StatusGossiper) reportTrouble(current string) {
	previous := g.lastTrouble
	g.lastTrouble, _, _ = strings.Cut(current, ":") // the details change all the time
	switch kind := "disk"; {
	case previous == g.lastTrouble:
	case current == "":
		g.Log.Info("the problem of this peer is solved")
		g.Events.Add(kind, "the problem of this peer is solved")
	default:
		g.Log.Error("this peer has a problem", "what", current)
		g.Events.Add(kind, current)
	}
}

// reportFull reports when this peer's room for data runs out, and when it has room again.
func (g *StatusGossiper) reportFull(room, capacity int64) {
	wasFull := g.reportedFull
	g.reportedFull = isFull(wasFull, room, capacity)
	switch {
	case g.reportedFull == wasFull:
	case g.reportedFull:
		g.Log.Warn("this peer is full and takes no more data")
		g.Events.Add("disk", "it is full and takes no more data")
	default:
		g.Log.Info("this peer has free space again")
		g.Events.Add("disk", "it has room again")
	}
}

// describeTrouble describes this peer's present problem, or returns "". free is the room on the disk of the state.
func (g *StatusGossiper) describeTrouble(free int64) string {
	if err := g.Failed(); err != nil {
		return "its block store has stopped: " + datadir.RootCause(err)
	}
	if g.Data.Stalls.Verdict() != stall.Well {
		return "its " + datadir.NoAnswer
	}
	if free > 0 && free < datadir.GrowReserve {
		return fmt.Sprintf("%s: %d MiB left", placement.TroubleNearlyFull, free>>20)
	}
	return ""
}

// UpdateHints updates the roster from the newest reports.
func (g *StatusGossiper) UpdateHints() {
	g.updateMu.Lock()
	defer g.updateMu.Unlock()
	g.updateRoster(g.measureSelf())
}

// Refresh renews the hints that are old because of a standby or a start.
func (g *StatusGossiper) Refresh(ctx context.Context) {
	if g.Gossip.Refresh(ctx) {
		g.UpdateHints()
	}
}

// updateRoster updates the roster from the newest reports, and from this peer's own condition.
func (g *StatusGossiper) updateRoster(selfStatus roster.GossipedPeerStatus) {
	hints := map[cluster.PeerID]roster.GossipedPeerStatus{}
	for id, h := range g.Gossip.Hints() {
		if h.Report.Addr != "" && id != g.ID {
			g.Roster.SetReportedAddrs(id, h.Report.Addrs()...)
		}
		if h.Reports > 0 {
			g.Pool.RecordReport(id, h.Report.Stored)
		}
		if id == g.ID {
			selfStatus.Work = h.Report.Work // as the other peers know it
		}

		// Older versions report a share of a capacity that their disk may not have.
		if roster.LevelOf(h) < level.Safety {
			h.Report.Reserve = 0
		}

		hints[id] = roster.GossipedPeerStatus{
			Seen:        h.Seen,
			Stored:      h.Report.Stored,
			Capacity:    h.Report.Capacity,
			Load:        h.Report.Load,
			Bad:         h.Report.Bad,
			Damaged:     h.Report.Damaged,
			Free:        h.Report.Free,
			Trouble:     h.Report.Trouble,
			NoLeader:    h.Report.NoLeader,
			Misses:      h.Report.Misses,
			Work:        h.Report.Work,
			Level:       roster.LevelOf(h),
			Stalled:     h.Report.Stalled && h.Seen != cluster.Dead,
			Secrecy:     h.Report.Secrecy,
			Reserve:     h.Report.Reserve,
			Version:     h.Report.Version,
			Waits:       h.Report.Waits,
			Unverified:  h.Report.Unverified,
			Unreadable:  int64(h.Report.Unreadable),
			DiskTrouble: h.Report.DiskTrouble,
			Surveying:   h.Report.Unchecked(),
			ScrubLeft:   h.Report.ScrubLeft,
			Allowance:   h.Report.Allowance,
			Volumes:     h.Report.Volumes,
			Laggard:     h.Report.Laggard,
		}
	}

	hints[g.ID] = selfStatus
	g.Roster.SetHints(hints)

	voters := g.State.Group.Status().Voters
	g.Roster.SetVoters(voters)
	g.State.Cramped.Store(votersNearlyFull(voters, func(id cluster.PeerID) int64 { return hints[id].Free }))
}

// freeRoomMin is the room below which a peer counts as full: the largest extent does not fit any more.
const freeRoomMin = blockstore.MaxBlocks * blockstore.Size

// isFull reports whether a peer with the given capacity and room counts as full. One that was full needs a
// twentieth of its capacity, so that a peer at the limit causes one event and not many.
func isFull(wasFull bool, room, capacity int64) bool {
	if wasFull {
		return room < freeRoomMin+capacity/20
	}
	return room < freeRoomMin
}

// votersNearlyFull reports whether the voters with enough room on their disks are no majority.
func votersNearlyFull(voters []cluster.PeerID, free func(cluster.PeerID) int64) bool {
	votersWithRoom := 0
	for _, id := range voters {
		if f := free(id); f == 0 || f >= datadir.GrowReserve {
			votersWithRoom++
		}
	}
	return len(voters) > 0 && votersWithRoom < len(voters)/2+1
}
