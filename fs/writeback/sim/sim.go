// Package sim simulates the path of written bytes: two or three mounts, one log, one file, and a simple model of
// the file. A seed determines the whole history.
//
// The decisions are those of the real writeback.File, and the log applies its ops to the real fs/meta. Everything
// between them is simulated: bytes are stored, ops are applied and answers arrive one after the other, in an order that
// the seed determines. Each step may fail. An answer may also be lost although its op was applied.
//
// One program at a time changes the file. It writes, appends, truncates, changes the mode, closes and syncs. It uses
// one mount or the other, which then recalls the file. Meanwhile daemons are killed and restarted with their journal,
// sessions end, and peers lose power.
//
// A promise is a moment after which the file must never return to an earlier state, such as a successful close. The
// model has every state that the file had since the last promise. Its rules:
//
//   - The mount that writes reads the newest state.
//   - Another mount, or the next daemon, finds one of these states, and finds it complete. There is one exception.
//     Appended bytes that lose their delegation are committed apart. After a kill, each byte is then of some state.
//   - When there are no more faults, the log has the newest state, and no unneeded extent is stored.
//
// With Options.Appends two programs append to the file, each through its own mount. At the end every record must be
// there once, complete, and in the order of its writer. With odd seeds the file has a header, which the first program
// rewrites, and is delegated to the first mount until that loses its lease.
//
// With Options.Acquires the writer acquires the file again and again, whoever has written it last, as in a tree with
// commit=writeback. Otherwise only the new, empty file is delegated.
//
// With Options.Shared both mounts write to the file at the same time, and the real coherence.Core of each decides which
// state it shows.
//
// With Options.Mapped as well, they do so through memory maps, whose kernels send whole pages.
//
// With Options.Rivals both mounts write to the same bytes, and truncate the file. Late writes must never replace newer
// bytes, and go into conflict copies instead.
//
// With Options.Streams one program writes a file of many windows, whose flushes overlap and share their commits.
//
// With Options.Raft there are three mounts, and each has a real raft.Core and log. Their messages carry the ops of the
// flushes, the kernels' acknowledgements, the leases and the releases, and these drive each coherence.Core. Meanwhile
// leaders change, messages are lost, peers are cut off or crash, and snapshots are installed. The programs and the
// models are those above, but the file is not delegated and there is no journal.
//
// Options.Break switches one rule off. The model must notice each break within a few seeds.
package sim

import (
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/kv/mem"
	"dfs/cluster/raft/rafttest"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/writeback"
)

// BrokenRule names a rule that the simulated driver breaks.
type BrokenRule string

const (
	NoBrokenRule       BrokenRule = ""
	ReleaseEarly       BrokenRule = "overlays are dropped before the view has their commits"
	ForgetRecords      BrokenRule = "a delayed close writes no journal record"
	ForgetRevoke       BrokenRule = "nothing revokes the journal records of a flush"
	KeepSessionExtents BrokenRule = "extents of an ended session are committed"
	AppendTwice        BrokenRule = "an append with an unknown outcome is taken for refused"
	AckEarly           BrokenRule = "a mount acknowledges a change before its kernel has dropped the old bytes"
	CloseEarly         BrokenRule = "a close returns before its commit is released"
	SkipSync           BrokenRule = "bytes are committed before they are synced"
	IgnoreOtherWrites  BrokenRule = "a mount does not hear what others write"
	RaceAlways         BrokenRule = "every commit passes over newer writes"
	IgnoreTruncations  BrokenRule = "a mount does not hear that others truncate"
	CopyAlways         BrokenRule = "all late bytes go into a conflict copy"
	CommitWholePages   BrokenRule = "mapped pages count as ordinary writes"
	AckBeforeMerge     BrokenRule = "a mount acknowledges a write before it has the old bytes of its mapped pages"
	IgnoreCollisions   BrokenRule = "a merge does not look at the other mount's bytes"
	ForgetUnseenWrites BrokenRule = "the next daemon does not learn which writes the kernel's pages lack"
	RepeatBlindly      BrokenRule = "the next daemon repeats writes whatever other mounts have written since"
	NeverExpedite      BrokenRule = "a write waits for room while the windows wait for that write"
	IgnoreLease        BrokenRule = "a mount answers without a lease"
)

