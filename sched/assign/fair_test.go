package assign

import (
	"slices"
	"testing"
	"unicode"

	"dfs/sched/plane"
)

// tasksOwnedBy returns a task for each letter, with ids from 1. The letter is the owner: r is root, and the others are
// members. The task of a capital letter fits no peer.
func tasksOwnedBy(owners string) (tasks []plane.Task) {
	for i, letter := range owners {
		task := plane.Task{ID: uint64(i + 1), Owner: "root", Spec: plane.Spec{Runtime: "native"}}
		if letter != 'r' {
			task.Owner = plane.MemberOwner(uint32(unicode.ToLower(letter)))
		}
		if unicode.IsUpper(letter) {
			task.Memory = 1 << 60
		}
		tasks = append(tasks, task)
	}
	return tasks
}

func TestMembersGetFairShareOfSlots(t *testing.T) {
	for name, tc := range map[string]struct {
		served, running, ready string   // served has the order of the last turns
		want                   []uint64 // one for each free slot
	}{
		"a single task passes a batch":       {"ba", "a", "aaab", []uint64{4, 1}},
		"also on the only slot":              {"a", "", "aaab", []uint64{4}},
		"but not twice in a row":             {"ab", "", "aaab", []uint64{1}},
		"two batches alternate":              {"", "", "aaabbb", []uint64{1, 4, 2, 5}},
		"a member catches up":                {"", "aaa", "abbbb", []uint64{2, 3, 4, 1}},
		"equals keep the discipline's order": {"", "", "cab", []uint64{1, 2, 3}},
		"root keeps its place":               {"", "", "arbr", []uint64{1, 2, 3, 4}},
		"and passes no earlier member":       {"", "a", "arrb", []uint64{4, 1, 2}},
		"tasks that cannot run do not count": {"", "a", "aBBb", []uint64{4, 1}},
		"and keep no place":                  {"", "a", "Bra", []uint64{2, 3}},
	} {
		turns := tasksOwnedBy(tc.running)
		for i := range turns {
			turns[i].State = plane.TaskRunning
		}
		for _, task := range tasksOwnedBy(tc.served) {
			turns = append(turns, plane.Task{Owner: task.Owner, Token: task.ID})
		}

		var ready []plane.Ready
		for _, task := range tasksOwnedBy(tc.ready) {
			ready = append(ready, task.Ready())
		}

		peer := newCandidate("host-a", 0, 0)
		peer.Runtimes |= plane.WholeSandbox
		peer.Capacity = uint64(len(tc.want))

		var got []uint64
		for _, choice := range Plan(ready, []CandidatePeer{peer}, nil, turns...) {
			got = append(got, choice.Task)
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: the slots go to %v, want %v", name, got, tc.want)
		}
	}
}
