// Package assign decides which peer runs which task. Among the peers that can run a task, it chooses the peer with the
// least load. If loads are similar, it chooses the peer that stores the largest part of the task's input files.
//
// There is no central scheduler. Every peer calls Plan itself, and takes the tasks that the plan assigns to that peer.
// To take a task means to propose a plane.Take op for it. All peers plan with the same list of tasks, which is in the
// replicated state. The loads of peers travel by gossip, so two plans can differ for a moment. That is harmless: if two
// peers try to take the same task, only the first Take in the log succeeds.
//
// The chosen peer may fail to take its task, for example because it has just died. After a short time the other
// peers try to take the task, in the order that FallbackRank defines. So a task does not have to wait until gossip
// reports the death.
//
// A task may take several slots, and reserve memory. If such a task fits nowhere, one peer keeps room for it (room.go).
// That choice is the only one that the log records (keeper.go). A task with GPUs gets particular cards (cards.go).
package assign

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"iter"
	"math/rand/v2"
	"slices"

	"dfs/net/plural"
	"dfs/sched/gpu"
	"dfs/sched/plane"
)

// CandidatePeer is a peer that may run tasks. It has one CPU slot for each CPU that tasks may use (Report.Slots).
type CandidatePeer struct {
	plane.Report
	Terminals uint64 // number of running tasks with a terminal, which by default use no CPU slot

	running      load
	isTimeSliced bool
	kept         keptRoom
	takenCards   gpu.Set
	keptCards    keptCards
	runningPIDs  map[uint64]bool // of the attempts of all peers

	attempts     []startedLoad    // the oldest first; nil without plane.RoomFacts
	recordedRoom []plane.KeptRoom // of all peers
	choices      []keeperChoice   // for the room and the cards that it keeps
}

// tasksPerSlot is the number of tasks that may share one CPU slot if the scheduling discipline has time slices, as
// round robin does.
const tasksPerSlot = 8

// terminalsMax is the number of tasks with a terminal that one peer may run.
const terminalsMax = 32

// Candidates returns the peers that may run tasks, each with its capacity and its number of running tasks. reply is the
// daemon's answer to the question plane.AskWork, which lists the peers' gossiped reports and all running attempts.
func Candidates(reply plane.Reply) (peers []CandidatePeer) {
	indexOf := map[string]int{}
	runningPIDs := map[uint64]bool{}
	isTimeSliced := reply.Schedule.TimeSliced()
	for i, report := range reply.Reports {
		// With time slices several tasks share a CPU, so the peer has room for more tasks than it has slots.
		if isTimeSliced {
			report.Capacity = tasksPerSlot * report.Slots
		}
		indexOf[report.Peer] = i
		peers = append(peers, CandidatePeer{
			Report:       report,
			isTimeSliced: isTimeSliced,
			runningPIDs:  runningPIDs,
			recordedRoom: reply.Room.Kept,
		})
	}

	for n, a := range reply.Attempts {
		runningPIDs[a.PID] = true
		i, ok := indexOf[a.Peer]
		if !ok {
			continue
		}

		need := loadOf(a.Needs())
		peers[i].add(need, a.Terminal)
		peers[i].takenCards |= a.Cards
		if n < len(reply.Room.Starts) {
			peers[i].attempts = append(peers[i].attempts, startedLoad{need, a.Cards, reply.Room.Starts[n]})
		}
	}

	for i := range peers {
		slices.SortFunc(peers[i].attempts, func(a, b startedLoad) int { return cmp.Compare(a.start, b.start) })
	}
	return peers
}

// Refuses reports whether c cannot run t now.
func (c *CandidatePeer) Refuses(t plane.Ready) bool {
	for range c.Refusals(t) {
		return true
	}
	return false
}

// Unavailable is the refusal of a peer that takes no tasks at all.
const Unavailable = "it does not answer, is being emptied, or its control plane takes no tasks"

// Refusals yields every reason why c cannot run t now. If c is unavailable (silent, being drained, or without a sidecar
// that takes tasks), that is the last reason yielded. The remaining checks would use figures that may be out of date.
func (c *CandidatePeer) Refusals(t plane.Ready) iter.Seq[string] {
	return func(yield func(string) bool) {
		if t.OnlyPeer != "" && t.OnlyPeer != c.Peer && !yield("the task is for "+t.OnlyPeer+" alone") {
			return
		}

		if !c.Available {
			yield(Unavailable)
			return
		}

		if c.Runtimes&plane.OnlyConfidential != 0 && !t.IsConfidential() {
			yield(TakesNoTasks)
			return
		}

		if reason := c.Lacks(t); reason != "" && !yield(reason) {
			return
		}
		if t.OnDrive && t.OnlyPeer == "" && c.Runtimes&plane.Unmounted != 0 && !yield(NotMounted) {
			return
		}

		needs := t.Needs()
		if reason := c.lacksSize(&t, needs); reason != "" && (!yield(reason) || needs.IsLarge()) {
			return
		}
		if reason := c.lacksRoom(&t, loadOf(needs)); reason != "" {
			yield(reason)
		}
	}
}

// TakesNoTasks is the refusal of a peer with the setting task-cpus 0.
const TakesNoTasks = "it takes no tasks: dfsd config unset task-cpus, on that peer"

// NotMounted is the refusal of a peer without a mount.
const NotMounted = "it has not mounted the drive, on which the task works"

// AddTask adds t to the count of c's tasks, and returns the cards that it gets.
func (c *CandidatePeer) AddTask(t plane.Ready) (cards gpu.Set) {
	c.add(loadOf(t.Needs()), t.Terminal)
	if t.GPUs > 0 {
		cards = c.freeCards(&t).First(int(t.GPUs))
		c.takenCards |= cards
	}
	return cards
}

