package redundancy

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/absence"
	"dfs/cluster/balance"
	"dfs/cluster/state"
	"dfs/cluster/striping"
	"dfs/net/clock/agenda"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const (
	piecesPerPeer = 60     // replicas or shards on each peer when the data was written,
	piecesMax     = 24_000 // and on all of them
	fillSteps     = 50     // number of parts in which the data is written
	// time between two parts, so that the last part has become stripes before the next is written.
	fillInterval = 2 * time.Hour
	surplusDelay = time.Hour      // time after which surplus copies are deleted
	retryDelay   = 24 * time.Hour // time after which a failed repair is tried again
)

// simulatedExtent is data that is stored on the same peers.
type simulatedExtent struct {
	bytes     int64
	location  placement.ExtentLocation
	writtenAt time.Time // also when it became replicas again
	lost      bool
}

// bytesPerHolder returns how many bytes each holder stores.
func (e *simulatedExtent) bytesPerHolder() int64 { return e.bytes / int64(max(1, e.location.Data)) }

func blocksOf(bytes int64) uint32 { return uint32(min(math.MaxUint32, max(1, bytes/blockstore.Size))) }

// simulation is the state of a cluster at one moment.
type simulation struct {
	SimulationConfig
	rng     *rand.Rand
	now     time.Duration
	fillEnd time.Duration // when all data was written
	queue   agenda.Queue[func()]

	members        cluster.View
	lastNumber     int   // number of the newest peer
	memberIndex    []int // index in members, by number; -1: not a member
	absences       map[cluster.PeerID]state.MemberDowntime
	diskLost       map[cluster.PeerID]bool // peers whose disks are lost; the others notice that later
	absenceTracker absence.Tracker
	extents        []*simulatedExtent

	repairs            []repairJob
	repairsOutdated    bool // members or their states have changed since the last list of repairs
	copyRunning        bool // a copy is running
	stuckExtents       int  // extents that need a part for which no peer has space
	tooFewMembers      bool // a stripe has more shards than there are members
	loggedStuckExtents int  // how many there are according to the log
	retryScheduled     bool // another attempt is scheduled

	convertScheduled bool // the next walk for stripes is scheduled

	balanceTrigger balance.Trigger
	checkScheduled bool // the next check of how full the peers are is scheduled
	balancePlan    *balance.Plan
	moves          []moveJob
	walkCount      int
	movesDone      int     // in this walk
	residualSpread float64 // the difference that balancing could not remove

	deathTimes []time.Duration // failures that are not repaired yet
	outcome    SimulationResult

	afterEvent func() // called after each event; may be nil (for tests)
}

func newSimulation(c SimulationConfig) (*simulation, error) {
	if err := c.Check(); err != nil {
		return nil, err
	}
	sim := &simulation{
		SimulationConfig: c,
		rng:              newRand(c.Seed),
		absences:         map[cluster.PeerID]state.MemberDowntime{},
		diskLost:         map[cluster.PeerID]bool{},
	}
	for range c.Peers {
		sim.join(0)
	}
	return sim, nil
}

// run writes the data and simulates the time after that.
func (w *simulation) run() error {
	n, bytesPerByte := storageShape(w.Layout, w.Peers)
	total := w.Fill * float64(w.Capacity) * float64(w.Peers) / (float64(n) * bytesPerByte)
	count := max(fillSteps, min(piecesPerPeer*w.Peers, piecesMax)/n)
	size := int64(total/float64(count)) / blockstore.Size * blockstore.Size

	if size > 0 {
		for i := range fillSteps {
			part := int64(count*(i+1)/fillSteps-count*i/fillSteps) * size
			w.schedule(time.Duration(i)*fillInterval, func() { w.writeData(part, size) })
		}
	}

	w.fillEnd = fillSteps * fillInterval
	w.schedule(w.fillEnd, w.startStatistics)
	end := w.fillEnd + time.Duration(w.Years*float64(Year))
	for _, s := range w.Steps {
		end = max(end, w.fillEnd+s.At+30*24*time.Hour)
		w.schedule(w.fillEnd+s.At, func() { w.applyEvent(s) })
	}

	for w.queue.Due(end) {
		e := w.queue.Pop()
		w.now = e.At
		e.What()
		if w.afterEvent != nil {
			w.afterEvent()
		}
	}

	if len(w.extents) == 0 && size > 0 {
		return fault.New("sim redundancy", fault.NoSpace, "%d peers cannot hold the data", w.Peers)
	}
	return nil
}

// startStatistics is called when the data is written. Statistics start there.
func (w *simulation) startStatistics() {
	w.outcome.Traffic = DiskWriteTotals{}
	w.outcome.Log = nil
	w.outcome.Rests = 0
	w.scheduleDeath()
}

