// Package sim runs mounts, their kernels, leases and the log together, in virtual time, from a seed.
//
// Two or three mounts share one small tree: two directories, three names in each, files of one page. On every mount
// programs create, unlink, rename, link, stat, list, write and read. They do so as fast as their kernels permit, and
// always on the same few objects.
//
// Each mount has a kernel, a daemon and a replica. The kernel caches names, attributes and pages with validities, holds
// the same locks as Linux while it waits for its daemon, and lets replies and notifies overtake one another. The
// daemon's decisions are those of the real coherence.Core and lease.Holder. The replica follows the log
// at its own pace. The leader's decisions are those of the real lease.HolderTable.
//
// The clocks of the machines have different speeds. Messages are late or lost, peers are cut off, daemons freeze while
// their kernels continue, leaders change without the old ones noticing, and snapshots are installed.
//
// The checker is exact and cheap. Every change has an index in the log, so every answer is a version of an object: the
// index of the last change it shows. An answer must not be newer than the log. It must not be older than a change that
// had returned to its author when the call began. Nor may it be older than an answer that another call had returned by
// then. That is linearizability of each object.
//
// The checker also expects that a mount sees its own writes at once, that every call ends, and that no mount loses its
// lease in a history without faults. A deadlock between locks and releases would show as a lost lease.
//
// The stateHistory stores every version of every object for the checker. With Options.RealMachine the mounts follow the
// changes listed by the real cluster/state and fs/meta, which apply the same ops. Then a change that is missing in the
// list shows as a stale answer, and proposals are sent twice. One rule is added to that list, see append.go.
//
// With Options.Appends all mounts append to one file. A read must show a beginning of the committed order, up to the
// size of the file when its attributes were read. One case is not simulated: a kernel that keeps an old size because
// the reply with the new one was overtaken.
//
// With Options.ClosedFiles pages and long names outlive leases (kept.go).
//
// Also not simulated: a machine that sleeps and wakes up, consensus itself, disks, delegations, locks and memory
// mappings.
//
// Break switches one rule off. The checker must notice each break within a few seeds.
package sim

import (
	"fmt"
	"time"

	"dfs/net/cluster"
)

// BrokenRule names a rule that is switched off.
type BrokenRule string

