// Package assign decides which peer runs which task. Among the peers that can run a task, it chooses the peer with the
// least load. If loads are similar, it chooses the peer that holds most of the input.
//
// There is no central scheduler. Every peer computes the Plan itself, from the same list of tasks and nearly the same
// hints, and takes the tasks that the plan gives to it. So the plans rarely differ. The log gives each task to only one
// peer (plane.Take), so a wrong hint can delay a task but cannot run it twice. If the planned peer does not take its
// task, the other peers try in the order that Turn defines. So no peer has to detect that another peer has died.
package assign

import (
	"fmt"
	"hash/fnv"
	"iter"
	"math/rand/v2"

	"dfs/sched/plane"
)

// Peer is a peer that may run tasks.
type Peer struct {
	plane.Report
	Running uint64 // number of running tasks
	Sitting uint64 // number of running tasks with a terminal; these use no CPU slot
}

// tasksPerSlot is the number of tasks that may share one CPU slot if the discipline has time slices.
const tasksPerSlot = 8

// terminalsMax is the number of tasks with a terminal that one peer may run.
const terminalsMax = 32

// Peers returns the peers that are listed in r, which is an answer to plane.AskWork.
func Peers(r plane.Reply) (peers []Peer) {
	running, sitting := map[string]uint64{}, map[string]uint64{}
	for _, a := range r.Attempts {
		if a.Sits {
			sitting[a.Peer]++
		} else {
			running[a.Peer]++
		}
	}
	for _, w := range r.Reports {
		if r.Schedule.Turns() {
			w.Room = tasksPerSlot * w.Slots
		}
		peers = append(peers, Peer{Report: w, Running: running[w.Peer], Sitting: sitting[w.Peer]})
	}
	return peers
}

// Refuses reports whether p cannot run t now.
func (p *Peer) Refuses(t plane.Ready) bool {
	for range p.Refusals(t) {
		return true
	}
	return false
}

// Refusals yields every reason why p cannot run t now. If p is not available, Refusals yields only that reason.
func (p *Peer) Refusals(t plane.Ready) iter.Seq[string] {
	return func(yield func(string) bool) {
		_ = (t.Only == "" || t.Only == p.Peer || yield("the task is for "+t.Only+" alone")) &&
			(p.Here || yield("it does not answer, is being emptied, or its sidecar takes no tasks") && false) &&
			(p.Has(t.Runtime) || yield("it cannot run "+t.Runtime+" programs")) &&
			(t.Memory <= 0 || uint64(t.Memory) <= p.Memory ||
				yield(fmt.Sprintf("it has %d MiB of memory free, the task may need %d", p.Memory>>20, t.Memory>>20))) &&
			(!t.Sits || p.Sitting < terminalsMax || yield(fmt.Sprintf("it has %d tasks at terminals, and room for %d",
				p.Sitting, terminalsMax))) &&
			(t.Sits || p.Running < p.Room || yield(fmt.Sprintf("it has %d tasks, and room for %d", p.Running, p.Room)))
	}
}

// Gets adds t to the count of p's tasks.
func (p *Peer) Gets(t plane.Ready) {
	if t.Sits {
		p.Sitting++
	} else {
		p.Running++
	}
}

// load returns the load per CPU slot that p would have with one more task. 1000 means one fully used CPU.
func (p *Peer) load() uint64 { return ((p.Running+1)*1000 + p.Busy) / max(p.Slots, 1) }

// Choice gives a task to a peer.
type Choice struct {
	Task uint64
	Peer string
	Why  string
}

// Lacks returns the claims of t that are not free now.
func Lacks(t plane.Ready, free map[string]int64) (short []plane.Amount) {
	for _, c := range t.Claims {
		if free[c.Resource] < c.N {
			short = append(short, c)
		}
	}
	return short
}

// Plan assigns the tasks of work to peers, in order. It skips a task if no peer can run the task now, or if the
// resources that the task claims are not free. Plan counts each assigned task in peers, and subtracts its claims from
// free.
func Plan(work []plane.Ready, peers []Peer, free map[string]int64) (plan []Choice) {
	for _, t := range work {
		if len(Lacks(t, free)) > 0 {
			continue
		}
		best := -1
		able := 0
		for i := range peers {
			if peers[i].Refuses(t) {
				continue
			}
			able++
			if best < 0 || better(&peers[i], &peers[best], &t) {
				best = i
			}
		}
		if best < 0 {
			continue
		}
		for _, c := range t.Claims {
			free[c.Resource] -= c.N
		}
		p := &peers[best]
		plan = append(plan, Choice{t.ID, p.Peer, why(p, &t, able)})
		p.Gets(t)
	}
	return plan
}

// loadStep is a quarter of a CPU. Loads are compared in these steps. Within one step, the peer with more input wins.
const loadStep = 250

// better reports whether peer a suits t better than peer b. A hash of peer and task breaks ties. So tasks spread over
// equal peers, and all peers reach the same result.
func better(a, b *Peer, t *plane.Ready) bool {
	la, lb := a.load(), b.load()
	if la/loadStep == lb/loadStep {
		if sa, sb := t.Share(a.Peer), t.Share(b.Peer); sa != sb {
			return sa > sb
		}
	}
	if la != lb {
		return la < lb
	}
	return tieBreak(a.Peer, t.ID) < tieBreak(b.Peer, t.ID)
}

// Turn returns how many peers may try to take a task before p does, if the planned peer does not take it.
func Turn(p string, peers []Peer, task uint64) (n int) {
	for i := range peers {
		if tieBreak(peers[i].Peer, task) < tieBreak(p, task) {
			n++
		}
	}
	return n
}

func tieBreak(peer string, task uint64) uint64 {
	h := fnv.New64a()
	h.Write([]byte(peer))
	return rand.NewPCG(task, h.Sum64()).Uint64()
}

func why(p *Peer, t *plane.Ready, able int) string {
	if able == 1 {
		return "the only peer that can run it"
	}
	text := fmt.Sprintf("least loaded of %d: %d tasks and %.1f CPUs of other work on %d", able, p.Running,
		float64(p.Busy)/1000, p.Slots)
	if t.Input > 0 {
		text += fmt.Sprintf("; it has %d%% of the input", t.Share(p.Peer))
	}
	return text
}
