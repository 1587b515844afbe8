package plane

import (
	"reflect"
	"slices"
	"testing"

	"dfs/cluster/level"
	"dfs/cluster/state"
)

func (w *planeFixture) raiseLevel(format uint32) {
	w.proposeBody(state.Encode(state.RaiseFormatLevel{Level: format})) // its result is not one of the plane
}

func taskSpecWith(opts RunOptions) Spec {
	s := taskSpec("job")
	s.Env = opts.Variables(nil)
	return s
}

func TestTaskWaitsForItsChosenPeer(t *testing.T) {
	// An earlier version passes the option on as a variable, and all replicas must agree with it.
	for format, want := range map[uint32]string{level.NoSurprises: "", level.Everyday: "host-a"} {
		w := newFixture(t)
		w.raiseLevel(format)
		id := w.submit(taskSpecWith(RunOptions{Peer: "host-a"}))
		check := func(after string) {
			t.Helper()
			if x := w.task(id); x.State != TaskPending || x.OnlyPeer != want {
				t.Errorf("level %d, after %s: %v for %q, want %q", format, after, x.State, x.OnlyPeer, want)
			}
		}

		check("the submission")
		s := w.openSession("host-a")
		w.take(s, id)
		w.fireAlarm(s)
		check("a lost attempt")
		w.mustPropose(finishOp(id, w.take(w.openSession("host-a"), id), 1))
		w.mustPropose(&Retry{ID: id})
		check("a retry")
	}

	op := &Submit{Tasks: []Spec{taskSpec("any"), taskSpecWith(RunOptions{Peer: "host-a"})}}
	if got := op.level(); got != level.Everyday {
		t.Errorf("a chosen peer is admitted at level %d, which ignores it", got)
	}
}

func TestRootsTasksOnTheDriveAvoidSquashedPeers(t *testing.T) {
	admin := Report{Runtimes: RuntimesOf("auto")}
	squashed := Report{Runtimes: admin.Runtimes | RootSquashed}
	for name, x := range map[string]struct {
		format  uint32
		options RunOptions
		dir     string
		avoids  bool
	}{
		"on the drive":     {level.Everyday, RunOptions{As: &Identity{}}, "/films", true},
		"an earlier level": {level.NoSurprises, RunOptions{As: &Identity{}}, "/films", false},
		"beside the drive": {level.Everyday, RunOptions{As: &Identity{}}, "", false},
		"another user":     {level.Everyday, RunOptions{As: &Identity{UID: 1000}}, "/films", false},
		"a chosen peer":    {level.Everyday, RunOptions{As: &Identity{}, Peer: "host-a"}, "/films", false},
	} {
		w := newFixture(t)
		w.raiseLevel(x.format)
		spec := taskSpecWith(x.options)
		spec.Dir = x.dir
		id := w.submit(spec)

		ready, _, err := w.view().Work(false)
		if err != nil || admin.Lacks(ready[0]) != "" || (squashed.Lacks(ready[0]) != "") != x.avoids {
			t.Errorf("%s: %+v, %v", name, ready, err)
		}

		w.raiseLevel(level.Everyday)
		if w.take(w.openSession("host-a"), id) == 0 || len(w.readyTasks()) > 0 {
			t.Errorf("%s: the task is still ready after a Take", name)
		}
	}
}

func TestLargeBatchForOnePeerHidesNoOtherMembersTask(t *testing.T) {
	w := newFixture(t)
	w.raiseLevel(level.Everyday)
	one := []Spec{taskSpecWith(RunOptions{Peer: "host-a"})}
	batch := w.mustPropose(&Submit{
		Owner:   MemberOwner(1000),
		Program: []byte("x"),
		Tasks:   slices.Repeat(one, 2*readyPerList),
	}).ID
	single := w.mustPropose(&Submit{Owner: MemberOwner(1001), Program: []byte("x"), Tasks: one}).ID
	token := w.take(w.openSession("host-a"), batch)
	if !slices.Contains(w.readyTasks(), single) {
		t.Error("the single task is not offered")
	}

	r, err := w.view().Answer(Ask{What: AskWork})
	want := []Task{
		{Owner: MemberOwner(1000), Token: token},
		{Owner: MemberOwner(1001)},
		{Owner: MemberOwner(1000), State: TaskRunning},
	}
	if err != nil || !reflect.DeepEqual(r.Tasks, want) {
		t.Errorf("the members' turns: %+v, %v", r.Tasks, err)
	}
}
