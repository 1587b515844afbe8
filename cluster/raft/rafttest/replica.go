package rafttest

import (
	"slices"
	"strings"
	"time"

	"dfs/blockstore/disk/disktest"
	"dfs/cluster/lease"
	"dfs/cluster/raft"
	"dfs/cluster/raft/wal"
	"dfs/net/cluster"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Host is the rest of a replica's daemon. Its methods may pass events to the Core, but must not call Work.
type Host interface {
	Storage
	Mount
}

// Storage keeps the state machine of a replica.
type Storage interface {
	Open() raft.Machine // returns the machine for a daemon that starts
	Flush()             // makes the present state survive a power cut
	Wipe()              // deletes the state
	Crashed(power bool) // the daemon has ended; a power cut restores the state of the last Flush
}

// Mount follows the log, and reports to the Core what its kernel has acknowledged.
type Mount interface {
	Started()                                // there is a new Core, with a new Session
	Prepared(p *raft.EarlyCacheInvalidation) // p is the next entry, if it is committed
	Unprepared()                             // the prepared entry, if there is one, will not be applied
	Applied(e *raft.Entry)                   // the machine has e; perhaps it had it before
	Reset(index uint64)                      // a snapshot has replaced the state
	DropCaches()                             // the lease is lost; the replica asks for another one afterwards
	Worked(e raft.PendingIOActions)          // the Core has returned e
}

// Replica is one peer. It carries out the effects of its Core, as raft.Group does.
type Replica struct {
	N       int // its index in Cluster.Replicas
	ID      cluster.PeerID
	Epoch   int // replicas of different epochs exchange no messages
	Disk    *disktest.Memory
	Core    *raft.Core // nil while the replica is stopped
	Session uint64
	Through uint64 // the newest entry that was applied or installed

	StoresNothing bool // as a learner it may sync late

	c             *Cluster
	host          Host
	machine       raft.Machine
	durable       uint64        // the machine's index at its last Flush
	snapshotIndex uint64        // the index of the last snapshot
	atRisk        uint64        // the newest applied entry, if it was not synced at the last crash
	wasLate       bool          // it has had a write with SyncLater
	hard          wal.HardState // of the newest write
	log           *wal.Log
	era           int // counts starts; events of an earlier era are void
	writes        []*raft.LogWrite
	writing       bool
	jobs          []func() // for the machine, in order
	wake          time.Duration
	leaseLost     bool
	delays        map[cluster.PeerID]time.Duration // see SetDelay
	skew          float64
	offset        time.Duration
	term          uint64        // the newest term that this replica led
	resting       bool          // the core was calm at its last tick
	tickDeferred  bool          // a tick was put off
	skipped       time.Duration // time since the last tick of a resting core
}

// Clock returns the time on this replica's machine.
func (r *Replica) Clock() time.Duration {
	return r.offset + time.Duration(float64(r.c.Now)*r.skew)
}

// After runs fn and then Work when d has passed, unless the replica was stopped by then.
func (r *Replica) After(d time.Duration, fn func()) {
	era := r.era
	r.c.After(d, func() {
		if r.era == era && r.Core != nil {
			fn()
			r.Work()
		}
	})
}

// OpenLog opens the log of a stopped replica.
func (r *Replica) OpenLog() (*wal.Log, error) {
	opts := wal.Options{SegmentBytes: 2 << 10, CacheBytes: 4 << 10}
	if r.StoresNothing {
		opts.SegmentBytes *= 8 // each new segment syncs the log
	}
	return wal.Open(r.Disk, "sim", opts)
}

// succeeded reports whether err is nil. Otherwise the run fails.
func (r *Replica) succeeded(what string, err error) bool {
	if err != nil {
		r.c.failf("replica %d: %s: %v", r.N, what, err)
	}
	return err == nil
}

// Start starts the replica, unless it runs. If it needs the state of another replica and finds none, it tries again
// later.
func (r *Replica) Start() {
	if r.Core != nil {
		return
	}

	c := r.c
	r.era++
	r.Session++
	r.writes = nil
	r.jobs = nil
	r.writing = false
	r.leaseLost = false
	r.wake = 0
	r.term = 0

	log, err := r.OpenLog()
	if !r.succeeded("open", err) {
		return
	}
	r.log = log
	r.hard = log.Hard()
	if r.N == 0 && r.Epoch == 0 && log.Last() == 0 {
		entry, conf := raft.Bootstrap(r.ID)
		r.save(wal.Batch{
			Entries: []wal.Entry{{Index: 1, Term: 1, Kind: uint8(pb.EntryConfChangeV2), Data: entry}},
			Hard:    &wal.HardState{Term: 1, Commit: 1},
			Conf:    &wal.EncodedMembership{Index: 1, Data: conf},
		})
	}

	if !r.restore() {
		log.Close()
		r.Disk.Cut(nil)
		c.After(c.Between(100*time.Millisecond, time.Second), r.Start)
		return
	}

	r.Core, err = raft.NewCore(raft.CoreOptions{
		Self:           r.ID,
		Session:        r.Session,
		Applied:        r.machine.Applied(),
		Mounted:        true,
		Lease:          r.Session << 8,
		SnapshotWeight: c.snapshotWeight,
		Far:            func(cluster.PeerID) bool { return c.far },
		Delays:         r,
		Rests:          c.Rests,
		StoresNothing:  func() bool { return r.StoresNothing },
	}, log, r.Clock())
	if !r.succeeded("start", err) {
		return
	}

	r.Through = max(r.machine.Applied(), log.Conf().Index)
	c.Net.Up(r.ID)
	r.After(c.Between(0, raft.Tick), r.tick)
	r.host.Started()
	r.Work()
}

// restore opens the machine, and brings it to the index at which the Core begins. It reports whether that is possible.
func (r *Replica) restore() bool {
	log := r.log
	r.machine = r.host.Open()
	r.durable = 0
	r.checkRestart()
	if a := r.machine.Applied(); a+1 < log.First() || a > log.Last() {
		r.host.Wipe()
		r.machine = r.host.Open()
	}
	if r.machine.Applied() == 0 && log.First() > 1 && !r.rebuild() {
		return false
	}

	for i := max(r.machine.Applied()+1, log.First()); i <= log.Conf().Index && i <= log.Last(); i++ {
		r.succeeded("replay", raft.Replay(log, i, r.machine))
	}
	return true
}

func (r *Replica) save(b ...wal.Batch) { r.succeeded("save", r.log.Save(b...)) }

// rebuild copies the state of any other running replica.
func (r *Replica) rebuild() bool {
	for _, from := range r.c.Replicas {
		if from.Core == nil || from == r || from.Epoch != r.Epoch || from.Through+1 < r.log.First() {
			continue
		}
		term, err := from.log.Term(from.Through)
		if err != nil || from.machine.Applied() > from.Through { // its snapshot was newer than its log
			continue
		}
		conf := from.Core.Conf()
		if conf.Index < from.Through { // it has just started, and its configuration is still older than its state
			continue
		}
		r.copyState(from)
		if from.Through > r.log.Last() {
			r.save(wal.Batch{Base: &wal.LogPosition{Index: from.Through, Term: term}, Conf: &conf})
		}
		r.c.Counts.Rebuilt++
		return true
	}
	return false
}

// copyState replaces the state with a snapshot of another replica.
func (r *Replica) copyState(from *Replica) {
	s, err := from.machine.Snapshot()
	if !r.succeeded("snapshot", err) {
		return
	}
	defer s.Close()
	r.succeeded("restore", r.machine.Restore(max(from.Through, s.Index()), s.Next))
	r.snapshotIndex = r.machine.Applied()
	r.flush()
}

func (r *Replica) flush() {
	if r.c.Break != FlushAhead {
		r.succeeded("sync", r.log.SyncUpTo(r.machine.Applied()))
	}
	r.host.Flush()
	r.durable = r.machine.Applied()
}

func (r *Replica) tick() {
	r.After(raft.Tick, r.tick)
	if pause := r.Core.TickInterval(); pause != raft.Tick {
		r.skipped += raft.Tick
		if r.skipped >= pause {
			r.resting = false
			r.tickDeferred = false
			r.skipped = 0
			r.Core.SlowTick(r.Clock())
		}
		return
	}

	// Like raft.Group, a calm replica puts off every other tick.
	if r.resting && !r.tickDeferred {
		r.tickDeferred = true
		return
	}
	if r.tickDeferred {
		r.Core.Tick(r.Clock())
	}
	r.Core.Tick(r.Clock())
	r.resting = r.Core.MaySkipTick()
	r.tickDeferred = false

	if st := r.Core.Status(r.Clock()); st.Leading && st.Term != r.term {
		r.c.Counts.Elections++
		r.term = st.Term
	}

	if r.c.Rand.IntN(10) == 0 && (!r.HasUnsynced() || r.c.Rand.IntN(4) == 0) { // leave most syncs to the Core
		r.flush()
	}
	if r.c.Rand.IntN(20) == 0 && !r.writing {
		conf := r.Core.Conf()
		if to := min(r.durable, conf.Index); to > 30 {
			r.succeeded("compact", r.log.Compact(to-30, conf))
		}
	}
}

// Work carries out the Core's effects. Call it after passing an event to the Core.
func (r *Replica) Work() {
	c := r.c
	e := r.Core.Next()
	r.checkUnsynced(e)
	for _, l := range e.Send {
		c.Net.Send(c.Now, r.ID, l.To, l.Message)
	}

	r.writes = append(r.writes, e.Write...)
	r.startWrites()
	if e.Sync {
		r.syncLate()
	}

	if e.Drop {
		r.enqueue(r.host.Unprepared)
	}
	for _, a := range e.Apply {
		r.enqueue(func() { r.apply(a) })
	}
	if p := e.Prepare; p != nil {
		r.enqueue(func() {
			if p.Index == r.Through+1 {
				r.host.Prepared(p)
			}
		})
	}

	if e.Wake != 0 && r.wake == 0 {
		r.wake = e.Wake
		r.After(max(e.Wake-r.Clock(), 0), func() {
			r.wake = 0
			r.Core.Flush(r.Clock())
		})
	}
	if e.Snapshot {
		r.enqueue(func() {
			if r.Through == r.Core.Conf().Index {
				r.Core.SnapshotOpened(r.Clock(), r.Through)
			}
		})
	}

	r.host.Worked(e)
	r.watchLease()
}

// enqueue runs a job for the machine a moment later, after all earlier jobs.
func (r *Replica) enqueue(job func()) {
	r.jobs = append(r.jobs, job)
	r.After(r.c.Between(0, 5*time.Millisecond), func() {
		next := r.jobs[0]
		r.jobs = r.jobs[1:]
		next()
	})
}

// watchLease asks for a new lease a while after one was lost.
func (r *Replica) watchLease() {
	c := r.c
	if state, _ := r.Core.Lease(r.Clock()); state == lease.Lost && !r.leaseLost {
		c.Counts.LostLeases++
		r.leaseLost = true
		r.After(c.Between(0, 50*time.Millisecond), func() {
			r.leaseLost = false
			r.host.DropCaches()
			r.Core.Rejoin(r.Clock())
		})
	}
}

// startWrites begins one sync for all waiting writes.
func (r *Replica) startWrites() {
	if r.writing || len(r.writes) == 0 {
		return
	}
	r.writing = true
	r.After(r.c.Between(50*time.Microsecond, 10*time.Millisecond), r.finishWrites)
}

func (r *Replica) finishWrites() {
	ws := r.writes
	if in := ws[0].Install; in != nil {
		ws = ws[:1]
		if len(r.jobs) > 0 { // they come first
			r.After(time.Millisecond, r.finishWrites)
			return
		}
		if !r.install(in) {
			r.After(100*time.Millisecond, r.finishWrites)
			return
		}
	} else if n := slices.IndexFunc(ws, func(w *raft.LogWrite) bool { return w.Install != nil }); n > 0 {
		ws = ws[:n]
	}

	r.writes = r.writes[len(ws):]
	var batches []wal.Batch
	for _, w := range ws {
		batches = append(batches, r.batchToSave(w))
	}
	r.save(batches...)

	for _, w := range ws {
		r.Core.Persisted(r.Clock(), w)
	}
	r.writing = false
}

// install copies the state of the sender, or of another replica that has applied enough entries.
func (r *Replica) install(in *raft.SnapshotInstall) bool {
	c := r.c
	for _, from := range append([]*Replica{c.replica(in.From)}, c.Replicas...) {
		if from == r || from.Epoch != r.Epoch || from.Core == nil || from.Through < in.Index ||
			!c.Net.IsOpen(from.ID, r.ID) || !c.Net.IsOpen(r.ID, from.ID) {
			continue
		}
		r.host.Unprepared()
		r.copyState(from)
		r.Through = max(in.Index, r.Through)
		r.host.Reset(r.machine.Applied())
		c.Counts.Snapshots++
		if from.log.First() <= r.log.Last()+1 { // the log would have been enough
			c.Counts.Cheaper++
		}
		return true
	}
	return false
}

func (r *Replica) apply(a *raft.ApplyBatch) {
	for i := range a.Entries {
		e := &a.Entries[i]
		bodies := Bodies(e.Proposals)

		if was, known := r.c.History[e.Index]; known && was != bodies {
			r.c.failf("entry %d is %q on replica %d and %q elsewhere", e.Index, bodies, r.N, was)
		}
		r.c.History[e.Index] = bodies
		if len(e.Proposals) > 0 && e.Index > r.machine.Applied() {
			var err error
			e.Results, err = r.machine.Apply(e.Index, e.Proposals)
			if !r.succeeded("apply", err) {
				return
			}
		}
		r.Through = e.Index
		r.host.Applied(e)
	}
	r.Core.Applied(r.Clock(), a)
}

// Bodies returns the contents of an entry as one text.
func Bodies(ps []raft.Proposal) string {
	var bodies []string
	for _, p := range ps {
		bodies = append(bodies, string(p.Body))
	}
	return strings.Join(bodies, ",")
}

// Crash ends the replica's daemon. A power cut also loses writes that were not synced.
func (r *Replica) Crash(power bool) {
	c := r.c
	if r.HasUnsynced() {
		r.atRisk = r.Through
	}

	r.Core = nil
	r.resting = false
	r.tickDeferred = false
	c.Net.Forget(r.ID)
	c.Net.Down(r.ID)

	if power {
		c.Counts.Cuts++
		r.Disk.Cut(c.Rand)
	} else {
		c.Counts.Crashes++
		r.Disk.Cut(nil)
	}
	r.host.Crashed(power)
}
