package plane

import (
	"testing"

	"dfs/net/fault"
	"dfs/osmodel/proc"
)

// states returns the states of the processes on a peer.
func (w *world) states(node string) map[string]proc.State {
	w.t.Helper()
	all, err := w.view().Processes()
	if err != nil {
		w.t.Fatal(err)
	}
	m := map[string]proc.State{}
	for _, p := range all {
		if p.Node == node {
			m[p.Name] = p.State
		}
	}
	return m
}

// The processes that a peer has created end with its machine, and the first one after all others. Until then they wait
// and go on.
func TestProcessesEndWithTheirMachine(t *testing.T) {
	w := newWorld(t)
	machine := w.session("machine")
	other := w.ok(&Processes{Do: ProcessCreate, Node: "b", Name: "other"}).ID
	ann := w.ok(&Processes{Do: ProcessCreate, Node: "a", Name: "ann"}).ID
	w.ok(&Processes{Do: ProcessCreate, Node: "a", Name: "child", PID: ann})
	w.ok(&Processes{Do: ProcessCreate, Node: "b", Name: "remote", PID: ann})
	w.ok(&Processes{Do: ProcessBind, Node: "a", Other: machine})

	w.ok(&Processes{Do: ProcessPause, PID: ann, Status: 1})
	w.ok(&Processes{Do: ProcessPause, PID: ann, Status: 1})
	if got := w.states("a")["ann"]; got != proc.Waiting {
		t.Error(got)
	}
	w.ok(&Processes{Do: ProcessPause, PID: ann})
	if got := w.states("a")["ann"]; got != proc.Running {
		t.Error(got)
	}

	w.fails(fault.NotExist, &Processes{Do: ProcessPause, PID: 99})
	w.ring(machine)
	for name, want := range map[string]proc.State{"init": proc.Terminated, "ann": proc.Terminated,
		"child": proc.Terminated} {
		if got := w.states("a")[name]; got != want {
			t.Errorf("%s is %v", name, got)
		}
	}
	if got := w.states("b"); got["other"] != proc.Running || got["remote"] != proc.Running {
		t.Error(got)
	}
	w.ok(&Processes{Do: ProcessCreate, Node: "a", Name: "again"}) // the machine is back

	// Unbound processes outlive the session.
	machine = w.session("machine")
	w.ok(&Processes{Do: ProcessBind, Node: "b", Other: machine})
	w.ok(&Processes{Do: ProcessBind, Node: "b", Other: machine, Status: 1})
	w.ok(&Close{Session: machine})
	w.ok(&Processes{Do: ProcessTerminate, PID: other})
}

// A permit that is used up is gone, and a signal brings one.
func TestPermitsAreUsedUp(t *testing.T) {
	w := newWorld(t)
	ann := w.session("ann")
	w.ok(&CreateSemaphore{Name: "s", Permits: 1, Binary: true})
	token := w.ok(&Wait{Name: "s", Session: ann, Ask: 1, Permits: 1}).ID
	w.ok(&UseUp{Name: "s", Token: token})
	w.fails(fault.Stale, &UseUp{Name: "s", Token: token})
	w.ok(&Close{Session: ann})
	if s, _ := w.view().Semaphore("s"); s.Permits != 0 {
		t.Errorf("%+v", s)
	}
	w.ok(&Signal{Name: "s", Permits: 1})
	w.fails(fault.Quota, &Signal{Name: "s", Permits: 1})
}

// Only the named peer takes a task that was submitted to it.
func TestTasksForOnePeer(t *testing.T) {
	w := newWorld(t)
	id := w.ok(&SubmitTo{Submit: Submit{Owner: "ann", Program: []byte("x"),
		Tasks: []Spec{{Name: "p", Runtime: "auto", Home: "a"}}}, Peer: "b"}).ID
	for _, peer := range []string{"a", "b"} {
		s := w.session("tasks of " + peer)
		token := w.ok(&Take{Session: s, Peer: peer, IDs: []uint64{id}, Why: []string{""}}).Tokens[0]
		if (token != 0) != (peer == "b") {
			t.Errorf("%s got %d", peer, token)
		}
	}
}
