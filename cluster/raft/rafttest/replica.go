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

// Host is the rest of a replica's daemon. Its methods may pass events to the Core, but must not call RunEffects.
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
	Started()                       // there is a new Core, with a new Session
	Prepared(p *raft.PreparedEntry) // p is the next entry, if it is committed
	Unprepared()                    // the prepared entry, if there is one, will not be applied
	Applied(e *raft.Entry)          // the machine has e; perhaps it had it before
	Reset(index uint64)             // a snapshot has replaced the state
	DropCaches()                    // the lease is lost; the replica asks for another one afterwards
	HandleEffects(e raft.Effects)   // the Core has returned these effects
}

// Replica is one peer. It carries out the effects of its Core, as raft.Group does.
type Replica struct {
	N           int // its index in Cluster.Replicas
	ID          cluster.PeerID
	Epoch       int // replicas of different epochs exchange no messages
	Disk        *disktest.Memory
	Core        *raft.Core // nil while the replica is stopped
	Session     uint64
	LastApplied uint64 // the newest entry that was applied or installed

	StoresNothing bool // as a learner it may sync late

	cluster    *Cluster
	host       Host
	machine    raft.Machine
	log        *wal.Log
	startCount int // counts starts; events of an earlier start are dropped

	// The effects in progress.
	writes    []*raft.LogWrite // not yet saved, in order
	writing   bool             // finishWrites is scheduled
	jobs      []func()         // for the machine, in order
	wakeAt    time.Duration    // when SendDelayed is called; 0: never
	leaseLost bool             // the lease is lost, and Rejoin is scheduled

	// The clock and the ticks.
	skew          float64                          // the clock's speed, near 1
	offset        time.Duration                    // the clock's reading at the start of the run
	delays        map[cluster.PeerID]time.Duration // see SetDelay
	maySkipTick   bool                             // the result of MaySkipTick after the last tick
	tickDeferred  bool                             // a tick was put off
	sinceSlowTick time.Duration                    // time since the last tick of an idle core

	// Records for compaction, checks and counts.
	durable         uint64        // the machine's index at its last Flush
	snapshotIndex   uint64        // the index of the last snapshot
	unsyncedAtCrash uint64        // the newest applied entry, if it was not synced at the last crash
	hadLateWrite    bool          // it has had a write with SyncLater
	hardState       wal.HardState // of the newest write
	term            uint64        // the newest term that this replica led
}

// Clock returns the time on this replica's machine.
func (r *Replica) Clock() time.Duration {
	return r.offset + time.Duration(float64(r.cluster.Now)*r.skew)
}