// scheduleDeath schedules the next random failure of a peer.
func (w *simulation) scheduleDeath() {
	if w.Failures == 0 {
		return
	}
	perYear := w.Failures * float64(len(w.members.Peers))
	w.schedule(w.now+time.Duration(w.rng.ExpFloat64()/perYear*float64(Year)), func() {
		if len(w.members.Peers) > 1 {
			w.killPeer(&w.members.Peers[w.rng.IntN(len(w.members.Peers))])
		}
		w.scheduleDeath()
	})
}

func (w *simulation) applyEvent(event ScenarioEvent) {
	p := w.peer(peerIDOf(event.Peer))
	if p == nil && event.Verb != Join && event.Verb != Write && event.Verb != Delete {
		w.logf("there is no p%d to %s", event.Peer, event.Verb)
		return
	}

	switch event.Verb {
	case Join:
		w.join(event.Bytes)
		w.logf("p%d joins", w.lastNumber)
	case Die:
		w.killPeer(p)
	case Away, Stop:
		w.logf("p%d is away", event.Peer)
		w.disconnectPeer(p, event.Verb == Stop)
	case Back:
		w.logf("p%d is back", event.Peer)
		w.returnPeer(p)
	case Drain:
		w.logf("p%d is drained", event.Peer)
		p.State = cluster.Draining
	case Write:
		w.logf("new data: %s", formatGBOrTB(event.Bytes))
		w.writeData(event.Bytes, max(event.Bytes/fillSteps, blockstore.Size))
	case Delete:
		w.logf("%s are deleted", formatGBOrTB(event.Bytes))
		w.deleteOldest(event.Bytes)
	}

	w.membersChanged()
}

// join adds an empty peer.
func (w *simulation) join(capacity int64) {
	capacity = cmp.Or(capacity, w.Capacity)
	w.lastNumber++
	p := cluster.Peer{
		Member: cluster.Member{
			ID:       peerIDOf(w.lastNumber),
			Capacity: capacity,
			Host:     fmt.Sprint("host", w.lastNumber),
		},
		Reserve: capacity / 100,
	}
	if w.Zones > 0 {
		p.Zone = fmt.Sprint("zone", w.lastNumber%w.Zones)
	}
	w.members.Peers = append(w.members.Peers, p) // its id is the highest
	w.reindexMembers()
}

// reindexMembers updates the index of all members.
func (w *simulation) reindexMembers() {
	w.memberIndex = slices.Repeat([]int{-1}, w.lastNumber+1)
	for i := range w.members.Peers {
		w.memberIndex[peerNumberOf(w.members.Peers[i].ID)] = i
	}
}

// peer returns a member, or nil.
func (w *simulation) peer(id cluster.PeerID) *cluster.Peer {
	if n := peerNumberOf(id); n < len(w.memberIndex) && w.memberIndex[n] >= 0 {
		return &w.members.Peers[w.memberIndex[n]]
	}
	return nil
}

// disconnectPeer makes a peer unreachable.
func (w *simulation) disconnectPeer(p *cluster.Peer, planned bool) {
	p.Seen = cluster.Dead
	if planned {
		w.applyFact(absence.AbsenceFact(p.ID, w.time(), true))
	}
	w.checkAbsences()
}

// checkAbsences lets the leader check which peers are away, and schedules the next check that can matter.
func (w *simulation) checkAbsences() {
	var absentPeers []absence.PeerReachability
	for i := range w.members.Peers {
		if p := &w.members.Peers[i]; p.Seen == cluster.Dead {
			absentPeers = append(absentPeers,
				absence.PeerReachability{ID: p.ID, State: p.State, Known: w.absences[p.ID]})
		}
	}

	for _, f := range w.absenceTracker.Check(w.time(), absentPeers, w.Grace) {
		w.applyFact(f)
	}

	nextCheck := time.Duration(0)
	for _, a := range absentPeers {
		p := w.peer(a.ID)
		if p.State != cluster.Alive {
			continue
		}
		due := w.now + 5*time.Second // until the log records its absence
		if k := w.absences[a.ID]; k.Since != 0 {
			due = max(w.Grace.RepairTime(k).Sub(epoch), w.now+time.Minute)
		}
		if nextCheck == 0 || due < nextCheck {
			nextCheck = due
		}
	}

	if nextCheck > 0 {
		w.schedule(nextCheck, w.checkAbsences)
	}
}

// applyFact carries out a fact about a member that the leader has logged.
func (w *simulation) applyFact(f state.ClusterFactOp) {
	switch f := f.(type) {
	case state.SetMemberDowntime:
		w.absences[f.Peer] = f.MemberDowntime
	case state.SetMember:
		if p := w.peer(f.ID); p != nil && p.State != f.State {
			p.State = f.State
			w.logf("p%d has been away for long: its copies no longer count", peerNumberOf(f.ID))
			w.membersChanged()
		}
	}
}

// returnPeer returns a peer with all its data.
func (w *simulation) returnPeer(p *cluster.Peer) {
	p.Seen = cluster.Alive
	delete(w.absences, p.ID)
	if p.State == cluster.Dead {
		p.State = cluster.Alive
	}
	w.schedule(w.now+surplusDelay, w.deleteSurplus)
}