func (c *CandidatePeer) add(need load, hasTerminal bool) {
	if hasTerminal {
		c.Terminals++
	}
	c.running = c.running.plus(need)
}

// SlotsInUse returns the slots of c's tasks.
func (c *CandidatePeer) SlotsInUse() uint64 { return c.running.CPUs }

// loadWithTask returns the load per CPU slot that c would have with one more task. 1000 means one fully used CPU.
func (c *CandidatePeer) loadWithTask() uint64 {
	return ((c.SlotsInUse()+1)*1000 + c.OtherLoad) / max(c.Slots, 1)
}

// Assignment says which peer should run a task. Why explains the choice to users.
type Assignment struct {
	Task  uint64
	Peer  string
	Why   string
	Cards gpu.Set
}

// UnmetClaims returns the claims of t that exceed the free amount of their resource. A claim is an amount of a
// cluster-wide resource that a task holds while it runs (dfsctl run --claim).
func UnmetClaims(t plane.Ready, free map[string]int64) (unmet []plane.Amount) {
	for _, c := range t.Claims {
		if free[c.Resource] < c.N {
			unmet = append(unmet, c)
		}
	}
	return unmet
}

// Plan chooses a peer for each task, in the order of the list. It skips a task if no peer can run the task now, or if
// the task claims more of a resource than freeResources has left. Plan changes its arguments, so that later choices
// take earlier ones into account: it counts each assigned task as running in peers, and subtracts the task's claims
// from freeResources. It also notes in peers the room that they keep.
//
// A task that would exceed its owner's limits is skipped too, and keeps no room.
//
// Among the members of a task group, the one with the fewest CPUs comes first. memberTasks is Reply.Tasks.
func Plan(
	tasks []plane.Ready, peers []CandidatePeer, freeResources map[string]int64, memberTasks ...plane.Task,
) (plan []Assignment) {
	keeper := roomKeeper{peers: peers}
	planned := plannedByOwner{}
	fits := func(t *plane.Ready) bool {
		if !planned.hasRoomFor(t) || len(UnmetClaims(*t, freeResources)) > 0 {
			return false
		}

		need := loadOf(t.Needs())
		for i := range peers {
			// In a busy cluster most tasks find no room. Check that first, because Refuses formats a reason.
			if p := &peers[i]; p.fits(need, p.running) && !p.Refuses(*t) {
				return true
			}
		}
		return keeper.canKeep(t)
	}

	queues := newFairQueues(tasks, memberTasks)
	for t := queues.next(fits); t != nil; t = queues.next(fits) {
		best := -1
		eligible := 0
		for i := range peers {
			if peers[i].Refuses(*t) {
				continue
			}
			eligible++
			if best < 0 || suitsBetter(&peers[i], &peers[best], t) {
				best = i
			}
		}

		if best < 0 {
			if !keeper.keep(t) {
				queues.uncount(t)
			}
			continue
		}

		for _, c := range t.Claims {
			freeResources[c.Resource] -= c.N
		}

		planned.add(t)
		chosen := &peers[best]
		why := explainChoice(chosen, peers, t, eligible)
		plan = append(plan, Assignment{t.ID, chosen.Peer, why, chosen.AddTask(*t)})
	}
	return plan
}

// loadStep is a quarter of a CPU. Measured loads are hardly ever equal, so the location of a task's input would never
// decide between two peers. Therefore loads are first rounded down to a multiple of loadStep. If the rounded loads are
// equal, the peer that stores more of the task's input wins.
const loadStep = 250

// suitsBetter reports whether the first peer (a) suits the task better than the second (b). If load and input are
// equal, a hash of the peer's name and the task's id decides. The hash spreads tasks over equal peers, and is the same
// on every machine.
func suitsBetter(a, b *CandidatePeer, t *plane.Ready) bool {
	loadA := a.loadWithTask()
	loadB := b.loadWithTask()
	if loadA/loadStep == loadB/loadStep {
		if shareA, shareB := t.Share(a.Peer), t.Share(b.Peer); shareA != shareB {
			return shareA > shareB
		}
	}

	if loadA != loadB {
		return loadA < loadB
	}
	return tieBreak(a.Peer, t.ID) < tieBreak(b.Peer, t.ID)
}

// FallbackRank orders the peers that step in when the chosen peer fails to take a task. It returns the position of peer
// peer in that order; the peer at position 0 tries first. Each task has a different order.
func FallbackRank(peer string, peers []CandidatePeer, task uint64) (rank int) {
	for i := range peers {
		if tieBreak(peers[i].Peer, task) < tieBreak(peer, task) {
			rank++
		}
	}
	return rank
}

func tieBreak(peer string, task uint64) uint64 {
	h := fnv.New64a()
	h.Write([]byte(peer))
	return rand.NewPCG(task, h.Sum64()).Uint64()
}

func explainChoice(peer *CandidatePeer, peers []CandidatePeer, task *plane.Ready, eligible int) string {
	if eligible == 1 {
		isOnlyBusy := func(p CandidatePeer) bool { return p.Peer != peer.Peer && p.FitsWhenEmpty(*task) }
		if slices.ContainsFunc(peers, isOnlyBusy) {
			return "the only peer with room for it"
		}
		return "the only peer that can run it"
	}
	text := fmt.Sprintf("least loaded of %d: %s and %.1f CPUs of other work on %d", eligible,
		plural.Count(peer.SlotsInUse(), "task", "tasks"), float64(peer.OtherLoad)/1000, peer.Slots)
	if task.Input > 0 {
		text += fmt.Sprintf("; it has %d%% of the input", task.Share(peer.Peer))
	}
	return text
}
