package stall

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/cluster/level"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/latency"
	"dfs/net/peer"
	"dfs/net/wire"
)

const (
	probeAfter    = 100 * time.Millisecond // a write that has waited for this time causes a probe
	askedPeersMax = 4                      // peers asked in one round
	roundTimeout  = time.Second            // for a round; more than promptProbeTime, because peers may be far away
)

// Disk is the disk of one part of the data directory.
type Disk interface {
	// WriteWait returns for how long ordinary writes have been waiting. It must not block.
	WriteWait() time.Duration
	// Progress returns a counter that rises while the disk works, for any program. It must not block.
	Progress() uint64
	// AwaitThaw waits while the file system is frozen, and does not use the disk.
	AwaitThaw()
	// Probe makes one small synced write.
	Probe() error
}

// Options configure a DiskMonitor. All fields but Delay are required.
type Options struct {
	Log, Blocks Disk
	View        func() cluster.View
	Levels      level.FormatLevelSource
	Net         peer.Caller
	// how slow a peer is, see latency.DelayEstimator; this one is the zero id
	Delay func(cluster.PeerID) time.Duration
}

// DiskMonitor watches this peer's disks. Its methods are safe for concurrent use.
type DiskMonitor struct {
	opts           Options
	probers        [2]*diskProber // the log, the blocks
	verdictChanged chan struct{}

	verdict       atomic.Uint32
	logStalled    atomic.Bool
	peersAlsoSlow atomic.Bool
	busy          atomic.Bool
}

// New returns a DiskMonitor. The caller must start Run, and pass requests of the kind Kind to Serve.
func New(opts Options) *DiskMonitor {
	return &DiskMonitor{
		opts:           opts,
		probers:        [2]*diskProber{newDiskProber(opts.Log), newDiskProber(opts.Blocks)},
		verdictChanged: make(chan struct{}, 1),
	}
}

// Verdict returns the present condition of the disks.
func (m *DiskMonitor) Verdict() DiskHealthVerdict { return DiskHealthVerdict(m.verdict.Load()) }

// LogStalled reports whether the disk of the log does not answer at the moment, and is stalled or much busier than the
// disks of other peers.
func (m *DiskMonitor) LogStalled() bool { return m.logStalled.Load() }

// Busy reports whether a disk answers late, but makes progress.
func (m *DiskMonitor) Busy() bool { return m.busy.Load() }

// PeersStalledToo reports whether a disk of this peer does not answer, and those of the peers that it asked do not
// either.
func (m *DiskMonitor) PeersStalledToo() bool { return m.peersAlsoSlow.Load() }

// Changed returns a channel that receives after the verdict has changed. It is for one receiver.
func (m *DiskMonitor) Changed() <-chan struct{} { return m.verdictChanged }

// peerDiskPollCounts is the result of asking other peers.
type peerDiskPollCounts struct{ asked, prompt int }

// Run watches until ctx ends and the last probe has returned.
func (m *DiskMonitor) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, p := range m.probers {
		wg.Go(func() { p.run(ctx) })
	}

	tick := clock.NewAlignedTicker(ctx, pollInterval)
	defer tick.Stop()
	var judge stallJudge
	var roundResult chan peerDiskPollCounts // of the round in progress; nil: there is none
	for {
		select {
		case <-ctx.Done():
			return nil
		case r := <-roundResult:
			judge.recordRound(r.asked, r.prompt)
			roundResult = nil
			continue
		case <-tick.C:
		}

		forceProbe := judge.verdict != Well || judge.busy
		logPolls := m.probers[0].poll(forceProbe)
		blockPolls := m.probers[1].poll(forceProbe)
		polls := max(logPolls, blockPolls)
		verdict := judge.update(polls, m.scaledAge(polls),
			m.scaledAge(max(m.probers[0].pollsSinceProgress, m.probers[1].pollsSinceProgress)))

		m.logStalled.Store(logPolls > 0 && (verdict == Stalled || judge.slowerThanPeers))
		m.busy.Store(judge.busy)
		if m.verdict.Swap(uint32(verdict)) != uint32(verdict) {
			clock.Wake(m.verdictChanged)
		}
		m.peersAlsoSlow.Store(judge.peersAlsoSlow)

		if judge.probeAge == 0 {
			roundResult = nil // the round says nothing about the next wait
		} else if roundResult == nil && judge.shouldAskPeers() {
			c := make(chan peerDiskPollCounts, 1)
			roundResult = c
			wg.Go(func() { c <- m.askPeers(ctx) })
		}
	}
}

// scaleTimeout scales a time limit by the longest delay of this peer and the given ones.
func (m *DiskMonitor) scaleTimeout(limit time.Duration, others ...cluster.PeerID) time.Duration {
	if m.opts.Delay == nil {
		return limit
	}
	delay := m.opts.Delay(cluster.PeerID{})
	for _, id := range others {
		delay = max(delay, m.opts.Delay(id))
	}
	return latency.ScaleTimeout(limit, delay)
}

// scaledAge returns the age of a probe for the judge. It grows more slowly on a slow machine, where a probe also waits
// for the processor.
func (m *DiskMonitor) scaledAge(polls int) int {
	interval := m.scaleTimeout(pollInterval)
	return int((time.Duration(polls)*pollInterval + interval - 1) / interval)
}