// killPeer loses a peer and its disk.
func (w *simulation) killPeer(p *cluster.Peer) {
	id := p.ID
	if w.diskLost[id] {
		return
	}

	w.diskLost[id] = true
	w.outcome.Deaths++
	w.deathTimes = append(w.deathTimes, w.now)
	w.logf("p%d dies", peerNumberOf(id))

	lostBytes := int64(0)
	for _, e := range w.extents {
		if e.lost || !slices.Contains(e.location.Peers, id) {
			continue
		}
		e.lost = w.survivingDisks(e) < int(max(1, e.location.Data))
		if e.lost {
			lostBytes += e.bytes
		}
	}
	if lostBytes > 0 {
		w.outcome.Lost += lostBytes
		w.logf("%s are lost", formatGBOrTB(lostBytes))
	}

	w.disconnectPeer(p, false)
	if w.Replace > 0 {
		w.schedule(w.now+w.Replace, func() {
			w.removeMember(id)
			w.join(0)
			w.logf("p%d replaces p%d", w.lastNumber, peerNumberOf(id))
			w.membersChanged()
		})
	}
}

// survivingDisks returns the number of disks that have a part of e, on peers that are present or may return.
func (w *simulation) survivingDisks(e *simulatedExtent) (n int) {
	for _, id := range e.location.Peers {
		if !w.diskLost[id] {
			n++
		}
	}
	return n
}

// removeMember ends the membership of a dead peer.
func (w *simulation) removeMember(id cluster.PeerID) {
	w.members.Peers = slices.DeleteFunc(w.members.Peers, func(p cluster.Peer) bool { return p.ID == id })
	delete(w.absences, id)
	w.reindexMembers()
}

// writeData places new data, in extents of a size.
func (w *simulation) writeData(bytes, extentSize int64) {
	for ; bytes >= extentSize; bytes -= extentSize {
		self := w.members.Peers[w.rng.IntN(len(w.members.Peers))].ID
		v := cluster.View{Self: self, Peers: w.members.Peers}
		want := placement.TargetCopies(w.Layout, w.countingMembers())
		picked, _, err := w.policy(w.Layout, nil).Pick(v, want, blocksOf(extentSize), nil)
		if err != nil {
			w.logf("no room for new data")
			break
		}
		e := &simulatedExtent{
			bytes:     extentSize,
			location:  placement.ExtentLocation{Data: 1, Peers: picked},
			writtenAt: w.time(),
		}
		for _, id := range picked {
			w.addStored(id, extentSize)
			w.outcome.Traffic.Written += extentSize
		}
		w.extents = append(w.extents, e)
	}
	w.scheduleConvert(striping.WalkInterval)
}

// deleteOldest deletes the oldest data.
func (w *simulation) deleteOldest(bytes int64) {
	for ; bytes > 0 && len(w.extents) > 0; w.extents = w.extents[1:] {
		e := w.extents[0]
		bytes -= e.bytes
		for _, id := range e.location.Peers {
			w.addStored(id, -e.bytesPerHolder())
		}
		e.lost = true // for a move that has already begun
	}
}

// policy returns the policy of a daemon for a layout.
func (w *simulation) policy(layout placement.Layout, have []cluster.PeerID) placement.Policy {
	return placement.New(layout.Options(have), w.rng)
}

// addStored changes how many bytes a peer holds.
func (w *simulation) addStored(id cluster.PeerID, bytes int64) {
	if p := w.peer(id); p != nil {
		p.Stored += bytes
	}
}

// countingMembers returns the number of members whose replicas count.
func (w *simulation) countingMembers() (n int) {
	for i := range w.members.Peers {
		if w.members.Peers[i].Counts() {
			n++
		}
	}
	return n
}

func (w *simulation) result() SimulationResult {
	r := w.outcome
	r.Peers = len(w.members.Peers)
	r.Extents = len(w.extents)
	r.Least = 1
	for _, p := range w.members.Peers {
		fill := float64(p.Stored) / float64(p.Capacity)
		r.Least = min(r.Least, fill)
		r.Most = max(r.Most, fill)
		r.Mean += fill / float64(len(w.members.Peers))
	}
	return r
}

func (w *simulation) logf(format string, args ...any) {
	w.outcome.Log = append(w.outcome.Log, SimulatedEventLine{w.now - w.fillEnd, fmt.Sprintf(format, args...)})
	if len(w.outcome.Log) > logMax {
		w.outcome.Log = w.outcome.Log[1:]
	}
}

// formatDuration writes a time in hours and minutes.
func formatDuration(d time.Duration) string {
	return strings.TrimSuffix(d.Round(time.Minute).String(), "0s")
}

func formatGBOrTB(bytes int64) string {
	if bytes >= 1e12 {
		return fmt.Sprintf("%.1f TB", float64(bytes)/1e12)
	}
	return fmt.Sprintf("%.1f GB", float64(bytes)/1e9)
}
