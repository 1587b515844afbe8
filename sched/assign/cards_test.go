package assign

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/sched/plane"
)

// peerWithCards has four CPUs, two A100 and one T4.
func peerWithCards(attempts ...plane.Attempt) []CandidatePeer {
	report := newCandidate("a", 0, 0).Report
	report.Slots = 4
	report.Capacity = 4
	report.Record.Cards = []plane.Card{
		{Index: 0, Name: "NVIDIA A100"}, {Index: 1, Name: "Tesla T4"}, {Index: 3, Name: "NVIDIA A100"},
	}
	for i := range attempts {
		attempts[i].Peer = "a"
	}
	return Candidates(plane.Reply{
		Reports:  []plane.Report{report},
		Attempts: attempts,
		Schedule: plane.Schedule{Discipline: "fcfs"},
	})
}

func TestPlanGivesEachCardToOneTask(t *testing.T) {
	one := plane.Ready{GPUs: 1}
	for name, tc := range map[string]struct {
		running []plane.Attempt
		work    []plane.Ready
		want    string // task[cards]
	}{
		"in order":       {nil, []plane.Ready{one, one, one, one, {}}, "1[0] 2[1] 3[3] 5[]"},
		"beside running": {[]plane.Attempt{{Cards: 0b10}}, []plane.Ready{{GPUs: 2}, one}, "1[0,3]"},
		"by type": {nil, []plane.Ready{{GPUs: 1, GPUType: "t4"}, {GPUs: 1, GPUType: "t4"}, {GPUs: 2, GPUType: "a100"}},
			"1[1] 3[0,3]"},
		"no CPUs are kept while the cards are taken": {[]plane.Attempt{{Cards: 0b10}},
			[]plane.Ready{{GPUs: 1, GPUType: "t4", CPUs: 4}, {CPUs: 3}}, "2[]"},
		"CPUs are kept once the cards are free": {[]plane.Attempt{{}},
			[]plane.Ready{{GPUs: 1, CPUs: 4}, {}}, ""},
		"so are the cards": {[]plane.Attempt{{}},
			[]plane.Ready{{GPUs: 1, GPUType: "t4", CPUs: 4}, {GPUs: 1, GPUType: "t4", Terminal: true}}, ""},
		"a larger task collects cards, and no CPUs": {[]plane.Attempt{{Cards: 1}},
			[]plane.Ready{{GPUs: 2, GPUType: "a100", CPUs: 4}, one, one, {CPUs: 2}}, "2[1] 4[]"},
		"but not against the child of a running task": {[]plane.Attempt{{Cards: 1, PID: 7}},
			[]plane.Ready{{GPUs: 3}, one, {GPUs: 1, Parent: 7}}, "3[1]"},
		"and not if it can never start": {[]plane.Attempt{{Cards: 1}}, []plane.Ready{{GPUs: 4}, one}, "2[1]"},
	} {
		for i := range tc.work {
			tc.work[i].ID = uint64(i + 1)
		}

		var started []string
		for _, choice := range Plan(tc.work, peerWithCards(tc.running...), nil) {
			started = append(started, fmt.Sprintf("%d[%v]", choice.Task, choice.Cards))
		}

		if got := strings.Join(started, " "); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

func TestRefusalNamesCards(t *testing.T) {
	peer := peerWithCards(plane.Attempt{Cards: 0b1000})[0]
	for cardType, want := range map[string]string{
		"a100": `its tasks use 1 of 2 suitable GPUs (index 3), and the task needs 2 of the type "a100"`,
		"h100": `it offers 3 GPUs (NVIDIA A100, Tesla T4), and the task needs 2 of the type "h100"`,
	} {
		got := slices.Collect(peer.Refusals(plane.Ready{GPUs: 2, GPUType: cardType}))

		if !slices.Equal(got, []string{want}) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// twoCardPeers has the peers a and b, each with two CPUs and two cards of its model. A task that started at the time
// 100 has a card of a, and one that started at 990 has a card of b.
func twoCardPeers(models ...string) plane.Reply {
	reply := plane.Reply{
		Attempts: []plane.Attempt{{Peer: "a", Cards: 1}, {Peer: "b", Cards: 1}},
		Schedule: plane.Schedule{Discipline: "fcfs"},
		Room:     plane.RoomFacts{Starts: []int64{100, 990}},
	}
	for i, name := range []string{"a", "b"} {
		report := newCandidate(name, 0, 0).Report
		report.Record.Cards = []plane.Card{{Index: 0, Name: models[i]}, {Index: 1, Name: models[i]}}
		reply.Reports = append(reply.Reports, report)
	}
	return reply
}

func TestCardsAreNotCollectedBehindALongTask(t *testing.T) {
	reply := twoCardPeers("T4", "T4")
	work := []plane.Ready{{ID: 1, GPUs: 2}, {ID: 2, GPUs: 2}, {ID: 3, GPUs: 1}}
	now := time.Unix(0, 1_000)
	want := plane.KeepRoom{ID: 1, Peer: "b"}

	peers := Candidates(reply)
	plan := Plan(work, peers, nil)
	if len(plan) != 1 || plan[0].Peer != "a" {
		t.Errorf("got the plan %v, want task 3 beside the long task on a", plan)
	}
	if op := peers[1].RoomOp(now); op == nil || *op != want {
		t.Errorf("b records %v, want %v", op, want)
	}

	reply.Room.Kept = []plane.KeptRoom{{ID: 1, Peer: "a", Since: 100}}
	peers = Candidates(reply)
	plan = Plan(work, peers, nil)
	if len(plan) != 1 || plan[0].Peer != "b" {
		t.Errorf("got the plan %v, want task 3 on b while the log names a", plan)
	}
	if op := peers[0].RoomOp(now); op == nil || *op != want {
		t.Errorf("a records %v, want %v", op, want)
	}
}

func TestFreeCardsDoNotBindATaskToCPUsThatALongTaskHas(t *testing.T) {
	reply := twoCardPeers("T4", "T4")
	reply.Attempts[0].Cards = 0

	plan := Plan([]plane.Ready{{ID: 1, GPUs: 2, CPUs: 2}, {ID: 2, GPUs: 1}}, Candidates(reply), nil)

	if len(plan) != 1 || plan[0].Peer != "a" {
		t.Errorf("got the plan %v, want task 2 beside the long task on a", plan)
	}
}

func TestTasksForDifferentCardsBothCollectThem(t *testing.T) {
	work := []plane.Ready{{ID: 1, GPUs: 2, GPUType: "a100"}, {ID: 2, GPUs: 2, GPUType: "t4"}, {ID: 3, GPUs: 1}}

	plan := Plan(work, Candidates(twoCardPeers("A100", "T4")), nil)

	if len(plan) != 0 {
		t.Errorf("got the plan %v, want task 3 to wait", plan)
	}
}
