package assign

import (
	"math/rand/v2"
	"slices"
	"testing"

	"dfs/net/testenv"
	"dfs/sched/plane"
)

const gib = 1 << 30

// simJob is a task of a simulated lab. Times are ticks.
type simJob struct {
	plane.Task
	uses            uint64 // bytes of memory while it runs
	arrival, length int
	end             int
}

// simLab plays a lab whose peers all follow one plan.
type simLab struct {
	t                *testing.T
	machines         []plane.Report // when they are empty
	waiting, running []*simJob
	lastTurns        map[string]uint64 // by owner
	turns            uint64
}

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
	}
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
		j.end = now + j.length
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
	}
	if keepers > 1 {
		l.t.Fatalf("tick %d: %d machines keep room", now, keepers)
	}
}

// Small tasks always wait, so only kept room lets a large one start.
func TestNoMachineIsOverbookedAndNoTaskStarves(t *testing.T) {
	const (
		lengthMax = 20
		waitMax   = 15 * lengthMax
	)
	largeSizes := []plane.Spec{{CPUs: 8}, {CPUs: 3}, {CPUs: 4, Memory: 6 * gib}, {Memory: 15 * gib}, {Memory: 5 * gib}}

	for seed := range testenv.Seeds(t, testenv.ByTier(2, 20, 300)) {
		random := rand.New(rand.NewPCG(seed, 0))
		owners := [][]string{{"root"}, {plane.MemberOwner(1), plane.MemberOwner(2), "root"}}[seed%2]
		l := &simLab{t: t, lastTurns: map[string]uint64{}}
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