const (
	NoBrokenRule      BrokenRule = ""
	ReadApplied       BrokenRule = "answers come from the newest state applied"
	CacheOld          BrokenRule = "the kernel may cache old answers"
	NoWait            BrokenRule = "answers do not wait for a release"
	LongValidity      BrokenRule = "validity outlasts the lease"
	NoGuard           BrokenRule = "validity outlasts the lease without a guard"
	IgnoreLease       BrokenRule = "answers are given without a lease"
	NoHoldOff         BrokenRule = "a new leader releases at once"
	ShortHoldOff      BrokenRule = "a new leader waits only for short leases"
	NoQuorumRound     BrokenRule = "grants without a quorum"
	NoRetry           BrokenRule = "a notify about an unknown inode is not repeated"
	ExpireAlways      BrokenRule = "names are expired although no change is held"
	AcknowledgeAtOnce BrokenRule = "a notify counts as done when it is sent"
	NoReleaseWait     BrokenRule = "a change answers before its release"
	KeepOldPages      BrokenRule = "old pages read during an invalidation stay"
	KeepAttrs         BrokenRule = "replies to changes carry valid attributes"
	AlwaysFresh       BrokenRule = "the reply to a create is cached although the inode has had another name"
	OverlayLong       BrokenRule = "a mount's own write hides a later one of another"
	CountLate         BrokenRule = "look-ups are counted after their attributes were read"
	ValidTooEarly     BrokenRule = "validity is computed before the answer waits"
	LookAhead         BrokenRule = "a change is refused by the newest state, without the log"
	NoEvictions       BrokenRule = "the kernel does not tell an inode from its next life (before Linux 6.13)"
	ForgetParents     BrokenRule = "the machine does not list changed attributes of directories"
	TrustMtime        BrokenRule = "only a new mtime keeps reads from the pages of a lost lease"
	NoHold            BrokenRule = "locked directories are not recorded"
	WaitForLocks      BrokenRule = "the mount waits for name notifies that do not return"
	DropAtOnce        BrokenRule = "caches are dropped while replies are in flight"
	AnswerRefusals    BrokenRule = "a refused change does not wait for earlier ones"
	KeepOwnPages      BrokenRule = "a mount's own append does not drop its kernel's pages"
	ShowPrepared      BrokenRule = "answers do not wait for prepared changes"
	HideMoves         BrokenRule = "a rename gets no fake number for a renamed inode"
	OutlastLease      BrokenRule = "an answer is cached although its lease ended while it waited"
	CacheContended    BrokenRule = "the kernel caches names in a contended directory"
	RestWithPages     BrokenRule = "a resting mount keeps its pages"
	RestDespiteUse    BrokenRule = "a mount rests although it answered while its cache was emptied"
	BlindAppend       BrokenRule = "the offset of an append is fixed before its commit applies"
	KeepListings      BrokenRule = "a notify does not drop the listing of an open directory"
	KeepStaleListing  BrokenRule = "a listing that was read during a change stays in the cache"
	ClaimLate         BrokenRule = "a directory counts as open after its attributes were read"
	NoGate            BrokenRule = "programs may use the names of a listing that has waited for a look-up"
	NameOpenFiles     BrokenRule = "names are cached although their reply may wait for a page"
	NoEvict           BrokenRule = "a conflict leaves long names alone"
	KeepUsedNames     BrokenRule = "a conflict leaves the long name of a file in use alone"
	RestWithNames     BrokenRule = "a resting mount keeps its long names"
	KeepChangedPages  BrokenRule = "the pages of a closed file are kept although it has changed"
	TrustFirstOpen    BrokenRule = "only the first open drops outdated pages"
	KeepOpenPages     BrokenRule = "the pages of open files outlive a lease"
	KeepChangedNames  BrokenRule = "long names outlive a lease although one has changed"
	KeepOverSnapshot  BrokenRule = "long names outlive the installation of a snapshot"
)

// Options are the options of a run. The zero value is a history without faults from seed 0.
type Options struct {
	Seed              uint64
	Mounts            int           // 0: random, 2 or 3; there are always three peers
	ExtraPeers        int           // further peers, with mounts that no program uses
	InjectFaults      bool          // with faults
	SlowNames         bool          // names last as long as attributes: rare faults show, and conflicts cost leases
	SnapshotInListing bool          // with InjectFaults: snapshots end leases between names and attributes of listings
	OldKernel         bool          // names cannot be expired without a lock
	Guard             bool          // validities outlast leases, and a guard ends them
	OldFiles          bool          // with Guard: look-ups give long names
	NoAutoInval       bool          // the kernel has no AUTO_INVAL_DATA
	RealMachine       bool          // the mounts follow the real machine, which also recognises repeats
	Appends           bool          // all mounts append to one file
	Prepare           bool          // changes are prepared before they are committed, and some are never committed
	Shortcuts         bool          // proposers release their committed changes themselves
	Listings          bool          // the kernel caches listings
	VaryLeases        bool          // the lengths of leases vary
	IdleMounts        bool          // unused mounts give up their leases
	ClosedFiles       bool          // files are opened and closed, and their pages and names may outlive a lease
	Break             BrokenRule    // a rule that is switched off
	Length            time.Duration // virtual; default 3 s, 9 s with InjectFaults
	Trace             func(string)  // gets every event

	script func(*sim) // runs in place of the programs
}

