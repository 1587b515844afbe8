package raft_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"dfs/blockstore/disk"
	"dfs/cluster"
	"dfs/cluster/fault"
	"dfs/cluster/lease"
	"dfs/cluster/raft"
	"dfs/cluster/raft/wal"

	pb "go.etcd.io/raft/v3/raftpb"
)

type simReplica struct {
	s       *sim
	n       int
	id      cluster.PeerID
	epoch   int // replicas of different epochs exchange no messages
	disk    *disk.Memory
	log     *wal.Log
	core    *raft.Core
	era     int // counts starts; events of an earlier era are void
	session uint64
	machine *journal
	kept    *journal // the machine as its disk would restore it
	through uint64
	writes  []*raft.Write
	busy    bool
	applies []*raft.Apply
	bodies  map[uint64]string // by seq
	indexes map[uint64]uint64
	reads   map[uint64]uint64 // by token: the newest index of which a proposer knew when the read began
	acked   uint64
	prep    *raft.Prepare
	early   uint64 // index that is acknowledged before it is applied; 0: none
	guess   string // the contents of that entry, if it is committed
	drops   int
	wake    time.Duration
	lost    bool
	skew    float64
	offset  time.Duration
	term    uint64 // the newest term that this replica led
}

func (r *simReplica) clock() time.Duration {
	return r.offset + time.Duration(float64(r.s.now)*r.skew)
}

// during runs fn later, unless the replica was stopped by then.
func (r *simReplica) during(d time.Duration, fn func()) {
	era := r.era
	r.s.at(d, func() {
		if r.era == era && r.core != nil {
			fn()
		}
	})
}

func (r *simReplica) start() {
	s := r.s
	r.era++
	r.session++
	r.writes, r.applies, r.busy, r.lost = nil, nil, false, false
	r.prep, r.early, r.wake, r.reads = nil, 0, 0, map[uint64]uint64{}
	r.bodies, r.indexes, r.term = map[uint64]string{}, map[uint64]uint64{}, 0
	log, err := wal.Open(r.disk, "sim", wal.Options{SegmentBytes: 2 << 10, CacheBytes: 4 << 10})
	if err != nil {
		s.failf("replica %d: %v", r.n, err)
	}
	r.log = log
	if r.n == 0 && r.epoch == 0 && log.Last() == 0 {
		entry, conf := raft.Bootstrap(r.id)
		r.save(wal.Batch{
			Entries: []wal.Entry{{Index: 1, Term: 1, Kind: uint8(pb.EntryConfChangeV2), Data: entry}},
			Hard:    &wal.Hard{Term: 1, Commit: 1}, Conf: &wal.Conf{Index: 1, Data: conf},
		})
	}
	if a := r.machine.Applied(); a+1 < log.First() || a > log.Last() {
		r.machine, r.kept = newJournal(), newJournal()
	}
	if r.machine.Applied() == 0 && log.First() > 1 && !r.rebuild() {
		log.Close()
		r.disk.Cut(nil)
		r.core = nil
		s.at(s.between(100*time.Millisecond, time.Second), func() {
			if r.core == nil {
				r.start()
			}
		})
		return
	}
	r.replay()
	core, err := raft.NewCore(raft.CoreOptions{
		Self: r.id, Session: r.session, Applied: r.machine.Applied(), Mounted: true, Lease: uint64(r.session) << 8,
		SnapshotWeight: s.snapshot, Far: func(cluster.PeerID) bool { return s.far },
	}, log, r.clock())
	if err != nil {
		s.failf("replica %d: %v", r.n, err)
	}
	r.core = core
	r.through = max(r.machine.Applied(), log.Conf().Index)
	r.acked = r.machine.Applied()
	s.net.Up(r.id)
	r.during(s.between(0, raft.Tick), r.tick)
	r.during(s.between(0, time.Second), r.propose)
	r.work()
}

// replay applies entries up to the index at which the core begins.
func (r *simReplica) replay() {
	for i := max(r.machine.Applied()+1, r.log.First()); i <= r.log.Conf().Index && i <= r.log.Last(); i++ {
		if err := raft.Replay(r.log, i, r.machine); err != nil {
			r.s.failf("replay of %d: %v", i, err)
		}
	}
}

func (r *simReplica) save(b ...wal.Batch) {
	if err := r.log.Save(b...); err != nil {
		r.s.failf("replica %d: %v", r.n, err)
	}
}

