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

// simJob is a task of a simulated lab. Times are ticks.
type simJob struct {
	plane.Task
	uses            uint64 // bytes of memory while it runs
	arrival, length int
	start, end      int
}

// simLab plays a lab whose peers all follow one plan.
type simLab struct {
	t                *testing.T
	machines         []plane.Report // when they are empty
	waiting, running []*simJob
	lastTurns        map[string]uint64 // by owner
	turns            uint64
	rooms            map[uint64]plane.KeptRoom // by task; nil: below level.TrueResults
}

func simTime(tick int) time.Time { return time.Unix(int64(tick), 0) }

// reply returns what a daemon would answer.
func (l *simLab) reply() (r plane.Reply) {
	r.Schedule.Discipline = "fcfs"
	for _, m := range l.machines {
		for _, j := range l.running {
			switch {
			case j.Peer != m.Peer:
				continue
			case j.Memory > 0:
				m.TaskMemory.UsedReserved += j.uses
			default:
				m.TaskMemory.UsedByOthers += j.uses
			}
			m.Memory -= min(m.Memory, j.uses)
		}
		r.Reports = append(r.Reports, m)
	}

	for _, j := range l.running {
		r.Attempts = append(r.Attempts, plane.Attempt{Peer: j.Peer, CPUs: j.CPUs, Memory: j.Memory})
		r.Tasks = append(r.Tasks, plane.Task{Owner: j.Owner, State: plane.TaskRunning, Spec: j.Spec})
		if l.rooms != nil {
			r.Room.Starts = append(r.Room.Starts, simTime(j.start).UnixNano())
		}
	}
	r.Room.Kept = slices.Collect(maps.Values(l.rooms))
	for owner, turn := range l.lastTurns {
		r.Tasks = append(r.Tasks, plane.Task{Owner: owner, Token: turn})
	}
	for _, j := range l.waiting {
		r.Work = append(r.Work, j.Ready())
	}
	return r
}

// tick ends and starts tasks, and checks the machines.
func (l *simLab) tick(now int) {
	l.running = slices.DeleteFunc(l.running, func(j *simJob) bool { return j.end <= now })
	reply := l.reply()
	peers := Candidates(reply)
	for _, a := range Plan(reply.Work, peers, nil, reply.Tasks...) {
		i := slices.IndexFunc(l.waiting, func(j *simJob) bool { return j.ID == a.Task })
		j := l.waiting[i]
		j.Peer = a.Peer
		j.start = now
		j.end = now + j.length
		delete(l.rooms, j.ID)
		l.turns++
		l.lastTurns[j.Owner] = l.turns
		l.running = append(l.running, j)
		l.waiting = slices.Delete(l.waiting, i, i+1)
	}

	keepers := 0
	for i, m := range l.machines {
		var cpus, reserved uint64
		for _, j := range l.running {
			if j.Peer == m.Peer {
				cpus += j.Slots()
				reserved += uint64(j.Memory)
			}
		}
		if cpus > m.Slots || reserved > m.Reservable() {
			l.t.Fatalf("tick %d: %s has tasks with %d CPUs and %d MiB", now, m.Peer, cpus, reserved>>20)
		}
		if peers[i].KeepsRoomFor() != 0 {
			keepers++
		}
		if op := peers[i].RoomOp(simTime(now)); op != nil {
			l.keepRoom(op, now)
		}
	}
	if keepers > 1 {
		l.t.Fatalf("tick %d: %d machines keep room", now, keepers)
	}
}

// keepRoom applies op, and checks the reason for a move.
func (l *simLab) keepRoom(op *plane.KeepRoom, now int) {
	room, isMove := l.rooms[op.ID]
	if !isMove {
		room = plane.KeptRoom{ID: op.ID, Since: simTime(now).UnixNano()}
	}

	oldest := map[string]int{}
	for _, j := range l.running {
		oldest[j.Peer] = max(oldest[j.Peer], now-j.start)
	}
	large := l.waiting[slices.IndexFunc(l.waiting, func(j *simJob) bool { return j.ID == op.ID })]
	allTasksBlock := !slices.ContainsFunc(l.machines, func(m plane.Report) bool { return m.Slots != large.CPUs })
	if isMove && allTasksBlock && oldest[room.Peer] < 4*oldest[op.Peer] {
		l.t.Fatalf("tick %d: the room moves from %s to %s, with ages %v", now, room.Peer, op.Peer, oldest)
	}

	room.Peer = op.Peer
	l.rooms[op.ID] = room
}

// newEvenLab returns a lab of equal machines, which are named a, b and so on.
func newEvenLab(t *testing.T, machines int, slots uint64) *simLab {
	l := &simLab{t: t, lastTurns: map[string]uint64{}, rooms: map[uint64]plane.KeptRoom{}}
	for i := range machines {
		l.machines = append(l.machines, plane.Report{Peer: string(rune('a' + i)), Available: true, Slots: slots,
			Capacity: slots})
	}
	return l
}