// Report is the result of a run.
type Report struct {
	Faults              []string // broken promises; empty if there are none
	Hash                uint64   // of the history
	Calls               int
	VersionsChecked     int           // number of checked versions
	CachedListParts     int           // parts of listings that came from a kernel's cache
	LongNames           int           // long names given
	KeptPages           int           // opens that have kept a page of an earlier lease
	LeasesWithoutExpiry int           // leases lost without an expiry
	Commits             int           // length of the log
	LostLeases          int           // leases lost
	IdlePeriods         int           // leases given up
	Terms               uint64        // leaders elected
	LongestCall         time.Duration // the longest call
}

const (
	faultFreeLength  = 3 * time.Second
	faultyLength     = 9 * time.Second
	settleTimeout    = 20 * time.Second        // after the last fault every call must end within this time
	programsPerMount = 4                       // on each mount
	faultFreeCallMax = 2500 * time.Millisecond // longest call in a history without faults; a conflict takes 0.3 s
)

type sim struct {
	network
	opts               Options
	peers              []*peer
	history            *stateHistory
	checker            *freshnessChecker
	term               uint64
	committedProposals map[proposalID]bool
	committed          uint64
	leaseLimit         time.Duration // of leases, in the log
	lag                time.Duration // longest time for a request, reply or notify
	commitDelayMax     time.Duration

	clients             []*client
	callWeights         []int // frequencies of the calls
	callsPerEviction    int   // average number of calls between evictions of an inode
	stopping            bool
	runningCalls        int // number of current calls
	calls               int
	cachedListParts     int
	longNames           int
	keptPages           int
	leasesWithoutExpiry int
	lastWriteNumber     uint64
	longestCall         time.Duration
}

func (s *sim) peerByID(id cluster.PeerID) *peer { return s.peers[int(id[0])-1] }

// Run runs one history.
func Run(opts Options) Report {
	s := &sim{
		opts:               opts,
		history:            newStateHistory(),
		checker:            newFreshnessChecker(),
		committedProposals: map[proposalID]bool{},
	}
	if opts.Appends {
		s.history.nextIno++
	}
	s.history.sameMtime = opts.Break == TrustMtime || opts.ClosedFiles
	s.history.keepOwnPages = opts.Break == KeepOwnPages
	s.checker.author = func(index uint64) int { return int(s.history.log[index-1].session) - 1 }
	s.network = network{
		eventLoop: newEventLoop(opts.Seed),
		cut:       map[directedLink]bool{},
		last:      map[directedLink]time.Duration{},
	}
	s.trace = opts.Trace
	s.inboxOf = func(to int) *inbox { return &s.peers[to].inbox }

	length := opts.Length
	if length == 0 {
		length = faultFreeLength
		if opts.InjectFaults {
			length = faultyLength
		}
	}

	for i, w := range callWeights {
		s.callWeights = append(s.callWeights, w*(s.rng.IntN(4)+i%2))
	}
	if opts.RealMachine {
		m, err := newMachine(3, opts.Appends)
		if err != nil {
			return Report{Faults: []string{err.Error()}}
		}
		s.history.machine = m
	}

	s.delayMax = s.between(300*time.Microsecond, 8*time.Millisecond)
	s.lag = s.between(300*time.Microsecond, 12*time.Millisecond)
	s.commitDelayMax = s.between(500*time.Microsecond, 8*time.Millisecond)
	s.callsPerEviction = 1 + s.rng.IntN(10)
	if opts.ClosedFiles && !s.chance(4) {
		s.callWeights = longLivedFileWeights
		s.callsPerEviction *= 100
	}
	mounts := opts.Mounts
	if mounts == 0 {
		mounts = 2 + s.rng.IntN(2)
	}

	for n := range mountsMax + opts.ExtraPeers {
		s.peers = append(s.peers, newPeer(s, n, n < mounts || n >= mountsMax))
	}
	for _, p := range s.peers {
		s.start(p.applyLog)
		s.start(p.run)
		if opts.IdleMounts && p.mount != nil {
			s.start(p.runPauses)
		}
		if opts.Guard && p.mount != nil && opts.Break != NoGuard {
			s.start(p.guard)
		}
	}

	s.elect(s.peers[s.rng.IntN(len(s.peers))])
	s.start(s.watchLeader)
	s.after(300*time.Millisecond, func() {
		if opts.script != nil {
			s.start(func() { opts.script(s) })
			return
		}
		for _, p := range s.peers[:mounts] {
			for n := range programsPerMount {
				c := &client{sim: s, kernel: p.kernel, number: n}
				s.clients = append(s.clients, c)
				s.start(c.run)
			}
		}
	})
	if opts.InjectFaults && opts.script == nil {
		s.start(func() { s.injectFaults(length) })
	}

	s.runUntilDone(length)
	s.end()

	r := Report{
		Faults:              s.checker.faults,
		Hash:                s.hash,
		Calls:               s.calls,
		VersionsChecked:     s.checker.versionsChecked,
		Commits:             len(s.history.log),
		Terms:               s.term,
		LongestCall:         s.longestCall,
		CachedListParts:     s.cachedListParts,
		LongNames:           s.longNames,
		KeptPages:           s.keptPages,
		LeasesWithoutExpiry: s.leasesWithoutExpiry,
	}
	for _, p := range s.peers {
		r.LostLeases += p.lostLeases
		r.IdlePeriods += p.idle.count
	}

	if !opts.InjectFaults {
		if r.LostLeases > 0 {
			r.Faults = append(r.Faults, fmt.Sprintf("%d leases lost without a fault", r.LostLeases))
		}
		if r.LongestCall > faultFreeCallMax {
			r.Faults = append(r.Faults, fmt.Sprintf("a call took %v without a fault", r.LongestCall))
		}
	}
	return r
}