// askPeers makes some other peers probe their disks. It returns as soon as half of them were prompt.
func (m *DiskMonitor) askPeers(ctx context.Context) (r peerDiskPollCounts) {
	if m.opts.Levels.Level() < level.Safety { // the disks are also watched below the floor, beside old programs
		return r
	}

	others := peersToAsk(m.opts.View())
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithTimeout(ctx, m.scaleTimeout(roundTimeout, others...))
	defer cancel()

	answers := make(chan bool, len(others))
	for _, id := range others {
		wg.Go(func() {
			var reply remoteDiskProbeMessage
			answers <- m.opts.Net.Call(ctx, id, &remoteDiskProbeMessage{}, &reply) == nil && reply.prompt
		})
	}

	r.asked = len(others)
	for range others {
		if <-answers {
			r.prompt++
			if 2*r.prompt >= r.asked {
				break
			}
		}
	}
	return r
}

// peersToAsk returns the peers to ask. Those on other machines come first, because they do not share this peer's disk.
func peersToAsk(v cluster.View) []cluster.PeerID {
	var otherHosts, sameHost []cluster.PeerID
	self := v.Find(v.Self)
	for _, p := range v.Peers {
		switch {
		case p.ID == v.Self || p.Seen != cluster.Alive:
		case self != nil && p.Host == self.Host:
			sameHost = append(sameHost, p.ID)
		default:
			otherHosts = append(otherHosts, p.ID)
		}
	}
	all := slices.Concat(otherHosts, sameHost)
	return all[:min(len(all), askedPeersMax)]
}

// Serve answers another peer's request to probe this peer's disks.
func (m *DiskMonitor) Serve(
	ctx context.Context, _ cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage,
) (wire.Message, error) {
	if err := body.DecodeInto(&remoteDiskProbeMessage{}); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, promptProbeTime)
	defer cancel()
	blocksPrompt := make(chan bool, 1)
	go func() { blocksPrompt <- m.probers[1].probeSucceeds(ctx) }()
	logPrompt := m.probers[0].probeSucceeds(ctx)
	return &remoteDiskProbeMessage{prompt: <-blocksPrompt && logPrompt}, nil
}

// KindProbe is the kind of the request to probe, which needs level.Safety.
const KindProbe = wire.KindAdmin + 30

// remoteDiskProbeMessage is the request to probe, and also the answer.
type remoteDiskProbeMessage struct{ prompt bool }

func (*remoteDiskProbeMessage) Kind() wire.Kind             { return KindProbe }
func (m *remoteDiskProbeMessage) Append(b []byte) []byte    { return wire.AppendFields(b, m.fields) }
func (m *remoteDiskProbeMessage) Decode(b []byte) error     { return wire.ReadKnownFields(b, m.fields) }
func (m *remoteDiskProbeMessage) fields(f *wire.FieldCodec) { wire.Bools(f, &m.prompt) }

// diskProber probes one disk, with one goroutine, so that probes do not pile up while the disk hangs.
type diskProber struct {
	disk         Disk
	jobs         chan probeJob // capacity 1
	finishedJobs atomic.Int64  // number of finished jobs

	// Used only by Run.
	lastFinishedJobs   int64 // finishedJobs at the last poll
	waitingPolls       int
	pollsSinceProgress int    // waiting polls since the disk's last progress
	lastProgress       uint64 // at the last poll
}

type probeJob struct {
	write  bool         // probe the disk; otherwise only wait for a thaw
	result chan<- error // has room; nil: nobody waits
}

func newDiskProber(d Disk) *diskProber {
	return &diskProber{disk: d, jobs: make(chan probeJob, 1), lastFinishedJobs: -1}
}

func (p *diskProber) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case j := <-p.jobs:
			var err error
			if j.write {
				err = p.disk.Probe()
			} else {
				p.disk.AwaitThaw()
			}
			p.finishedJobs.Add(1) // an error is an answer, too; the stores deal with errors
			if j.result != nil {
				j.result <- err
			}
		}
	}
}

// poll begins the next job, and returns for how many polls no job has returned. With forceProbe the job is always a
// probe.
func (p *diskProber) poll(forceProbe bool) int {
	p.waitingPolls++
	if n := p.finishedJobs.Load(); n != p.lastFinishedJobs {
		p.lastFinishedJobs = n
		p.waitingPolls = 0
	}

	p.pollsSinceProgress = min(p.pollsSinceProgress+1, p.waitingPolls)
	if p.waitingPolls > 0 {
		before := p.lastProgress
		p.lastProgress = p.disk.Progress()
		if p.waitingPolls > 1 && p.lastProgress != before {
			p.pollsSinceProgress = 0
		}
	}

	select {
	case p.jobs <- probeJob{write: forceProbe || p.waitingPolls > 0 || p.disk.WriteWait() >= probeAfter}:
	default:
	}
	return p.waitingPolls
}

// probeSucceeds reports whether a probe succeeds before ctx ends.
func (p *diskProber) probeSucceeds(ctx context.Context) bool {
	result := make(chan error, 1)
	select {
	case p.jobs <- probeJob{write: true, result: result}:
	case <-ctx.Done():
		return false
	}
	select {
	case err := <-result:
		return err == nil
	case <-ctx.Done():
		return false
	}
}