// Options are the options of a run. The zero value is a history without faults from seed 0.
type Options struct {
	Seed        uint64
	Faults      bool // there is no space for bytes, ops are refused, answers are lost
	LostLeases  bool // with Mapped: mounts lose their leases
	Crashes     bool // daemons are killed
	SessionEnds bool // sessions end
	PowerCuts   bool // peers lose power
	Blackouts   bool // all machines lose power; see blackout.go
	OldMounts   bool // mounts commit the ends of files unsynced, as those of 0.5.0 do
	Appends     bool // both mounts append, and nothing else happens
	Acquires    bool // the existing file is delegated, too; not with Shared, Rivals or Raft
	Shared      bool // both mounts write to different bytes of the same blocks, see cells.go
	Mapped      bool // with Shared: they do so through memory maps, see pages.go
	Rivals      bool // both mounts write to the same bytes, see rivals.go
	Crowded     bool // with Rivals: they write to only 512 bytes, truncate often, and seldom lose their leases
	Streams     bool // one mount writes whole windows, see stream.go
	// Raft makes the log real, see raft.go. Crashes then causes all faults of package rafttest. A seed repeats only if
	// the caller fixes the election timeouts, see raft.Core.
	Raft          bool
	VaryLeases    bool // with Raft: the lengths of leases vary
	SoleVoter     bool // with Raft: only the first peer votes
	LateSyncs     bool // with Raft: there is a fourth peer, and one peer has no vote and syncs its log late
	TinyFile      bool // the file is often so small that it lives in its inode
	LoggedExtents bool // small synced writes often travel in their commits
	Break         BrokenRule
	Steps         int          // default 400; with Streams 1000, with Raft 6000
	Trace         func(string) // receives every event
}

// Report is the result of a run.
type Report struct {
	Fault       string // the first violation of the model; empty if there is none
	Hash        uint64 // of the history
	Commits     int
	Reads       int // states compared with the model
	Crashes     int
	Acquires    int // of a file that has bytes
	Conflicts   int // conflict copies
	Merges      int // of mapped pages
	LateMerges  int // of late pages
	Collisions  int // merges that have kept a whole word
	Repeats     int // crashes after which the next daemon has repeated mapped pages
	Truncations int // by rivals
	Inline      int // times that the bytes went to the inode
	Shortened   int // ends that a blackout has taken
	Logged      int // commits that carried an extent
	Joins       int // commits of several windows
	Overlaps    int // writes beyond the file's limit, while earlier windows were synced or committed

	// With Options.Raft:
	Raft            rafttest.Counts
	Prepared        int // entries that a mount has prepared
	UnknownOutcomes int // commits for which a flush has stopped waiting
	CachedReads     int // reads that a kernel has answered
}

// sim is one history in progress: the mounts, the peers' extents and the model.
type sim struct {
	opts        Options
	rng         *rand.Rand
	now         time.Duration
	lastRecord  uint64 // the last number for a journal record
	disk        *extentStore
	mounts      []*mount
	ino         meta.Ino
	region      writeback.Range // the region of the file that programs write
	model       fileModel
	cells       []cellVersions           // see Options.Shared
	rivalWrites []*rivalWrite            // see Options.Rivals
	slots       []uint32                 // with Options.Rivals: the number of each slot's write; 0: zeros
	starved     []*extent.Extent         // the first extent of each commit that may pass over newer writes
	wordValues  map[[wordBytes]byte]bool // with Options.Mapped: all values that programs have stored in the shared word
	changes     []meta.Change            // with Options.Shared: the changes of the log since the set-up
	stream      *streamModel             // see Options.Streams
	faultsEnded bool                     // there are no more faults
	fault       string
	report      Report
	hash        func(string) // adds an event to Report.Hash

	activeMount *mount                    // the mount that writes, see turns.go
	killed      bool                      // activeMount has lost its unclosed bytes, and has not read since
	cluster     *rafttest.Cluster         // see Options.Raft
	commits     map[[2]uint64]meta.Commit // proposed and not applied anywhere, by session and Seq
}