// awaitLarge submits a task for a whole machine, and endless small ones behind it. It returns the tick at which the
// large task starts, or deadline.
func (l *simLab) awaitLarge(now, deadline int, smallLength func() int) int {
	large := &simJob{Task: plane.Task{ID: 1, Spec: plane.Spec{CPUs: l.machines[0].Slots}}, length: 1}
	l.waiting = []*simJob{large}
	for id := large.ID; now < deadline; now++ {
		for len(l.waiting) < 30 {
			id++
			l.waiting = append(l.waiting, &simJob{Task: plane.Task{ID: id}, length: smallLength()})
		}
		l.tick(now)
		if large.Peer != "" {
			break
		}
	}
	return now
}

// The notebook may be old, and have its machine to itself. It may also be the youngest task of all.
func TestALargeTaskDoesNotWaitForANotebook(t *testing.T) {
	const (
		lengthMax = 20
		arrival   = 1_000
		deadline  = arrival + 10*lengthMax
	)

	for seed := range testenv.Seeds(t, testenv.ByTier(20, 200, 5_000)) {
		random := rand.New(rand.NewPCG(seed, 0))
		length := func() int { return 1 + random.IntN(lengthMax) }
		l := newEvenLab(t, 2+random.IntN(3), 2<<random.IntN(3))
		notebookPeer := l.machines[random.IntN(len(l.machines))].Peer
		l.running = []*simJob{{Task: plane.Task{Peer: notebookPeer}, start: arrival >> (seed % 2), end: 2 * deadline}}
		for _, m := range l.machines {
			for i := uint64(0); i < m.Slots && m.Peer != notebookPeer; i++ {
				l.running = append(l.running, &simJob{Task: plane.Task{Peer: m.Peer}, start: arrival - length(),
					end: arrival + length()})
			}
		}

		if l.awaitLarge(arrival, deadline, length) == deadline {
			t.Fatalf("seed %d: the large task starves, with room on %s", seed, l.rooms[1].Peer)
		}
	}
}

// Each machine starts its two tasks shortly after each other, when those of the other machine are half done.
func TestRoomDoesNotAlternateForEver(t *testing.T) {
	const (
		length   = 20
		deadline = 10 * length
	)
	l := newEvenLab(t, 2, 2)
	for start, peer := range map[int]string{0: "a", 1: "a", 10: "b", 11: "b"} {
		l.running = append(l.running, &simJob{Task: plane.Task{Peer: peer}, start: start, end: start + length})
	}

	if l.awaitLarge(11, deadline, func() int { return length }) == deadline {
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
		l := &simLab{t: t, lastTurns: map[string]uint64{}}
		if seed%3 > 0 {
			l.rooms = map[uint64]plane.KeptRoom{}
		}
		for i, slots := range []uint64{8, 8, 4} {
			l.machines = append(l.machines, plane.Report{Peer: "abc"[i : i+1], Available: true, Slots: slots,
				Capacity: slots, Memory: 2 * slots * gib, Runtimes: plane.WholeSandbox})
		}
		l.machines[1].TaskMemory.Limit = 7 * gib

		var lastID uint64
		submit := func(now int, owner string, spec plane.Spec) {
			lastID++
			l.waiting = append(l.waiting, &simJob{Task: plane.Task{ID: lastID, Owner: owner, Spec: spec}, arrival: now,
				length: 1 + random.IntN(lengthMax), uses: random.Uint64N(max(uint64(spec.Memory), gib/2))})
		}
		submit(0, owners[0], plane.Spec{CPUs: 9})
		submit(0, owners[0], plane.Spec{Memory: 17 * gib})
		const hopeless = 2

		for now := range 4 * waitMax {
			if now%(2*lengthMax) == 1 {
				submit(now, owners[random.IntN(len(owners))], largeSizes[random.IntN(len(largeSizes))])
			}
			for _, owner := range owners {
				queued := 0
				for _, j := range l.waiting {
					if j.Owner == owner {
						queued++
					}
				}
				for ; queued < 20+hopeless; queued++ {
					submit(now, owner, plane.Spec{})
				}
			}

			l.tick(now)
			if now == 0 && len(l.running) != 8+8+4 {
				t.Fatalf("seed %d: only %d tasks start behind those that fit nowhere", seed, len(l.running))
			}
			for _, j := range l.waiting[hopeless:] {
				if now-j.arrival > waitMax {
					t.Fatalf("seed %d: task %d with %d CPUs and %d MiB starves", seed, j.ID, j.CPUs, j.Memory>>20)
				}
			}
		}
	}
}
