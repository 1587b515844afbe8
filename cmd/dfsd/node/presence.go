package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"dfs/blockstore/placement"
	"dfs/blockstore/pool"
	"dfs/cluster"
	"dfs/cluster/clock"
	"dfs/cluster/fault"
	"dfs/cluster/gossip"
	"dfs/cluster/level"
	"dfs/cluster/stall"
	"dfs/cluster/state"
	"dfs/cmd/dfsd/node/message"
	"dfs/fs/repair"
	"dfs/net/peer"
)

// presence keeps this daemon's session open, publishes this peer's reports by gossip, and receives the reports of the
// other peers.
type presence struct {
	id       cluster.PeerID
	version  string
	secrecy  func() cluster.Secrecy
	log      *slog.Logger
	events   *events
	data     *directory
	store    *store
	roster   *roster
	members  *membership
	location *location
	net      *peer.Net
	gossip   *gossip.Gossip
	pool     *pool.Pool
	upkeep   *upkeep
	volume   *volume
	keeper   *repair.Keeper
	mounted  *mounted
	epochs   *epochs
	work     func() gossip.Work // what this peer's tasks need

	started *atomic.Bool // see Node

	troubled string // used only by run: the last reported problem
	full     bool   // used only by run: the last report said that no more data fits
}

// run renews this peer's session and reports its condition to the others. It must never wait for the block store,
// and not for long for the log, because everything that waits for these depends on presence.
func (p *presence) run(ctx context.Context) error {
	defer p.mounted.mounts.Close()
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
		if err := p.keepSession(ctx); err != nil {
			return err
		}
		p.store.machine.SetFloor(p.mounted.driver.Floor())
		p.mounted.watchMounts()
		p.mounted.watchCutOff()
		p.epochs.watch()
		p.store.group.Note(p.note().Encode())
		p.publish()
	}
}

// keepSession begins a new session when this one has ended. An error means that another process runs as the same peer.
func (p *presence) keepSession(ctx context.Context) error {
	if !p.store.session.begun.Load() {
		return nil
	}
	// otherwise the last daemon's journal must be replayed first
	journal := p.mounted.delegations != nil && p.started.Load()
	i := p.store.session
	short, cancel := context.WithTimeout(ctx, openWithin)
	defer cancel()
	all, err := p.store.sessions()
	if err != nil {
		if !errors.Is(err, errFetching) {
			p.log.Error("cannot read the sessions", "err", err)
		}
		return nil
	}
	if slices.ContainsFunc(all, func(s state.Session) bool { return s.ID == i.id.Load() }) {
		i.asked = time.Time{}
		if journal && !p.mounted.delegations.Begun(i.id.Load()) {
			if err := p.mounted.beginJournal(short); err != nil {
				p.log.Warn("cannot register the journal yet", "err", err)
			}
		}
		return nil
	}
	if slices.ContainsFunc(all, func(s state.Session) bool { return s.Peer == p.id && s.Incarnation > i.number }) {
		return fault.Advise(fault.New("session", fault.Refused,
			"another machine runs as this peer by now: the machine was cloned, or its data directory copied"),
			"on the copy: %s", p.data.startOver())
	}
	if _, member := p.roster.member(p.id); !member || time.Since(i.asked) < openAgain {
		return nil
	}
	p.log.Warn("the session ended during a long absence; a new one begins")
	id := randomSession()
	i.number, i.asked = max(i.number+1, uint64(time.Now().UnixNano())), time.Now()
	i.id.Store(id)
	p.keeper.Renew(id)
	p.mounted.driver.Renew(id)
	if p.mounted.fs != nil {
		p.mounted.fs.Renew(id)
		p.mounted.delegations.Renew(id)
	}
	open := state.OpenSession{Peer: p.id, Incarnation: i.number}
	raw, err := p.store.group.Renew(short, id, state.Encode(open))
	if err == nil {
		_, err = state.DecodeResult(raw)
	}
	if errors.Is(err, fault.Busy) { // its entry was full
		_, err = p.store.propose(short, open)
	}
	if err == nil && journal {
		err = p.mounted.beginJournal(short)
	}
	if err != nil {
		p.log.Warn("cannot open the session yet", "err", err)
	}
	return nil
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
		Synced:   p.upkeep.synced.Load(),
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
	stored, capacity, reserve := p.volume.measure()
	surveying := p.upkeep.claims.Surveying() // before the healer, which gets what the survey finds
	health, free := p.upkeep.healer.Health(), p.data.roomOfState()
	return hints{seen: cluster.Alive, stored: stored, capacity: capacity, reserve: reserve, load: load(),
		bad: uint64(health.Waiting), damaged: uint64(health.Damaged), free: free, trouble: p.trouble(free),
		work: p.work(), secrecy: p.secrecy(), surveying: surveying, unreadable: health.UnreadableBytes,
		stalled: p.data.stalls.Stalled(p.id)}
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
	if err := p.upkeep.blocks.Failed(); err != nil {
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

// note returns this peer's report to the leader. It reads the mount's progress before the list of open files, so that
// the list is complete as of that progress.
func (p *presence) note() message.Note {
	w := message.Note{Session: p.store.session.id.Load(), Acked: p.mounted.driver.Acked().Prefix,
		Synced: p.upkeep.synced.Load(), Confirmed: p.upkeep.dropped.Load(), Mounted: p.mounted.fs != nil}
	if p.mounted.fs != nil {
		if w.Held = p.mounted.fs.OpenOrphans(); len(w.Held) > message.HeldMax {
			w.Held, w.Many = nil, true
		}
		w.Owes = p.members.declared.Load() && p.mounted.owes()
	}
	return w
}
