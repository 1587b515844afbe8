package assign

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"dfs/net/testenv"
	"dfs/sched/plane"
)

const gib = 1 << 30

// simulatedTask is a task of a simulatedCluster. Times are ticks.
type simulatedTask struct {
	plane.Task
	usedMemory      uint64 // bytes of memory while it runs
	arrival, length int
	start, end      int
}

// simulatedCluster is a cluster whose peers all follow one plan.
type simulatedCluster struct {
	t                *testing.T
	machines         []plane.Report // when they are empty
	waiting, running []*simulatedTask
	lastTurns        map[string]uint64 // by owner
	turns            uint64
	rooms            map[uint64]plane.KeptRoom // by task; nil: below level.TrueResults
}

func simTime(tick int) time.Time { return time.Unix(int64(tick), 0) }

// daemonReply returns what a daemon would answer.
func (c *simulatedCluster) daemonReply() (r plane.Reply) {
	r.Schedule.Discipline = "fcfs"
	for _, m := range c.machines {
		for _, j := range c.running {
			switch {
			case j.Peer != m.Peer:
				continue
			case j.Memory > 0:
				m.TaskMemory.UsedReserved += j.usedMemory
			default:
				m.TaskMemory.UsedByOthers += j.usedMemory
			}
			m.Memory -= min(m.Memory, j.usedMemory)
		}
		r.Reports = append(r.Reports, m)
	}

	for _, j := range c.running {
		r.Attempts = append(r.Attempts, plane.Attempt{Peer: j.Peer, CPUs: j.CPUs, Memory: j.Memory})
		r.Tasks = append(r.Tasks, plane.Task{Owner: j.Owner, State: plane.TaskRunning, Spec: j.Spec})
		if c.rooms != nil {
			r.Room.Starts = append(r.Room.Starts, simTime(j.start).UnixNano())
		}
	}
	r.Room.Kept = slices.Collect(maps.Values(c.rooms))
	for owner, turn := range c.lastTurns {
		r.Tasks = append(r.Tasks, plane.Task{Owner: owner, Token: turn})
	}
	for _, j := range c.waiting {
		r.Work = append(r.Work, j.Ready())
	}
	return r
}

// tick ends and starts tasks, and checks the machines.
func (c *simulatedCluster) tick(now int) {
	c.running = slices.DeleteFunc(c.running, func(j *simulatedTask) bool { return j.end <= now })
	reply := c.daemonReply()
	peers := Candidates(reply)
	for _, a := range Plan(reply.Work, peers, nil, reply.Tasks...) {
		i := slices.IndexFunc(c.waiting, func(j *simulatedTask) bool { return j.ID == a.Task })
		j := c.waiting[i]
		j.Peer = a.Peer
		j.start = now
		j.end = now + j.length
		delete(c.rooms, j.ID)
		c.turns++
		c.lastTurns[j.Owner] = c.turns
		c.running = append(c.running, j)
		c.waiting = slices.Delete(c.waiting, i, i+1)
	}

	keepers := 0
	for i, m := range c.machines {
		var cpus, reserved uint64
		for _, j := range c.running {
			if j.Peer == m.Peer {
				cpus += j.Slots()
				reserved += uint64(j.Memory)
			}
		}
		if cpus > m.Slots || reserved > m.Reservable() {
			c.t.Fatalf("tick %d: %s has tasks with %d CPUs and %d MiB", now, m.Peer, cpus, reserved>>20)
		}
		if peers[i].KeepsRoomFor() != 0 {
			keepers++
		}
		if op := peers[i].RoomOp(simTime(now)); op != nil {
			c.keepRoom(op, now)
		}
	}
	if keepers > 1 {
		c.t.Fatalf("tick %d: %d machines keep room", now, keepers)
	}
}

// keepRoom applies op, and checks the reason for a move.
func (c *simulatedCluster) keepRoom(op *plane.KeepRoom, now int) {
	room, isMove := c.rooms[op.ID]
	if !isMove {
		room = plane.KeptRoom{ID: op.ID, Since: simTime(now).UnixNano()}
	}

	oldest := map[string]int{}
	for _, j := range c.running {
		oldest[j.Peer] = max(oldest[j.Peer], now-j.start)
	}
	large := c.waiting[slices.IndexFunc(c.waiting, func(j *simulatedTask) bool { return j.ID == op.ID })]
	allTasksBlock := !slices.ContainsFunc(c.machines, func(m plane.Report) bool { return m.Slots != large.CPUs })
	if isMove && allTasksBlock && oldest[room.Peer] < 4*oldest[op.Peer] {
		c.t.Fatalf("tick %d: the room moves from %s to %s, with ages %v", now, room.Peer, op.Peer, oldest)
	}

	room.Peer = op.Peer
	c.rooms[op.ID] = room
}

// newUniformCluster returns a cluster of equal machines, which are named a, b and so on.
func newUniformCluster(t *testing.T, machines int, slots uint64) *simulatedCluster {
	sim := &simulatedCluster{t: t, lastTurns: map[string]uint64{}, rooms: map[uint64]plane.KeptRoom{}}
	for i := range machines {
		sim.machines = append(sim.machines, plane.Report{
			Peer:      string(rune('a' + i)),
			Available: true,
			Slots:     slots,
			Capacity:  slots,
		})
	}
	return sim
}

