package sim

import (
	"slices"
	"time"

	"dfs/cluster/raft/rafttest"
	"dfs/cluster/state"
	"dfs/cluster/state/statetest"
	"dfs/fs/coherence"
	"dfs/fs/meta"
	"dfs/fs/writeback"
	"dfs/net/cluster"
)

// With Options.Raft there are three peers. Each has a real raft.Core with its log and its lease, a real state.Machine,
// a real coherence.Core, and a mount whose kernel caches the file. Ops, acknowledgements and releases travel as
// messages, see package rafttest.
//
// The file is not delegated, so a crash may lose its mount's writes since the last close, and nothing else.

const (
	raftPeers     = 3
	raftSteps     = 6000        // about nine seconds
	settleTimeout = time.Minute // for work without faults
)

// runWithRaft simulates a history with Options.Raft.
func (s *sim) runWithRaft() {
	s.faultsEnded = true
	s.startCluster()
	s.faultsEnded = false

	if s.opts.Crashes {
		s.cluster.After(s.cluster.RandomDuration(0, time.Second), s.cluster.InjectFaults)
	}
	if s.opts.LateSyncs {
		s.cluster.CutPowerOfUnsynced()
	}
	if s.opts.VaryLeases {
		s.cluster.VaryDelays()
	}

	for step := 0; step < s.opts.Steps && s.fault == ""; step++ {
		s.stepCluster(func(m *mount) {
			if m.daemon.program == nil {
				m.daemon.program = s.programOf(m)
			}
			m.daemon.program()
		})
		if s.opts.SessionEnds && s.chance(1500) {
			s.endSession()
		}
	}

	s.faultsEnded = true
	s.cluster.EndFaults()
	s.settleCluster()
	s.report.Raft = s.cluster.Counts
}

// programOf returns the program that the options choose for m.
func (s *sim) programOf(m *mount) func() {
	switch {
	case s.opts.Shared:
		return s.sharedProgram(m)
	case s.opts.Appends:
		return s.appendProgram(m)
	}
	return s.turnProgram(m)
}

// startCluster starts the cluster and creates the file.
func (s *sim) startCluster() {
	s.cluster = rafttest.New(s.rng, s.fail)
	s.commits = map[[2]uint64]meta.Commit{}
	var ids []cluster.PeerID
	peers := raftPeers
	if s.opts.LateSyncs {
		peers++
	}

	for n := range peers {
		m := &mount{sim: s, number: n}
		m.daemon = &daemon{mount: m}
		m.daemon.Wipe()
		ids = append(ids, statetest.Member(n).ID)
		m.daemon.Replica = s.cluster.Add(ids[n], m.daemon)
		m.daemon.StoresNothing = s.opts.LateSyncs
		s.mounts = append(s.mounts, m)
		m.daemon.Start()
	}

	first := s.mounts[0]
	d := first.daemon
	s.await("the first session", nil, d.hasSession)
	voters := raftPeers
	if s.opts.SoleVoter {
		voters = 1
	}
	if s.opts.LateSyncs && s.opts.Seed%2 == 1 { // the learner is one of the two mounts that always write
		ids[1], ids[voters] = ids[voters], ids[1]
	}
	if _, err := d.Core.SetMembers(d.Clock(), ids[:voters], ids[voters:]); err != nil {
		s.fail("set members: %v", err)
	}

	mustApply := func(body []byte) []byte {
		p := d.propose(body)
		s.await("an op of the beginning", nil, func() bool { return p.done })
		if _, err := state.DecodeResult(p.result); err != nil {
			s.fail("begin: %v", err)
		}
		return p.result
	}

	token := state.JoinToken{ID: state.JoinTokenID{1}, Uses: raftPeers + 1}
	mustApply(state.Encode(state.Genesis{First: statetest.Member(0)}))
	mustApply(state.Encode(state.CreateJoinToken{Token: token}))
	for n := 1; n < peers; n++ {
		mustApply(state.Encode(state.AdmitMember{Token: token.ID, Member: statetest.Member(n)}))
	}
	mustApply(meta.Encode(meta.FormatDrive{Mode: 0o755, Time: 1}))
	res, _ := meta.DecodeResult(mustApply(meta.Encode(meta.Create{
		Dir:  meta.Root,
		Name: "f",
		Type: meta.File,
		Time: 1,
	})))

	s.ino = res.Inode.Ino
	s.region.End = 2 << 10
	if s.opts.TinyFile {
		s.region.End = 600
	}
	s.activeMount = first
	s.model = newFileModel(s.size(), res.Inode.Mode)
	for _, m := range s.mounts {
		m.file.Ino = s.ino
	}
	if s.opts.Shared {
		s.cells = make([]cellVersions, s.size()/cellBytes)
		first.file.Write(s.eventContext(first), 0, make([]byte, s.size()))
	}

	s.commitAll()
	for _, m := range s.mounts {
		s.await("the first lease", nil, func() bool { return m.daemon.leaseUntil > 0 })
	}
}

