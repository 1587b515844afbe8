package node

import (
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"sync/atomic"

	"dfs/blockstore/placement"
	"dfs/blockstore/pool"
	"dfs/cluster"
	"dfs/cluster/clock"
	"dfs/cluster/gossip"
	"dfs/cluster/level"
	"dfs/cluster/stall"
	"dfs/net/peer"
)

// presence publishes this peer's reports by gossip, and receives the reports of the other peers.
type presence struct {
	id       cluster.PeerID
	version  string
	log      *slog.Logger
	events   *events
	data     *directory
	store    *stateLog
	roster   *roster
	location *location
	net      *peer.Net
	gossip   *gossip.Gossip
	pool     *pool.Pool
	started  *atomic.Bool // set when this peer serves

	measure func() hints                // returns the condition of the block store and the tasks, and the protection of the disk
	failed  func() error                // why the block store has stopped, or nil
	synced  func() uint64               // all data stored for commits up to this index is on disk
	round   func(context.Context) error // called before each regular report; an error ends the daemon

	troubled string // used only by run: the last reported problem
	full     bool   // used only by run: the last report said that no more data fits
}

// run reports this peer's condition regularly to the others. It must never wait for the block store,
// and not for long for the log, because everything that waits for these depends on presence.
func (p *presence) run(ctx context.Context) error {
	tick := clock.NewTicker(choreEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-p.data.stalls.Changed():
			p.publish()
			continue
		case <-tick.C:
		}
		if p.roster.tick() {
			p.net.Recheck()
		}
		if err := p.round(ctx); err != nil {
			return err
		}
		p.publish()
	}
}

// publish reports this peer's condition to the others.
func (p *presence) publish() {
	own := p.own()
	report := gossip.Report{
		Free:     own.free,
		Trouble:  own.trouble,
		Stalled:  own.stalled,
		Bad:      own.bad,
		Damaged:  own.damaged,
		Version:  p.version,
		Stored:   own.stored,
		Capacity: own.capacity,
		Reserve:  own.reserve,
		Load:     own.load / float64(runtime.NumCPU()),
		Synced:   p.synced(),
		NoLeader: p.noLeader(),
		Misses:   p.misses(),
		Work:     own.work,
		Level:    level.Newest,
		Secrecy:  own.secrecy,

		Surveying:  own.surveying,
		Unreadable: uint64(own.unreadable),
	}
	if own.trouble == "" {
		p.tellFull(own.capacity-own.reserve-own.stored, own.capacity)
	}
	report.SetAddrs(p.location.addrs())
	p.gossip.SetReport(report)
	p.hint(own)
	p.tellTrouble(own.trouble) // last, because the log may be a file on a disk that does not answer
}

// own measures this peer's condition.
func (p *presence) own() hints {
	h := p.measure()
	h.seen, h.load, h.free = cluster.Alive, load(), p.data.roomOfState()
	h.trouble, h.stalled = p.trouble(h.free), p.data.stalls.Stalled(p.id)
	return h
}

// noLeader reports whether this peer does not reach the leader without a relay, or knows of none.
func (p *presence) noLeader() bool {
	lead := p.store.group.Status().Leader
	return p.started.Load() && lead != p.id && (lead.IsZero() || notDirect(p.net, lead))
}

// misses counts the members that others can hear and this peer cannot reach. Voters report the number, because they may
// be asked to lead these members.
func (p *presence) misses() uint64 {
	v := p.roster.view()
	self := v.Find(v.Self)
	return missed(v, func(id cluster.PeerID) bool {
		if self != nil && self.Voter {
			p.net.Send(id)
		}
		return notDirect(p.net, id)
	})
}

// tellTrouble logs a problem of this peer when it begins and when it ends.
func (p *presence) tellTrouble(now string) {
	was := p.troubled
	p.troubled, _, _ = strings.Cut(now, ":") // the details change all the time
	switch kind := "disk"; {
	case was == p.troubled:
	case now == "":
		p.log.Info("the problem of this peer is solved")
		p.events.add(kind, "the problem of this peer is solved")
	default:
		p.log.Error("this peer has a problem", "what", now)
		p.events.add(kind, now)
	}
}

// tellFull reports when this peer's room for data runs out, and when it has room again.
func (p *presence) tellFull(room, capacity int64) {
	was := p.full
	switch p.full = isFull(was, room, capacity); {
	case p.full == was:
	case p.full:
		p.log.Warn("this peer is full and takes no more data")
		p.events.add("disk", "it is full and takes no more data")
	default:
		p.log.Info("this peer has room again")
		p.events.add("disk", "it has room again")
	}
}

// trouble describes this peer's present problem, or returns "". free is the room on the disk of the state.
func (p *presence) trouble(free int64) string {
	if err := p.failed(); err != nil {
		return "its block store has stopped: " + cause(err)
	}
	if p.data.stalls.Verdict() != stall.Well {
		return "its " + noAnswer
	}
	if free > 0 && free < growReserve {
		return fmt.Sprintf("%s: %d MiB left", placement.NearlyFull, free>>20)
	}
	return ""
}

// heard updates the roster from the newest reports.
func (p *presence) heard() { p.hint(p.own()) }

// hint updates the roster from the newest reports, and from this peer's own condition.
func (p *presence) hint(own hints) {
	all := map[cluster.PeerID]hints{}
	for id, h := range p.gossip.Hints() {
		if h.Report.Addr != "" && id != p.id {
			p.roster.found(id, h.Report.Addrs()...)
		}
		if h.Reports > 0 {
			p.pool.Reported(id, h.Report.Stored)
		}
		if id == p.id {
			own.work = h.Report.Work // as the other peers know it
		}
		if levelOf(h) < level.Safety { // older versions report a share of a capacity that their disk may not have
			h.Report.Reserve = 0
		}
		all[id] = hints{seen: h.Seen, stored: h.Report.Stored, capacity: h.Report.Capacity, load: h.Report.Load,
			bad: h.Report.Bad, damaged: h.Report.Damaged, free: h.Report.Free, trouble: h.Report.Trouble,
			noLeader: h.Report.NoLeader, misses: h.Report.Misses, work: h.Report.Work, level: levelOf(h),
			stalled: h.Report.Stalled && h.Seen != cluster.Dead, secrecy: h.Report.Secrecy, reserve: h.Report.Reserve,
			unreadable: int64(h.Report.Unreadable),
			surveying:  h.Report.Surveying || h.Report == gossip.Report{}} // the first one of a start is empty
	}
	all[p.id] = own
	p.roster.hint(all)
	voters := p.store.group.Status().Voters
	p.roster.setVoters(voters)
	p.store.cramped.Store(votersNearlyFull(voters, func(id cluster.PeerID) int64 { return all[id].free }))
}