// runUntilLargeStarts submits a task for a whole machine, and endless small ones behind it. It returns the tick at
// which the large task starts, or deadline.
func (c *simulatedCluster) runUntilLargeStarts(now, deadline int, smallLength func() int) int {
	large := &simulatedTask{Task: plane.Task{ID: 1, Spec: plane.Spec{CPUs: c.machines[0].Slots}}, length: 1}
	c.waiting = []*simulatedTask{large}
	for id := large.ID; now < deadline; now++ {
		for len(c.waiting) < 30 {
			id++
			c.waiting = append(c.waiting, &simulatedTask{Task: plane.Task{ID: id}, length: smallLength()})
		}
		c.tick(now)
		if large.Peer != "" {
			break
		}
	}
	return now
}

// The endless task, a notebook, may be old, and have its machine to itself. It may also be the youngest task of all.
func TestLargeTaskDoesNotStarveBehindEndlessTask(t *testing.T) {
	const (
		lengthMax = 20
		arrival   = 1_000
		deadline  = arrival + 10*lengthMax
	)

	for seed := range testenv.Seeds(t, testenv.ByTier(20, 200, 5_000)) {
		random := rand.New(rand.NewPCG(seed, 0))
		length := func() int { return 1 + random.IntN(lengthMax) }
		sim := newUniformCluster(t, 2+random.IntN(3), 2<<random.IntN(3))
		notebookPeer := sim.machines[random.IntN(len(sim.machines))].Peer
		sim.running = []*simulatedTask{
			{Task: plane.Task{Peer: notebookPeer}, start: arrival >> (seed % 2), end: 2 * deadline},
		}
		for _, m := range sim.machines {
			for i := uint64(0); i < m.Slots && m.Peer != notebookPeer; i++ {
				sim.running = append(sim.running,
					&simulatedTask{Task: plane.Task{Peer: m.Peer}, start: arrival - length(), end: arrival + length()})
			}
		}

		if sim.runUntilLargeStarts(arrival, deadline, length) == deadline {
			t.Fatalf("seed %d: the large task starves, with room on %s", seed, sim.rooms[1].Peer)
		}
	}
}

// Each machine starts its two tasks shortly after each other, when those of the other machine are half done.
func TestKeptRoomDoesNotAlternateForever(t *testing.T) {
	const (
		length   = 20
		deadline = 10 * length
	)
	sim := newUniformCluster(t, 2, 2)
	for start, peer := range map[int]string{0: "a", 1: "a", 10: "b", 11: "b"} {
		sim.running = append(sim.running,
			&simulatedTask{Task: plane.Task{Peer: peer}, start: start, end: start + length})
	}

	if sim.runUntilLargeStarts(11, deadline, func() int { return length }) == deadline {
		t.Error("the large task starves")
	}
}

// Small tasks always wait, so only kept room lets a large one start.
func TestNoMachineIsOverbookedAndNoTaskStarves(t *testing.T) {
	const (
		lengthMax = 20
		waitMax   = 15 * lengthMax
	)
	largeSizes := []plane.Spec{{CPUs: 8}, {CPUs: 3}, {CPUs: 4, Memory: 6 * gib}, {Memory: 15 * gib}, {Memory: 5 * gib}}

	for seed := range testenv.Seeds(t, testenv.ByTier(3, 20, 300)) {
		random := rand.New(rand.NewPCG(seed, 0))
		owners := [][]string{{"root"}, {plane.MemberOwner(1), plane.MemberOwner(2), "root"}}[seed%2]
		sim := &simulatedCluster{t: t, lastTurns: map[string]uint64{}}
		if seed%3 > 0 {
			sim.rooms = map[uint64]plane.KeptRoom{}
		}
		for i, slots := range []uint64{8, 8, 4} {
			sim.machines = append(sim.machines, plane.Report{
				Peer:      "abc"[i : i+1],
				Available: true,
				Slots:     slots,
				Capacity:  slots,
				Memory:    2 * slots * gib,
				Runtimes:  plane.WholeSandbox,
			})
		}
		sim.machines[1].TaskMemory.Limit = 7 * gib

		var lastID uint64
		submit := func(now int, owner string, spec plane.Spec) {
			lastID++
			sim.waiting = append(sim.waiting, &simulatedTask{
				Task:       plane.Task{ID: lastID, Owner: owner, Spec: spec},
				arrival:    now,
				length:     1 + random.IntN(lengthMax),
				usedMemory: random.Uint64N(max(uint64(spec.Memory), gib/2)),
			})
		}
		submit(0, owners[0], plane.Spec{CPUs: 9})
		submit(0, owners[0], plane.Spec{Memory: 17 * gib})
		const neverFitting = 2

		for now := range 4 * waitMax {
			if now%(2*lengthMax) == 1 {
				submit(now, owners[random.IntN(len(owners))], largeSizes[random.IntN(len(largeSizes))])
			}
			for _, owner := range owners {
				queued := 0
				for _, j := range sim.waiting {
					if j.Owner == owner {
						queued++
					}
				}
				for ; queued < 20+neverFitting; queued++ {
					submit(now, owner, plane.Spec{})
				}
			}

			sim.tick(now)
			if now == 0 && len(sim.running) != 8+8+4 {
				t.Fatalf("seed %d: only %d tasks start behind those that fit nowhere", seed, len(sim.running))
			}
			for _, j := range sim.waiting[neverFitting:] {
				if now-j.arrival > waitMax {
					t.Fatalf("seed %d: task %d with %d CPUs and %d MiB starves", seed, j.ID, j.CPUs, j.Memory>>20)
				}
			}
		}
	}
}