// rebuild copies the state of any other running replica.
func (r *simReplica) rebuild() bool {
	for _, from := range r.s.all {
		if from.core == nil || from == r || from.epoch != r.epoch || from.through+1 < r.log.First() {
			continue
		}
		term, err := from.log.Term(from.through)
		if err != nil {
			continue
		}
		r.machine = from.machine.clone()
		r.machine.applied = from.through
		r.kept = r.machine.clone()
		if from.through > r.log.Last() {
			conf := from.core.Conf()
			r.save(wal.Batch{Base: &wal.Mark{Index: from.through, Term: term}, Conf: &conf})
		}
		r.s.counts.Rebuilt++
		return true
	}
	return false
}

func (r *simReplica) tick() {
	r.during(raft.Tick, r.tick)
	r.core.Tick(r.clock())
	if r.s.rng.IntN(10) == 0 {
		r.kept = r.machine.clone()
		r.kept.durable = r.kept.applied
		r.machine.durable = r.kept.applied
	}
	if r.s.rng.IntN(20) == 0 && !r.busy {
		conf := r.core.Conf()
		if to := min(r.kept.applied, conf.Index); to > 30 {
			if err := r.log.Compact(to-30, conf); err != nil {
				r.s.failf("compact: %v", err)
			}
		}
	}
	r.work()
}

func (r *simReplica) propose() {
	s := r.s
	if s.quiet {
		return
	}
	r.during(s.between(0, 200*time.Millisecond), r.propose)
	s.counts.Proposed++
	body := fmt.Sprintf("%d-%d", r.session, s.counts.Proposed)
	seq, err := r.core.Propose(r.clock(), int64(s.now), []byte(body))
	if err != nil {
		if !errors.Is(err, fault.Busy) {
			s.failf("propose: %v", err)
		}
		return
	}
	r.bodies[seq] = body
	r.work()
}

// work carries out the core's effects.
func (r *simReplica) work() {
	s := r.s
	e := r.core.Next()
	for _, l := range e.Send {
		s.net.Send(s.now, r.id, l.To, l.Message)
	}
	r.writes = append(r.writes, e.Write...)
	r.startWrites()
	if e.Drop {
		r.prep, r.early = nil, 0
		r.drops++
	}
	for _, a := range e.Apply {
		r.applies = append(r.applies, a)
		r.during(s.between(0, 5*time.Millisecond), r.applyNext)
	}
	if p, drops := e.Prepare, r.drops; p != nil {
		r.during(s.between(0, 5*time.Millisecond), func() {
			if r.prep == nil && r.drops == drops && p.Index > r.through {
				r.prep = p
				r.ackPrepared()
			}
		})
	}
	if e.Wake != 0 && r.wake == 0 {
		r.wake = e.Wake
		r.during(max(e.Wake-r.clock(), 0), func() {
			r.wake = 0
			r.core.Flush(r.clock())
			r.work()
		})
	}
	if e.Snapshot {
		r.during(s.between(0, 5*time.Millisecond), func() {
			if r.through == r.core.Conf().Index {
				r.core.SnapshotOpened(r.clock(), r.through)
				r.work()
			}
		})
	}
	for _, out := range e.Applied {
		r.indexes[out.Seq] = out.Index
		r.applied(out.Index)
	}
	for _, p := range e.Reads {
		if p.Index < r.reads[p.Token] {
			s.failf("replica %d may read at %d, and a proposer knew of %d before", r.n, p.Index, r.reads[p.Token])
		}
		delete(r.reads, p.Token)
	}
	for _, seq := range e.Released {
		r.released(seq)
	}
	st := r.core.Status(r.clock())
	if st.Leading && st.Term != r.term {
		s.counts.Elections++
		r.term = st.Term
	}
	if st.Lease == lease.Lost && !r.lost {
		r.lost = true
		r.during(s.between(0, 50*time.Millisecond), func() {
			r.lost = false
			r.acked = r.through
			r.core.KernelAcked(r.clock(), lease.NewSeen(r.acked, nil))
			r.core.Rejoin(r.clock())
			r.work()
		})
	}
}

// applied handles the outcome of a proposal. Its caller tells a program on another machine, which reads at once.
func (r *simReplica) applied(index uint64) {
	s := r.s
	if !slices.ContainsFunc(s.all, func(o *simReplica) bool {
		return o != r && o.core != nil && o.core.Status(o.clock()).Commit >= index
	}) {
		s.counts.Shortcuts++
	}
	if other := s.all[s.rng.IntN(len(s.all))]; other.core != nil && other.epoch == r.epoch {
		other.during(0, func() {
			other.reads[other.core.ReadIndex(other.clock())] = index
			other.work()
		})
	}
}

// ackPrepared makes the kernel acknowledge the prepared entry, once it has acknowledged all earlier ones.
func (r *simReplica) ackPrepared() {
	if r.prep == nil || r.prep.Index != r.through+1 || r.acked != r.through || r.early == r.prep.Index {
		return
	}
	r.early, r.guess = r.prep.Index, bodies(r.prep.Proposals)
	r.s.counts.Early++
	r.core.KernelAckedPrepared(r.clock(), r.prep.ID)
	r.work()
}

