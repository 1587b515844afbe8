package exercises

import (
	"slices"
	"strings"
	"testing"

	"dfs/osmodel/alloc"
	"dfs/osmodel/banker"
	"dfs/osmodel/cpu"
	"dfs/osmodel/ipc"
	"dfs/osmodel/paging"
	"dfs/osmodel/waitfor"
)

// checkParses parses a problem of a kind.
func checkParses(t *testing.T, kind, text string) {
	t.Helper()
	var err error
	r := strings.NewReader(text)
	switch kind {
	case "sched":
		_, err = cpu.ReadTrace(r)
	case "mem":
		_, err = alloc.ReadTrace(r)
	case "paging":
		_, err = paging.ReadTrace(r)
	case "banker":
		_, err = banker.ReadTrace(r)
	case "deadlock":
		if _, err = waitfor.ReadTrace(r); err != nil { // several instances of a resource
			_, err = banker.ReadSnapshot(strings.NewReader(text))
		}
	case "ipc-monitor", "ipc-posix", "ipc-sysv":
		_, err = ipc.ReadTrace(r, strings.TrimPrefix(kind, "ipc-"))
	default:
		t.Errorf("%q is no simulator", kind)
	}
	if err != nil {
		t.Errorf("%s: %v\n%s", kind, err, text)
	}
}

func TestEveryExerciseIsWellFormed(t *testing.T) {
	exercises, err := All()
	if err != nil || len(exercises) < 20 {
		t.Fatal(len(exercises), err)
	}
	for _, exercise := range exercises {
		if i := slices.Index(exercise.Flags, "--object"); i >= 0 {
			exercise.Kind += "-" + exercise.Flags[i+1]
		}
		checkParses(t, exercise.Kind, exercise.Trace)
		if exercise.Title == "" || exercise.Source == "" {
			t.Errorf("%s does not say what it is", exercise.Name)
		}
	}

	if exercise, err := Find("sched-rr"); err != nil || exercise == nil ||
		strings.Join(exercise.Flags, " ") != "--discipline rr --quantum 4" {
		t.Errorf("%+v, %v", exercise, err)
	}
	if exercise, err := Find("nothing"); exercise != nil || err != nil {
		t.Error(exercise, err)
	}
}

func TestGeneratedProblemsParseAndFollowSeed(t *testing.T) {
	for _, kind := range []string{"sched", "mem", "paging", "banker", "deadlock", "ipc-monitor", "ipc-posix",
		"ipc-sysv"} {
		for seed := range uint64(200) {
			text := Generate(kind, seed)
			checkParses(t, kind, text)
			if text != Generate(kind, seed) {
				t.Fatalf("%s: seed %d makes two problems", kind, seed)
			}
		}
		if Generate(kind, 1) == Generate(kind, 2) {
			t.Errorf("%s: two seeds make one problem", kind)
		}
	}
}

// Generated banks start in a safe state, and their requests have all outcomes.
func TestGeneratedBanksBeginSafe(t *testing.T) {
	seen := map[banker.Outcome]int{}
	for seed := range uint64(200) {
		problem, err := banker.ReadTrace(strings.NewReader(Generate("banker", seed)))
		if err != nil {
			t.Fatal(err)
		}
		bank, err := banker.New(problem.Total)
		if err != nil {
			t.Fatal(err)
		}

		for _, op := range problem.Ops {
			step := bank.Do(op)
			if (op.Verb == "process" && step.Err != nil) || (op.Verb == "request" && step.Outcome == banker.Granted &&
				step.Safe == nil) {
				t.Fatalf("seed %d: %+v", seed, step)
			}
			if op.Verb == "request" {
				seen[step.Outcome]++
			}
		}
	}

	if seen[banker.Granted] == 0 || seen[banker.Waits] == 0 || seen[banker.Denied] == 0 {
		t.Errorf("outcomes %v", seen)
	}
}

func TestSomeGeneratedGraphsAreDeadlocked(t *testing.T) {
	deadlocked := 0
	for seed := range uint64(200) {
		graph, err := waitfor.ReadTrace(strings.NewReader(Generate("deadlock", seed)))
		if err != nil {
			t.Fatal(err)
		}
		if len(graph.Analyse().Deadlocked) > 0 {
			deadlocked++
		}
	}
	if deadlocked < 20 || deadlocked > 180 {
		t.Errorf("%d of 200", deadlocked)
	}
}