// runUntilDone runs until the first broken promise, or until all calls have ended after length.
func (s *sim) runUntilDone(length time.Duration) {
	for len(s.checker.faults) == 0 && s.step(length) {
	}
	s.stopping = true
	for len(s.checker.faults) == 0 && s.runningCalls > 0 && s.step(length+settleTimeout) {
	}
	if s.runningCalls > 0 && len(s.checker.faults) == 0 {
		s.checker.fail("%d calls have not ended %v after the last fault", s.runningCalls, settleTimeout)
		for _, p := range s.peers {
			state := p.holder.State(p.clock())
			s.tracef("peer %d: term %d, leader %d, applied %d of %d, lease %v, released %v",
				p.number, p.term, p.leader, p.applied, len(s.history.log), state, p.holder.Released())
			if p.mount != nil {
				s.tracef("peer %d: acknowledged %v, floor %d", p.number, p.mount.Acked(), p.mount.Floor())
			}
		}
	}
}

// injectFaults causes one or two faults at a time, and repairs them before the end.
func (s *sim) injectFaults(length time.Duration) {
	s.sleep(s.between(500*time.Millisecond, time.Second))
	for s.now < length-time.Second {
		p := s.peers[s.rng.IntN(len(s.peers))]
		duration := s.between(50*time.Millisecond, 5*time.Second)
		switch s.rng.IntN(7) {
		case 0, 1:
			s.tracef("peer %d is cut off", p.number)
			s.isolate(len(s.peers), p.number, true, true)
		case 2:
			s.tracef("peer %d is not heard", p.number)
			s.isolate(len(s.peers), p.number, false, true)
		case 3, 4:
			p.freeze()
		case 5:
			s.elect(p)
			duration = s.between(0, 500*time.Millisecond)
		case 6:
			s.tracef("peer %d hears nothing, and will need a snapshot", p.number)
			s.isolate(len(s.peers), p.number, true, false)
			p.needsSnapshot = true
			duration = s.between(50*time.Millisecond, time.Second)
		}

		if s.chance(3) {
			q := s.peers[s.rng.IntN(len(s.peers))]
			s.sleep(s.between(0, duration/2))
			s.elect(q)
		}

		s.sleep(min(duration, max(0, length-s.now)))
		s.tracef("all faults are repaired")
		s.cut = map[directedLink]bool{}
		p.unfreeze()
		s.sleep(s.between(0, time.Second))
	}
}