func bodies(ps []raft.Proposal) string {
	var bodies []string
	for _, p := range ps {
		bodies = append(bodies, string(p.Body))
	}
	return strings.Join(bodies, ",")
}

// released checks the promise of a release.
func (r *simReplica) released(seq uint64) {
	s := r.s
	index := r.indexes[seq]
	s.counts.Released++
	if r.epoch == s.epoch {
		s.told[r.bodies[seq]] = index
	}
	for _, other := range s.all {
		if other.core == nil || other.epoch != r.epoch {
			continue
		}
		if other.acked >= index || other.early == index && other.acked == index-1 && other.guess == s.history[index] {
			continue
		}
		if state, _ := other.core.Lease(other.clock()); state == lease.Held {
			s.failf("replica %d was told of %d, replica %d holds a lease and has acknowledged %d", r.n, index, other.n,
				other.acked)
		}
	}
}

// startWrites begins one sync for all waiting writes.
func (r *simReplica) startWrites() {
	if r.busy || len(r.writes) == 0 {
		return
	}
	r.busy = true
	r.during(r.s.between(50*time.Microsecond, 10*time.Millisecond), r.finishWrites)
}

func (r *simReplica) finishWrites() {
	ws := r.writes
	if in := ws[0].Install; in != nil {
		ws = ws[:1]
		if !r.install(in) {
			r.during(100*time.Millisecond, r.finishWrites)
			return
		}
	} else if n := slices.IndexFunc(ws, func(w *raft.Write) bool { return w.Install != nil }); n > 0 {
		ws = ws[:n]
	}
	r.writes = r.writes[len(ws):]
	var batches []wal.Batch
	for _, w := range ws {
		batches = append(batches, w.Batch)
	}
	r.save(batches...)
	for _, w := range ws {
		r.core.Persisted(r.clock(), w)
	}
	r.busy = false
	r.work()
}

// install copies the state of the sender, or of another replica that has applied enough entries.
func (r *simReplica) install(in *raft.Install) bool {
	s := r.s
	for _, from := range append([]*simReplica{s.all[in.From[0]-1]}, s.all...) {
		if from == r || from.epoch != r.epoch || from.core == nil || from.through < in.Index ||
			!s.net.Open(from.id, r.id) || !s.net.Open(r.id, from.id) {
			continue
		}
		r.machine = from.machine.clone()
		r.machine.applied = from.through
		r.machine.durable = from.through
		r.kept = r.machine.clone()
		r.through = max(in.Index, r.through)
		r.acked = from.through
		r.core.KernelAcked(r.clock(), lease.NewSeen(r.acked, nil))
		s.counts.Snapshots++
		if from.log.First() <= r.log.Last()+1 { // the log would have been enough
			s.counts.Cheaper++
		}
		return true
	}
	return false
}

func (r *simReplica) applyNext() {
	s := r.s
	a := r.applies[0]
	r.applies = r.applies[1:]
	for i := range a.Entries {
		e := &a.Entries[i]
		bodies := bodies(e.Proposals)
		if was, known := s.history[e.Index]; known && was != bodies {
			s.failf("entry %d is %q on replica %d and %q elsewhere", e.Index, bodies, r.n, was)
		}
		s.history[e.Index] = bodies
		if r.early == e.Index && r.guess == bodies && r.acked == e.Index-1 {
			r.acked = e.Index
		}
		if r.prep != nil && r.prep.Index <= e.Index {
			r.prep, r.early = nil, 0
		}
		if len(e.Proposals) > 0 && e.Index > r.machine.Applied() {
			results, err := r.machine.Apply(e.Index, e.Proposals)
			if err != nil {
				s.failf("apply: %v", err)
			}
			e.Results = results
		}
		r.through = e.Index
	}
	r.core.Applied(r.clock(), a)
	if r.acked == r.through {
		r.core.KernelAcked(r.clock(), lease.NewSeen(r.acked, nil))
	}
	r.ackPrepared()
	through := r.through
	r.during(s.between(0, 30*time.Millisecond), func() {
		if through > r.acked {
			r.acked = through
			r.core.KernelAcked(r.clock(), lease.NewSeen(through, nil))
			r.ackPrepared()
			r.work()
		}
	})
	r.work()
}

func (r *simReplica) crash(power bool) {
	s := r.s
	r.core = nil
	s.net.Forget(r.id)
	s.net.Down(r.id)
	if power {
		s.counts.Cuts++
		r.disk.Cut(s.rng)
		r.machine = r.kept.clone()
		return
	}
	s.counts.Crashes++
	r.disk.Cut(nil)
}