// After runs fn and then RunEffects when d has passed, unless the replica was stopped by then.
func (r *Replica) After(d time.Duration, fn func()) {
	startCount := r.startCount
	r.cluster.After(d, func() {
		if r.startCount == startCount && r.Core != nil {
			fn()
			r.RunEffects()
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

// checkNoError reports whether err is nil. Otherwise the run fails.
func (r *Replica) checkNoError(what string, err error) bool {
	if err != nil {
		r.cluster.failf("replica %d: %s: %v", r.N, what, err)
	}
	return err == nil
}

// Start starts the replica, unless it runs. If it needs the state of another replica and finds none, it tries again
// later.
func (r *Replica) Start() {
	if r.Core != nil {
		return
	}

	c := r.cluster
	r.startCount++
	r.Session++
	r.writes = nil
	r.jobs = nil
	r.writing = false
	r.leaseLost = false
	r.wakeAt = 0
	r.term = 0

	log, err := r.OpenLog()
	if !r.checkNoError("open", err) {
		return
	}
	r.log = log
	r.hardState = log.Hard()
	if r.N == 0 && r.Epoch == 0 && log.Last() == 0 {
		entry, conf := raft.Bootstrap(r.ID)
		r.save(wal.Batch{
			Entries: []wal.Entry{{Index: 1, Term: 1, Kind: uint8(pb.EntryConfChangeV2), Data: entry}},
			Hard:    &wal.HardState{Term: 1, Commit: 1},
			Conf:    &wal.Conf{Index: 1, Data: conf},
		})
	}

	if !r.restore() {
		log.Close()
		r.Disk.Crash(nil)
		c.After(c.RandomDuration(100*time.Millisecond, time.Second), r.Start)
		return
	}

	r.Core, err = raft.NewCore(raft.CoreOptions{
		Self:           r.ID,
		Session:        r.Session,
		Applied:        r.machine.Applied(),
		Mounted:        true,
		Lease:          r.Session << 8,
		SnapshotWeight: c.snapshotWeight,
		Far:            func(cluster.PeerID) bool { return c.useShortcuts },
		Delays:         r,
		IdlePolicy:     c.IdlePolicy,
		StoresNothing:  func() bool { return r.StoresNothing },
	}, log, r.Clock())
	if !r.checkNoError("start", err) {
		return
	}

	r.LastApplied = max(r.machine.Applied(), log.Conf().Index)
	c.Net.Up(r.ID)
	r.After(c.RandomDuration(0, raft.Tick), r.tick)
	r.host.Started()
	r.RunEffects()
}

// restore opens the machine, and brings it to the index at which the Core begins. It reports whether that is possible.
func (r *Replica) restore() bool {
	log := r.log
	r.machine = r.host.Open()
	r.durable = 0
	r.checkRestart()
	if applied := r.machine.Applied(); applied+1 < log.First() || applied > log.Last() {
		r.host.Wipe()
		r.machine = r.host.Open()
	}
	if r.machine.Applied() == 0 && log.First() > 1 && !r.rebuild() {
		return false
	}

	for i := max(r.machine.Applied()+1, log.First()); i <= log.Conf().Index && i <= log.Last(); i++ {
		r.checkNoError("replay", raft.Replay(log, i, r.machine))
	}
	return true
}

func (r *Replica) save(b ...wal.Batch) { r.checkNoError("save", r.log.Save(b...)) }

// rebuild copies the state of another running replica whose state this log can continue. It reports whether it found
// one.
func (r *Replica) rebuild() bool {
	for _, from := range r.cluster.Replicas {
		if from.Core == nil || from == r || from.Epoch != r.Epoch || from.LastApplied+1 < r.log.First() {
			continue
		}
		term, err := from.log.Term(from.LastApplied)
		if err != nil || from.machine.Applied() > from.LastApplied { // its snapshot was newer than its log
			continue
		}
		conf := from.Core.Conf()
		if conf.Index < from.LastApplied { // it has just started, and its configuration is still older than its state
			continue
		}
		r.copyState(from)
		if from.LastApplied > r.log.Last() {
			r.save(wal.Batch{Base: &wal.LogPosition{Index: from.LastApplied, Term: term}, Conf: &conf})
		}
		r.cluster.Counts.Rebuilds++
		return true
	}
	return false
}

// copyState replaces the state with a snapshot of another replica.
func (r *Replica) copyState(from *Replica) {
	s, err := from.machine.Snapshot()
	if !r.checkNoError("snapshot", err) {
		return
	}
	defer s.Close()
	r.checkNoError("restore", r.machine.Restore(max(from.LastApplied, s.Index()), s.Next))
	r.snapshotIndex = r.machine.Applied()
	r.flush()
}

// flush makes the machine's state durable, after the log up to that state.
func (r *Replica) flush() {
	if r.cluster.Break != FlushAhead {
		r.checkNoError("sync", r.log.SyncUpTo(r.machine.Applied()))
	}
	r.host.Flush()
	r.durable = r.machine.Applied()
}

// tick ticks the Core as raft.Group would, and schedules the next tick. Now and then it flushes the state or compacts
// the log.
func (r *Replica) tick() {
	r.After(raft.Tick, r.tick)
	if pause := r.Core.TickInterval(); pause != raft.Tick {
		r.sinceSlowTick += raft.Tick
		if r.sinceSlowTick >= pause {
			r.maySkipTick = false
			r.tickDeferred = false
			r.sinceSlowTick = 0
			r.Core.SlowTick(r.Clock())
		}
		return
	}

	// Like raft.Group, a replica without work puts off every other tick.
	if r.maySkipTick && !r.tickDeferred {
		r.tickDeferred = true
		return
	}
	if r.tickDeferred {
		r.Core.Tick(r.Clock())
	}
	r.Core.Tick(r.Clock())
	r.maySkipTick = r.Core.MaySkipTick()
	r.tickDeferred = false

	if st := r.Core.Status(r.Clock()); st.Leading && st.Term != r.term {
		r.cluster.Counts.Elections++
		r.term = st.Term
	}

	// Leave most syncs to the Core.
	if r.cluster.Rand.IntN(10) == 0 && (!r.HasUnsynced() || r.cluster.Rand.IntN(4) == 0) {
		r.flush()
	}
	if r.cluster.Rand.IntN(20) == 0 && !r.writing {
		conf := r.Core.Conf()
		if to := min(r.durable, conf.Index); to > 30 {
			r.checkNoError("compact", r.log.Compact(to-30, conf))
		}
	}
}

// RunEffects carries out the Core's effects. Call it after passing an event to the Core.
func (r *Replica) RunEffects() {
	c := r.cluster
	effects := r.Core.Next()
	r.checkUnsynced(effects)
	for _, out := range effects.Send {
		c.Net.Send(c.Now, r.ID, out.To, out.Message)
	}

	r.writes = append(r.writes, effects.Write...)
	r.startWrites()
	if effects.Sync {
		r.syncLate()
	}

	if effects.Unprepare {
		r.enqueue(r.host.Unprepared)
	}
	for _, a := range effects.Apply {
		r.enqueue(func() { r.apply(a) })
	}
	if p := effects.Prepare; p != nil {
		r.enqueue(func() {
			if p.Index == r.LastApplied+1 {
				r.host.Prepared(p)
			}
		})
	}

	if effects.Wake != 0 && r.wakeAt == 0 {
		r.wakeAt = effects.Wake
		r.After(max(effects.Wake-r.Clock(), 0), func() {
			r.wakeAt = 0
			r.Core.SendDelayed(r.Clock())
		})
	}
	if effects.Snapshot {
		r.enqueue(func() {
			if r.LastApplied == r.Core.Conf().Index {
				r.Core.SnapshotOpened(r.Clock(), r.LastApplied)
			}
		})
	}

	r.host.HandleEffects(effects)
	r.watchLease()
}

// enqueue runs a job for the machine a moment later, after all earlier jobs.
func (r *Replica) enqueue(job func()) {
	r.jobs = append(r.jobs, job)
	r.After(r.cluster.RandomDuration(0, 5*time.Millisecond), func() {
		next := r.jobs[0]
		r.jobs = r.jobs[1:]
		next()
	})
}

// watchLease asks for a new lease a while after one was lost.
func (r *Replica) watchLease() {
	c := r.cluster
	if state, _ := r.Core.Lease(r.Clock()); state == lease.Lost && !r.leaseLost {
		c.Counts.LostLeases++
		r.leaseLost = true
		r.After(c.RandomDuration(0, 50*time.Millisecond), func() {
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
	r.After(r.cluster.RandomDuration(50*time.Microsecond, 10*time.Millisecond), r.finishWrites)
}

// finishWrites saves the waiting writes and reports them to the Core. A write with a snapshot is saved alone, after the
// snapshot is installed.
func (r *Replica) finishWrites() {
	writes := r.writes
	if install := writes[0].Install; install != nil {
		writes = writes[:1]
		if len(r.jobs) > 0 { // the machine's earlier jobs come first
			r.After(time.Millisecond, r.finishWrites)
			return
		}
		if !r.install(install) {
			r.After(100*time.Millisecond, r.finishWrites)
			return
		}
	} else if n := slices.IndexFunc(writes, func(w *raft.LogWrite) bool { return w.Install != nil }); n > 0 {
		writes = writes[:n]
	}

	r.writes = r.writes[len(writes):]
	var batches []wal.Batch
	for _, w := range writes {
		batches = append(batches, r.batchToSave(w))
	}
	r.save(batches...)

	for _, w := range writes {
		r.Core.Persisted(r.Clock(), w)
	}
	r.writing = false
}

// install copies the state of the sender, or of another reachable replica that has applied enough entries. It reports
// whether it found one.
func (r *Replica) install(snapshot *raft.SnapshotInstall) bool {
	c := r.cluster
	for _, from := range append([]*Replica{c.replica(snapshot.From)}, c.Replicas...) {
		if from == r || from.Epoch != r.Epoch || from.Core == nil || from.LastApplied < snapshot.Index ||
			!c.Net.IsOpen(from.ID, r.ID) || !c.Net.IsOpen(r.ID, from.ID) {
			continue
		}
		r.host.Unprepared()
		r.copyState(from)
		r.LastApplied = max(snapshot.Index, r.LastApplied)
		r.host.Reset(r.machine.Applied())
		c.Counts.Snapshots++
		if from.log.First() <= r.log.Last()+1 { // the log would have been enough
			c.Counts.CheapSnapshots++
		}
		return true
	}
	return false
}

// apply applies committed entries to the machine. The run fails if another replica has applied a different entry at the
// same index.
func (r *Replica) apply(batch *raft.ApplyBatch) {
	for i := range batch.Entries {
		e := &batch.Entries[i]
		bodies := Bodies(e.Proposals)
		if earlier, known := r.cluster.History[e.Index]; known && earlier != bodies {
			r.cluster.failf("entry %d is %q on replica %d and %q elsewhere", e.Index, bodies, r.N, earlier)
		}
		r.cluster.History[e.Index] = bodies
		if len(e.Proposals) > 0 && e.Index > r.machine.Applied() {
			var err error
			e.Results, err = r.machine.Apply(e.Index, e.Proposals)
			if !r.checkNoError("apply", err) {
				return
			}
		}
		r.LastApplied = e.Index
		r.host.Applied(e)
	}
	r.Core.Applied(r.Clock(), batch)
}

// Bodies returns the contents of an entry as one text.
func Bodies(proposals []raft.Proposal) string {
	var bodies []string
	for _, p := range proposals {
		bodies = append(bodies, string(p.Body))
	}
	return strings.Join(bodies, ",")
}

// Crash ends the replica's daemon. A power cut also loses writes that were not synced.
func (r *Replica) Crash(powerCut bool) {
	c := r.cluster
	if r.HasUnsynced() {
		r.unsyncedAtCrash = r.LastApplied
	}

	r.Core = nil
	r.maySkipTick = false
	r.tickDeferred = false
	c.Net.Forget(r.ID)
	c.Net.Down(r.ID)

	if powerCut {
		c.Counts.PowerCuts++
		r.Disk.Crash(c.Rand)
	} else {
		c.Counts.Crashes++
		r.Disk.Crash(nil)
	}
	r.host.Crashed(powerCut)
}
