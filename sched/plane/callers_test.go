package plane

import (
	"testing"

	"dfs/net/fault"
	"dfs/osmodel/proc"
)

// processStates returns the states of the processes on a peer.
func (w *planeFixture) processStates(node string) map[string]proc.State {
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
	w := newFixture(t)
	machine := w.openSession("machine")
	other := w.mustPropose(&Processes{Do: ProcessCreate, Node: "b", Name: "other"}).ID
	ann := w.mustPropose(&Processes{Do: ProcessCreate, Node: "a", Name: "ann"}).ID
	w.mustPropose(&Processes{Do: ProcessCreate, Node: "a", Name: "child", PID: ann})
	w.mustPropose(&Processes{Do: ProcessCreate, Node: "b", Name: "remote", PID: ann})
	w.mustPropose(&Processes{Do: ProcessBind, Node: "a", Other: machine})

	w.mustPropose(&Processes{Do: ProcessPause, PID: ann, Status: 1})
	w.mustPropose(&Processes{Do: ProcessPause, PID: ann, Status: 1})
	if got := w.processStates("a")["ann"]; got != proc.Waiting {
		t.Error(got)
	}
	w.mustPropose(&Processes{Do: ProcessPause, PID: ann})
	if got := w.processStates("a")["ann"]; got != proc.Running {
		t.Error(got)
	}

	w.requireRefused(fault.NotExist, &Processes{Do: ProcessPause, PID: 99})
	w.fireAlarm(machine)
	for name, want := range map[string]proc.State{
		"init":  proc.Terminated,
		"ann":   proc.Terminated,
		"child": proc.Terminated,
	} {
		if got := w.processStates("a")[name]; got != want {
			t.Errorf("%s is %v", name, got)
		}
	}
	if got := w.processStates("b"); got["other"] != proc.Running || got["remote"] != proc.Running {
		t.Error(got)
	}
	w.mustPropose(&Processes{Do: ProcessCreate, Node: "a", Name: "again"}) // the machine is back

	// Unbound processes outlive the session.
	machine = w.openSession("machine")
	w.mustPropose(&Processes{Do: ProcessBind, Node: "b", Other: machine})
	w.mustPropose(&Processes{Do: ProcessBind, Node: "b", Other: machine, Status: 1})
	w.mustPropose(&Close{Session: machine})
	w.mustPropose(&Processes{Do: ProcessTerminate, PID: other})
}

// A permit that is used up is gone, and a signal brings one.
func TestUsedUpPermitReturnsOnlyBySignal(t *testing.T) {
	w := newFixture(t)
	ann := w.openSession("ann")
	w.mustPropose(&CreateSemaphore{Name: "s", Permits: 1, Binary: true})
	token := w.mustPropose(&Wait{Name: "s", Session: ann, Ask: 1, Permits: 1}).ID

	w.mustPropose(&UseUp{Name: "s", Token: token})
	w.requireRefused(fault.Stale, &UseUp{Name: "s", Token: token})

	w.mustPropose(&Close{Session: ann})
	if s, _ := w.view().Semaphore("s"); s.Permits != 0 {
		t.Errorf("%+v", s)
	}
	w.mustPropose(&Signal{Name: "s", Permits: 1})
	w.requireRefused(fault.Quota, &Signal{Name: "s", Permits: 1})
}

// Only the named peer takes a task that was submitted to it.
func TestOnlyNamedPeerTakesTaskSubmittedToIt(t *testing.T) {
	w := newFixture(t)
	id := w.mustPropose(&SubmitTo{Submit: Submit{
		Owner:   "ann",
		Program: []byte("x"),
		Tasks:   []Spec{{Name: "p", Runtime: "auto", Home: "a"}},
	}, Peer: "b"}).ID

	for _, peer := range []string{"a", "b"} {
		s := w.openSession("tasks of " + peer)
		token := w.mustPropose(&Take{Session: s, Peer: peer, IDs: []uint64{id}, Why: []string{""}}).Tokens[0]
		if (token != 0) != (peer == "b") {
			t.Errorf("%s got %d", peer, token)
		}
	}
}
