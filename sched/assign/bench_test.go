package assign

import (
	"fmt"
	"testing"

	"dfs/sched/plane"
)

// One plan for the ready tasks of up to 50 members, on 16 peers whose CPUs are half used.
func BenchmarkPlan(b *testing.B) {
	mixed := []plane.Spec{{}, {CPUs: 4}, {Memory: 1 << 28}, {CPUs: 8, Memory: 1 << 30}, {CPUs: 9}, {Memory: 1 << 31}}
	for name, tc := range map[string]struct {
		tasks int
		specs []plane.Spec
		limit uint64 // on each member's CPUs; 0: none
	}{
		"few":   {32, []plane.Spec{{}}, 0},
		"small": {2_000, []plane.Spec{{}}, 0},
		"mixed": {2_000, mixed, 0},

		"small-limited": {2_000, []plane.Spec{{}}, 16},
		"mixed-limited": {2_000, mixed, 16},
	} {
		reply := plane.Reply{Schedule: plane.Schedule{Discipline: "fcfs"}}
		for i := range 16 {
			report := newCandidate(fmt.Sprint("peer", i), 0, 0).Report
			report.Slots = 8
			report.Capacity = 8
			report.Runtimes |= plane.WholeSandbox
			reply.Reports = append(reply.Reports, report)
			for range 4 {
				reply.Attempts = append(reply.Attempts, plane.Attempt{Peer: report.Peer})
			}
		}
		for i := range tc.tasks {
			spec := tc.specs[i%len(tc.specs)]
			task := plane.Task{ID: uint64(i + 1), Owner: plane.MemberOwner(uint32(i % 50)), Spec: spec}
			reply.Work = append(reply.Work, task.Ready())
			if tc.limit > 0 {
				reply.Work[i].Headroom = plane.Headroom{Owner: uint64(i%50 + 1), CPUs: tc.limit}
			}
		}

		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				Plan(reply.Work, Candidates(reply), nil)
			}
		})
	}
}