// stepCluster lets a moment pass. Then each running mount continues its program, one of its flushes, or its kernel.
func (s *sim) stepCluster(program func(*mount)) {
	s.cluster.RunUntil(s.now + s.cluster.RandomDuration(0, 3*time.Millisecond))
	s.now = s.cluster.Now

	for _, m := range s.mounts {
		d := m.daemon
		if d.Core == nil || s.fault != "" {
			continue
		}
		switch k := s.rng.IntN(8); {
		case k < 2 && program != nil:
			if d.opening != nil && d.opening.done {
				program(m)
			}
		case k < 4:
			if m.notifyNext() {
				d.acknowledge()
			}
		case len(m.flushes) > 0:
			m.stepFlush(m.flushes[s.rng.IntN(len(m.flushes))])
		}
		if d.Core != nil { // a program may have let time pass
			d.RunEffects()
		}
	}
}

// await runs steps until done returns true. It fails the history, naming what, if that takes longer than settleTimeout.
func (s *sim) await(what string, program func(*mount), done func() bool) {
	for end := s.now + settleTimeout; s.fault == "" && !done(); s.stepCluster(program) {
		if s.now > end {
			s.fail("%s takes more than %v without faults", what, settleTimeout)
		}
	}
}

// endSession lets one peer end the session of another, as a leader does with a silent peer.
func (s *sim) endSession() {
	proposer, target := s.mounts[s.rng.IntN(len(s.mounts))].daemon, s.mounts[s.rng.IntN(len(s.mounts))].daemon
	if proposer != target && proposer.Core != nil && proposer.hasSession() &&
		target.opening != nil && target.opening.done {
		proposer.propose(state.Encode(state.EndSession{Session: target.Session}))
	}
}

// commitAll returns when all mounts have a session, and all their changes are committed and released.
func (s *sim) commitAll() {
	startFlush := func(m *mount) {
		if len(m.flushes) == 0 {
			m.flush(writeback.FlushOptions{})
		}
	}
	s.await("the last flush", startFlush, func() bool {
		return !slices.ContainsFunc(s.mounts, func(m *mount) bool {
			d := m.daemon
			return d.Core == nil || !d.hasSession() || len(d.proposals) > 0 || !m.file.Idle()
		})
	})
}

// settleCluster completes all remaining work without faults, and compares the file on each mount with the model.
func (s *sim) settleCluster() {
	s.commitAll()
	for i := range s.cells {
		s.cells[i].promise(s.cells[i].own)
	}
	if !s.opts.Shared && !s.opts.Appends {
		s.await("the first read of a daemon", nil, func() bool { return !s.killed || s.activeMount.resume() })
		s.model.promise(s.model.newestNumber())
	}

	var sessions []uint64
	for _, m := range s.mounts {
		read := m.observe()
		switch {
		case s.opts.Shared:
			read = m.readShared()
		case s.opts.Appends:
			read = func() bool { return m.updateView(coherence.NewRetriableObjectRead(coherence.Bytes(s.ino))) }
		}
		s.await("the last read", nil, read)
		if s.opts.Appends && s.fault == "" {
			s.compareRecords(m)
		}
		sessions = append(sessions, m.session)
	}

	if n := s.disk.countOrphans(sessions...); n > 0 {
		s.fail("%d extents are stored that no file needs", n)
	}
}

// mayLoseUnclosed tells the model that this mount's writes since its last close may never reach the file.
func (m *mount) mayLoseUnclosed() {
	m.killed = m.killed || m == m.activeMount
	for i := range m.cells {
		if i%2 == m.number {
			m.cells[i].own = 0
		}
	}
	for i := range m.model.records[m.number] {
		r := &m.model.records[m.number][i]
		r.mayBeLost = r.mayBeLost || !r.closed
	}
}
