package control

import (
	"testing"

	"dfs/sched/plane"
	"dfs/sched/plane/link/linktest"
	"dfs/sched/worker"
)

// startServiceWithoutPython returns the Service of a peer without python3. The only peer with python3 is away, has no
// mount, and takes no tasks of a task group.
func startServiceWithoutPython(t *testing.T) *Service {
	cluster := linktest.New(t)
	for name, runtimes := range map[string]uint64{
		"server": plane.RuntimesOf("starlark", "native") | plane.WholeSandbox,
		"laptop": plane.RuntimesOf("starlark", "native", plane.Python) | plane.Unmounted,
	} {
		if err := cluster.Peer(name).ReportCapacity(t.Context(), plane.Report{Runtimes: runtimes}); err != nil {
			t.Fatal(err)
		}
	}
	cluster.Peer("laptop").Cut(true)
	return startService(t, cluster.Peer("server"))
}

func TestOnlyEligibleMembersDecideTheLanguage(t *testing.T) {
	s := startServiceWithoutPython(t)
	python := taskLanguage{runtime: plane.Python}
	starlarkFallback := taskLanguage{"starlark", plane.NoPython +
		"; install the package python3 on such a peer with Linux, and run dfsd reload there"}
	refused := taskLanguage{}
	for _, tc := range []struct {
		ask  TaskAsk
		peer string
		want taskLanguage
	}{
		{TaskAsk{}, "", python},
		{TaskAsk{}, "laptop", python},
		{TaskAsk{}, "server", refused},
		{TaskAsk{Confidential: true}, "", refused},
		{TaskAsk{Dir: "/"}, "", refused},
		{TaskAsk{Owner: plane.MemberOwner(1000)}, "", refused},
		{TaskAsk{Owner: protocolUser, Name: "a.star"}, "", python},
		{TaskAsk{Owner: protocolUser}, "server", starlarkFallback},
		{TaskAsk{Owner: protocolUser, Runtime: "python3"}, "server", refused},
		{TaskAsk{Owner: plane.MemberOwner(1000), Network: true}, "", python}, // no peer takes it in any language
		{TaskAsk{Runtime: "native"}, "", python},
		{TaskAsk{Columns: 80}, "", python},
		{TaskAsk{Name: "A.STAR"}, "", taskLanguage{runtime: "starlark"}},
		{TaskAsk{Name: "a.star", Runtime: "Python"}, "", python},
		{TaskAsk{Runtime: "python3"}, "server", refused},
	} {
		languages := s.submitter.newLanguageChooser()
		languages.onlyPeer = tc.peer
		tc.ask.Program = []byte("x = json.encode(1) or fail()")
		if got, err := languages.choose(t.Context(), tc.ask); got != tc.want || (err != nil) != (tc.want == refused) {
			t.Errorf("%+v for %q: %v %v, want %v", tc.ask, tc.peer, got, err, tc.want)
		}
	}
}

func TestChildInheritsLanguage(t *testing.T) {
	s := startServiceWithoutPython(t)
	python := taskLanguage{runtime: plane.Python}
	for parent, ofNewSource := range map[taskLanguage]taskLanguage{
		{runtime: "starlark"}:        {runtime: "starlark"},
		{"starlark", plane.NoPython}: {"starlark", plane.NoPython},
		python:                       python,
		{runtime: "auto"}:            python,
	} {
		env := plane.RunOptions{WhyStarlark: parent.whyStarlark}.Variables(nil)
		host := s.NewHost(worker.Job{
			Program: []byte("x = 1"),
			Task:    plane.Task{Spec: plane.Spec{Name: "a.star", Runtime: parent.runtime, Env: env}},
		})
		for program, want := range map[string]taskLanguage{"": parent, "y = 2": ofNewSource} {
			id := must[any](t)(host.spawn(t.Context(), hostCallArgs{Program: program}))
			child := must[TaskInfo](t)(s.tasks.info(t.Context(), TaskName{ID: id.(string)}))
			if got := (taskLanguage{child.Runtime, child.WhyStarlark}); got != want {
				t.Errorf("%v spawns %q as %v", parent, program, got)
			}
		}

		id := must[any](t)(host.spawn(t.Context(), hostCallArgs{Program: "#!/bin/sh"}))
		child := must[TaskInfo](t)(s.tasks.info(t.Context(), TaskName{ID: id.(string)}))
		if child.Runtime == "starlark" {
			t.Errorf("%v spawns a shell script as Starlark", parent)
		}
	}
}