// Run simulates one history.
func Run(opts Options) Report {
	if opts.Steps == 0 {
		opts.Steps = 400
		if opts.Raft {
			opts.Steps = raftSteps
		}
		if opts.Streams {
			opts.Steps = streamSteps
		}
	}

	s := &sim{opts: opts, rng: rand.New(rand.NewPCG(opts.Seed, 0x5eed)), disk: newExtentStore()}
	h := fnv.New64a()
	s.hash = func(line string) { h.Write([]byte(line)) }

	if opts.Raft {
		s.runWithRaft()
		s.hash(s.cluster.Trace())
	} else {
		s.run()
	}
	s.report.Fault = s.fault
	s.report.Hash = h.Sum64()
	return s.report
}

// run simulates a history with a simulated log.
func (s *sim) run() {
	opts := s.opts
	if err := s.begin(); err != nil {
		s.fail("begin: %v", err)
	}

	var programs []func()
	switch {
	case opts.Mapped:
		for _, m := range s.mounts {
			programs = append(programs, s.mappingProgram(m), func() { m.stepReplica() }, func() { m.stepReplica() })
		}
	case opts.Shared:
		for _, m := range s.mounts {
			programs = append(programs, s.sharedProgram(m), func() { m.stepReplica() }, func() { m.stepReplica() })
		}
	case opts.Rivals:
		programs = append(programs, s.rivalProgram(s.mounts[0]), s.rivalProgram(s.mounts[1]))
	case opts.Streams:
		programs = append(programs, s.streamProgram())
	case opts.Appends:
		for _, m := range s.mounts {
			programs = append(programs, s.appendProgram(m))
		}
	default:
		programs = append(programs, s.writerProgram())
	}

	for step := 0; step < opts.Steps && s.fault == ""; step++ {
		s.step(programs)
	}

	s.faultsEnded = true
	switch {
	case opts.Mapped:
		s.settleMapped()
	case opts.Shared:
		s.settleShared()
	case opts.Streams:
		s.settleStream()
	default:
		s.settle()
	}
}

// begin creates the log and the file.
func (s *sim) begin() error {
	log, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{Peers: 2, Now: s.clock})
	if err != nil {
		return err
	}

	second, err := log.Join(2, 1)
	if err != nil {
		return err
	}
	s.mounts = []*mount{{sim: s, number: 0, log: log, session: 1}, {sim: s, number: 1, log: second, session: 2}}

	res, err := log.Apply(bg, meta.Create{
		Dir:      meta.Root,
		Name:     "f",
		Type:     meta.File,
		Mode:     0o644,
		Time:     1,
		Delegate: !s.opts.Appends && !s.opts.Shared && !s.opts.Rivals,
	})
	if err != nil {
		return err
	}
	s.ino = res.Inode.Ino
	for _, m := range s.mounts {
		m.restart()
	}

	log.Machine().Subscribe(changeBroadcaster{s})
	if !s.opts.Shared && !s.opts.Rivals && (!s.opts.Appends || s.opts.Seed%2 == 1) {
		s.mounts[0].file.Delegate(0)
	}

	s.region.End = 8 << 10
	if s.opts.Crowded {
		s.region.End = blockstore.Size
	}
	if s.opts.TinyFile {
		s.region.End = 600
	} else if s.opts.Seed%2 == 1 && !s.opts.Shared { // around the border between two windows
		s.region.Off = writeback.WindowBytes - s.region.End/2
		s.region.End += s.region.Off
	}

	s.model = newFileModel(s.size(), res.Inode.Mode)
	s.slots = make([]uint32, s.size()/s.slotBytes())
	if s.opts.Shared {
		s.setUpShared()
	}
	if s.opts.Appends && s.opts.Seed%2 == 1 {
		s.model.header = strings.Repeat("-", 1+s.rng.IntN(1000))
		s.mounts[0].file.Write(s.eventContext(s.mounts[0]), 0, []byte(s.model.header))
		s.mounts[0].finishFlushes()
	}
	return nil
}

// size returns the size of the region that programs write.
func (s *sim) size() int64 { return s.region.End - s.region.Off }

