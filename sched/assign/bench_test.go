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
	}{
		"few":   {32, []plane.Spec{{}}},
		"small": {2_000, []plane.Spec{{}}},
		"mixed": {2_000, mixed},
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
		}

		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				Plan(reply.Work, Candidates(reply), nil)
			}
		})
	}
}
