package plane

import (
	"reflect"
	"slices"
	"testing"

	"dfs/cluster/level"
	"dfs/cluster/state"
)

func (f *planeFixture) raiseLevel(format uint32) {
	f.proposeBody(state.Encode(state.RaiseFormatLevel{Level: format})) // its result is not one of the plane
}

func taskSpecWith(opts RunOptions) Spec {
	s := taskSpec("job")
	s.Env = opts.Variables(nil)
	return s
}

func TestTaskWaitsForItsChosenPeer(t *testing.T) {
	// An earlier version passes the option on as a variable, and all replicas must agree with it.
	for format, want := range map[uint32]string{level.NoSurprises: "", level.Everyday: "host-a"} {
		f := newFixture(t)
		f.raiseLevel(format)
		id := f.submit(taskSpecWith(RunOptions{Peer: "host-a"}))
		checkPending := func(stage string) {
			t.Helper()
			if task := f.task(id); task.State != TaskPending || task.OnlyPeer != want {
				t.Errorf("level %d, after %s: %v for %q, want %q", format, stage, task.State, task.OnlyPeer, want)
			}
		}

		checkPending("the submission")
		session := f.openSession("host-a")
		f.take(session, id)
		f.fireAlarm(session)
		checkPending("a lost attempt")
		f.mustPropose(finishOp(id, f.take(f.openSession("host-a"), id), 1))
		f.mustPropose(&Retry{ID: id})
		checkPending("a retry")
	}
}

func TestRootsTasksOnTheDriveAvoidSquashedPeers(t *testing.T) {
	admin := Report{Runtimes: RuntimesOf("auto")}
	squashed := Report{Runtimes: admin.Runtimes | RootSquashed}
	for name, tc := range map[string]struct {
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
		f := newFixture(t)
		f.raiseLevel(tc.format)
		spec := taskSpecWith(tc.options)
		spec.Dir = tc.dir
		id := f.submit(spec)

		ready, _, err := f.view().Work(false)
		if err != nil || admin.Lacks(ready[0]) != "" || (squashed.Lacks(ready[0]) != "") != tc.avoids {
			t.Errorf("%s: %+v, %v", name, ready, err)
		}

		f.raiseLevel(level.Everyday)
		if f.take(f.openSession("host-a"), id) == 0 || len(f.readyTasks()) > 0 {
			t.Errorf("%s: the task is still ready after a Take", name)
		}
	}
}

func TestLargeBatchForOnePeerHidesNoOtherMembersTask(t *testing.T) {
	f := newFixture(t)
	f.raiseLevel(level.Everyday)
	specs := []Spec{taskSpecWith(RunOptions{Peer: "host-a"})}
	batch := f.mustPropose(&Submit{
		Owner:   MemberOwner(1000),
		Program: []byte("x"),
		Tasks:   slices.Repeat(specs, 2*readyPerList),
	}).ID
	single := f.mustPropose(&Submit{Owner: MemberOwner(1001), Program: []byte("x"), Tasks: specs}).ID
	token := f.take(f.openSession("host-a"), batch)
	if !slices.Contains(f.readyTasks(), single) {
		t.Error("the single task is not offered")
	}

	r, err := f.view().Answer(Ask{What: AskWork})
	want := []Task{
		{Owner: MemberOwner(1000), Token: token},
		{Owner: MemberOwner(1001)},
		{Owner: MemberOwner(1000), State: TaskRunning},
	}
	if err != nil || !reflect.DeepEqual(r.Tasks, want) {
		t.Errorf("the members' turns: %+v, %v", r.Tasks, err)
	}
}
