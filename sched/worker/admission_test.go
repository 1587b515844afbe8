package worker

import (
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/cluster/people"
	"dfs/net/cluster"
	"dfs/sched/plane"
)

const annUID = 3000

var admitAnn = Admission{SandboxOptional: true, Users: func() []uint32 { return []uint32{annUID} }}

// outsideSpec returns a task that a user wants to run outside the sandbox.
func outsideSpec(uid uint32, d time.Duration) plane.Spec {
	env := plane.RunOptions{As: &plane.Identity{UID: uid, GID: uid}}.Variables(nil)
	return plane.Spec{Runtime: "native", Estimate: int64(d), NoSandbox: true, Env: env}
}

// Any peer can write a Take op for another machine's session.
func TestTaskThatTheSettingsRuleOutIsGivenBack(t *testing.T) {
	for name, admission := range map[string]Admission{"required": {}, "another user": admitAnn} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				sim := startCluster(t, 1)
				host := sim.hosts[0]
				host.stop()
				host.adjustOptions = func(opts *Options) { opts.Admission = admission }
				host.start()
				first := sim.submit(sleepSpec(time.Hour), outsideSpec(annUID+1, time.Second))
				time.Sleep(time.Second)

				running := sim.task(first)
				take := &plane.Take{Session: running.Session, Peer: running.Peer}
				take.Add(first+1, "forced", 0)
				if res, err := host.daemon.Propose(t.Context(), take); err != nil || res.Tokens[0] == 0 {
					t.Fatalf("got %v, %v; want a token", res.Tokens, err)
				}
				time.Sleep(time.Minute)

				if task := sim.task(first + 1); task.State != plane.TaskPending || task.Attempt != 0 {
					t.Errorf("the task is %v after %d attempts, want pending after none", task.State, task.Attempt)
				}
			})
		})
	}
}

func TestNewMemberOfTheGroupIsAdmittedWithoutARestart(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim := startCluster(t, 1)
		host := sim.hosts[0]
		joinsAt := time.Now().Add(time.Hour)
		host.stop()
		host.adjustOptions = func(opts *Options) {
			opts.Admission = Admission{SandboxOptional: true, Users: func() []uint32 {
				if time.Now().Before(joinsAt) {
					return nil
				}
				return []uint32{annUID}
			}}
		}
		host.start()

		id := sim.submit(outsideSpec(annUID, time.Second))
		time.Sleep(time.Hour - time.Second)
		if state := sim.task(id).State; state != plane.TaskPending {
			t.Fatalf("the task is %v before its user is admitted", state)
		}
		time.Sleep(2 * usersLifetime)
		if state := sim.task(id).State; state != plane.TaskDone {
			t.Errorf("the task is %v, want done", state)
		}
	})
}

func TestRecordHasTheDriveUIDsOfOrdinaryUsers(t *testing.T) {
	ids, err := people.ParseIDs("3001=3000", "")
	if err != nil {
		t.Fatal(err)
	}
	users := func() []uint32 { return []uint32{0, 65534, 3001, 5000, 5000} }
	w := New(Options{IDs: ids, Admission: Admission{SandboxOptional: true, Users: users}})

	if got, want := w.Record().UIDs, []uint32{3000, 5000}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestAdmissionChecksTheClaimsOfTheLog(t *testing.T) {
	desk := plane.Proposer{ID: cluster.PeerID{1}, Name: "desk"}
	admin := plane.Proposer{ID: cluster.PeerID{2}, Name: "admin", IsAdmin: true}
	record := plane.MachineRecord{SandboxOptional: true, TrustsOwnTasks: true, Trust: []string{"desk"},
		UIDs: []uint32{annUID}}
	asRoot := func(j *Job) {
		j.Task.Spec = outsideSpec(0, 0)
		j.Task.Runtime += plane.ForTrusting
	}

	for name, c := range map[string]struct {
		change  func(j *Job)
		members []plane.Proposer // nil: desk and admin
		want    string           // a part of the refusal; "": admitted
	}{
		"unchanged":      {},
		"removed":        {members: []plane.Proposer{admin}, want: "may no longer submit tasks: desk"},
		"name reused":    {members: []plane.Proposer{{ID: cluster.PeerID{3}, Name: "desk"}, admin}, want: "no longer"},
		"renamed":        {members: []plane.Proposer{{ID: desk.ID, Name: "pc"}, admin}, want: "does not trust pc"},
		"demoted":        {members: []plane.Proposer{desk, {ID: admin.ID, Name: "admin"}}, want: "not trust admin"},
		"no origin":      {change: func(j *Job) { j.Task.Origin = plane.Origin{} }, want: "unknown"},
		"no identity":    {change: func(j *Job) { j.Task.Env = nil }, want: "Windows"},
		"JSON protocol":  {change: func(j *Job) { j.Task.Owner = plane.ProtocolOwner }, want: "JSON protocol"},
		"WebAssembly":    {change: func(j *Job) { j.Task.Runtime = "wasm" }, want: "WebAssembly"},
		"Starlark":       {change: func(j *Job) { j.Task.Runtime = "starlark" }, want: "Starlark"},
		"any runtime":    {change: func(j *Job) { j.Task.Runtime = "auto" }, want: "Starlark"},
		"claims trust":   {change: asRoot, want: "tasks of root"},
		"is really ours": {change: func(j *Job) { asRoot(j); j.Trusted = true }},
	} {
		origin := plane.Origin{Submitter: desk, Restarter: admin}
		job := Job{Task: plane.Task{Spec: outsideSpec(annUID, 0), Origin: origin}}
		if c.change != nil {
			c.change(&job)
		}
		if c.members == nil {
			c.members = []plane.Proposer{desk, admin}
		}
		var members plane.Reply
		for _, m := range c.members {
			members.Reports = append(members.Reports, plane.Report{Proposer: m})
		}

		if got := refusalOf(&job, "server", &record, &members); !strings.Contains(got, c.want) ||
			(got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// The name of a secret is in the log, so any peer can submit a task with it.
func TestSecretKeepsItsMode(t *testing.T) {
	w := New(Options{Dir: t.TempDir()})
	for _, noSandbox := range []bool{false, true} {
		name, err := w.SaveSecret(Secret{Spec: plane.Spec{NoSandbox: noSandbox}})
		if err != nil {
			t.Fatal(err)
		}

		job := Job{Task: plane.Task{Spec: plane.Spec{Private: name, NoSandbox: !noSandbox}}}
		if err := w.loadSecret(&job); err == nil {
			t.Errorf("a secret with NoSandbox %v is loaded for a task with the other mode", noSandbox)
		}
	}
}
