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
	rooms            map[uint64]plane.KeptRoom // by task
}

func simTime(tick int) time.Time { return time.Unix(int64(tick), 0) }

// daemonReply returns what a daemon would answer.
func (c *simulatedCluster) daemonReply() (reply plane.Reply) {
	reply.Schedule.Discipline = "fcfs"
	for _, machine := range c.machines {
		for _, task := range c.running {
			switch {
			case task.Peer != machine.Peer:
				continue
			case task.Memory > 0:
				machine.TaskMemory.UsedReserved += task.usedMemory
			default:
				machine.TaskMemory.UsedByOthers += task.usedMemory
			}
			machine.Memory -= min(machine.Memory, task.usedMemory)
		}
		reply.Reports = append(reply.Reports, machine)
	}

	for _, task := range c.running {
		reply.Attempts = append(reply.Attempts, plane.Attempt{Peer: task.Peer, CPUs: task.CPUs, Memory: task.Memory})
		reply.Tasks = append(reply.Tasks, plane.Task{Owner: task.Owner, State: plane.TaskRunning, Spec: task.Spec})
		reply.Room.Starts = append(reply.Room.Starts, simTime(task.start).UnixNano())
	}
	reply.Room.Kept = slices.Collect(maps.Values(c.rooms))
	for owner, turn := range c.lastTurns {
		reply.Tasks = append(reply.Tasks, plane.Task{Owner: owner, Token: turn})
	}
	for _, task := range c.waiting {
		reply.Work = append(reply.Work, task.Ready())
	}
	return reply
}

// tick ends and starts tasks, and checks the machines.
func (c *simulatedCluster) tick(now int) {
	c.running = slices.DeleteFunc(c.running, func(task *simulatedTask) bool { return task.end <= now })
	reply := c.daemonReply()
	peers := Candidates(reply)
	for _, choice := range Plan(reply.Work, peers, nil, reply.Tasks...) {
		i := slices.IndexFunc(c.waiting, func(task *simulatedTask) bool { return task.ID == choice.Task })
		task := c.waiting[i]
		task.Peer = choice.Peer
		task.start = now
		task.end = now + task.length
		delete(c.rooms, task.ID)
		c.turns++
		c.lastTurns[task.Owner] = c.turns
		c.running = append(c.running, task)
		c.waiting = slices.Delete(c.waiting, i, i+1)
	}

	keepers := 0
	for i, machine := range c.machines {
		var cpus, reserved uint64
		for _, task := range c.running {
			if task.Peer == machine.Peer {
				cpus += task.Needs().CPUs
				reserved += uint64(task.Memory)
			}
		}
		if cpus > machine.Slots || reserved > machine.Offer().Memory {
			c.t.Fatalf("tick %d: %s has tasks with %d CPUs and %d MiB", now, machine.Peer, cpus, reserved>>20)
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
	for _, task := range c.running {
		oldest[task.Peer] = max(oldest[task.Peer], now-task.start)
	}
	large := c.waiting[slices.IndexFunc(c.waiting, func(task *simulatedTask) bool { return task.ID == op.ID })]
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
		randomLength := func() int { return 1 + random.IntN(lengthMax) }
		sim := newUniformCluster(t, 2+random.IntN(3), 2<<random.IntN(3))
		notebookPeer := sim.machines[random.IntN(len(sim.machines))].Peer
		sim.running = []*simulatedTask{
			{Task: plane.Task{Peer: notebookPeer}, start: arrival >> (seed % 2), end: 2 * deadline},
		}
		for _, machine := range sim.machines {
			for i := uint64(0); i < machine.Slots && machine.Peer != notebookPeer; i++ {
				sim.running = append(sim.running, &simulatedTask{
					Task:  plane.Task{Peer: machine.Peer},
					start: arrival - randomLength(),
					end:   arrival + randomLength(),
				})
			}
		}

		if sim.runUntilLargeStarts(arrival, deadline, randomLength) == deadline {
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
		sim := &simulatedCluster{t: t, lastTurns: map[string]uint64{}, rooms: map[uint64]plane.KeptRoom{}}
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
				for _, task := range sim.waiting {
					if task.Owner == owner {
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
			for _, task := range sim.waiting[neverFitting:] {
				if now-task.arrival > waitMax {
					t.Fatalf("seed %d: task %d with %d CPUs and %d MiB starves", seed, task.ID, task.CPUs,
						task.Memory>>20)
				}
			}
		}
	}
}