// step continues a program or a flush by one step.
func (s *sim) step(programs []func()) {
	s.now += time.Millisecond
	if s.faultOccurs(10) {
		s.defragment()
	}

	var ready []func()
	ready = append(ready, programs...)
	for _, m := range s.mounts {
		for _, flush := range m.flushes {
			ready = append(ready, func() { m.stepFlush(flush) })
		}
	}
	ready[s.rng.IntN(len(ready))]()
}

// defragment moves an extent of the file, as defragmentation and repair do.
func (s *sim) defragment() {
	log := s.mounts[0].log
	v, _ := log.At(0)
	defer v.Close()
	list, _ := v.Extents(s.ino, 0, s.region.End)
	if st, _ := v.Stat(s.ino); len(list) == 0 || st.DelegatedTo != 0 {
		return
	}
	old := list[s.rng.IntN(len(list))]
	if old.Inline != "" {
		return
	}

	moved := s.disk.put(s.disk.bytesOf(old), 0, true)[0]
	moved.Off, moved.Tail = old.Off, old.Tail
	if _, err := log.Apply(bg, meta.ReplaceExtents{
		Ino: s.ino,
		Old: extent.Map{old},
		New: extent.Map{moved},
	}); err != nil {
		s.fail("defragment: %v", err)
	}
	s.disk.extents[moved.Span.Extent].referenced = true
	s.tracef("defragmented at %d", old.Off)
}

// settle completes all remaining work without faults, and compares the log with the model.
func (s *sim) settle() {
	for _, m := range s.mounts {
		for tries := 0; s.fault == "" && (m.file.Unflushed() || len(m.flushes) > 0); tries++ {
			if tries > 10000 {
				s.fail("mount %d still owes a commit", m.number)
			}
			if len(m.flushes) == 0 {
				m.flush(writeback.FlushOptions{EndDelegation: true})
			}
			s.step([]func(){func() {}})
		}
	}

	for _, m := range s.mounts {
		m.refreshView()
	}
	if s.fault != "" {
		return
	}
	if s.opts.Rivals {
		s.settleRivals()
		return
	}
	if s.opts.Appends {
		s.compareRecords(s.mounts[0])
		return
	}

	for _, m := range s.mounts {
		if got, ok := m.read(); !ok || got != s.model.newest() {
			s.fail("at the end mount %d reads %v, want %v", m.number, got, s.model.newest())
		}
		if cost := m.file.Cost(); cost != 0 {
			s.fail("mount %d has committed everything and holds %d bytes", m.number, cost)
		}
	}

	s.checkOrphans()
}

// checkOrphans expects that no unneeded extent is stored.
func (s *sim) checkOrphans() {
	if n := s.disk.countOrphans(s.mounts[0].session, s.mounts[1].session); n > 0 {
		s.fail("%d extents are stored that no file needs", n)
	}
}

func (s *sim) clock() time.Time { return time.Unix(1000, 0).Add(s.now) }

// eventContext returns the context for the next event of m. With most seeds, the mounts' clocks differ by seconds.
func (s *sim) eventContext(m *mount) writeback.EventContext {
	s.lastRecord++
	skew := time.Duration(m.number) * time.Duration(int(s.opts.Seed%3)-1) * 5 * time.Second
	event := writeback.EventContext{Now: s.clock().Add(skew), Session: m.session, Record: s.lastRecord}
	event.Applied = m.heardTo
	if !slices.Contains(m.sessions, m.session) {
		m.sessions = append(m.sessions, m.session)
	}
	if s.opts.Break == KeepSessionExtents {
		event.Session = 1
	}
	return event
}

// chance returns true once in n calls, on average.
func (s *sim) chance(n int) bool { return s.rng.IntN(n) == 0 }

// faultOccurs returns true once in n calls, on average, while faults are on.
func (s *sim) faultOccurs(n int) bool { return s.opts.Faults && !s.faultsEnded && s.chance(n) }

// fail reports a violation of the model, which ends the history. Only the first one counts.
func (s *sim) fail(format string, args ...any) {
	if s.fault == "" {
		s.fault = fmt.Sprintf(format, args...)
		s.tracef("%s", s.fault)
	}
}

func (s *sim) tracef(format string, args ...any) {
	line := fmt.Sprintf("%v ", s.now) + fmt.Sprintf(format, args...)
	s.hash(line)
	if s.opts.Trace != nil {
		s.opts.Trace(line)
	}
}
