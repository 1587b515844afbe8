package plane

import (
	"testing"

	"dfs/net/fault"
	"dfs/osmodel/proc"
)

// processStates returns the states of the processes on a peer.
func (f *planeFixture) processStates(node string) map[string]proc.State {
	f.t.Helper()
	processes, err := f.view().Processes()
	if err != nil {
		f.t.Fatal(err)
	}
	states := map[string]proc.State{}
	for _, p := range processes {
		if p.Node == node {
			states[p.Name] = p.State
		}
	}
	return states
}

// The processes that a peer has created end with its machine, and init ends last. Until then they can be paused and
// resumed.
func TestProcessesEndWithTheirMachine(t *testing.T) {
	f := newFixture(t)
	machine := f.openSession("machine")
	other := f.mustPropose(&Processes{Do: ProcessCreate, Node: "b", Name: "other"}).ID
	ann := f.mustPropose(&Processes{Do: ProcessCreate, Node: "a", Name: "ann"}).ID
	f.mustPropose(&Processes{Do: ProcessCreate, Node: "a", Name: "child", PID: ann})
	f.mustPropose(&Processes{Do: ProcessCreate, Node: "b", Name: "remote", PID: ann})
	f.mustPropose(&Processes{Do: ProcessBind, Node: "a", Other: machine})

	f.mustPropose(&Processes{Do: ProcessPause, PID: ann, Status: 1})
	f.mustPropose(&Processes{Do: ProcessPause, PID: ann, Status: 1})
	if got := f.processStates("a")["ann"]; got != proc.Waiting {
		t.Error(got)
	}
	f.mustPropose(&Processes{Do: ProcessPause, PID: ann})
	if got := f.processStates("a")["ann"]; got != proc.Running {
		t.Error(got)
	}

	f.requireRefused(fault.NotExist, &Processes{Do: ProcessPause, PID: 99})
	f.fireAlarm(machine)
	for name, want := range map[string]proc.State{
		"init":  proc.Terminated,
		"ann":   proc.Terminated,
		"child": proc.Terminated,
	} {
		if got := f.processStates("a")[name]; got != want {
			t.Errorf("%s is %v", name, got)
		}
	}
	if got := f.processStates("b"); got["other"] != proc.Running || got["remote"] != proc.Running {
		t.Error(got)
	}
	f.mustPropose(&Processes{Do: ProcessCreate, Node: "a", Name: "again"}) // the machine is back

	// Unbound processes outlive the session.
	machine = f.openSession("machine")
	f.mustPropose(&Processes{Do: ProcessBind, Node: "b", Other: machine})
	f.mustPropose(&Processes{Do: ProcessBind, Node: "b", Other: machine, Status: 1})
	f.mustPropose(&Close{Session: machine})
	f.mustPropose(&Processes{Do: ProcessTerminate, PID: other})
}

// A permit that is used up does not return when its session ends. A signal adds one.
func TestUsedUpPermitReturnsOnlyBySignal(t *testing.T) {
	f := newFixture(t)
	ann := f.openSession("ann")
	f.mustPropose(&CreateSemaphore{Name: "s", Permits: 1, Binary: true})
	token := f.mustPropose(&Wait{Name: "s", Session: ann, Ask: 1, Permits: 1}).ID

	f.mustPropose(&UseUp{Name: "s", Token: token})
	f.requireRefused(fault.Stale, &UseUp{Name: "s", Token: token})

	f.mustPropose(&Close{Session: ann})
	if s, _ := f.view().Semaphore("s"); s.Permits != 0 {
		t.Errorf("%+v", s)
	}
	f.mustPropose(&Signal{Name: "s", Permits: 1})
	f.requireRefused(fault.Quota, &Signal{Name: "s", Permits: 1})
}

// Only the named peer takes a task that was submitted to it.
func TestOnlyNamedPeerTakesTaskSubmittedToIt(t *testing.T) {
	f := newFixture(t)
	id := f.mustPropose(&SubmitTo{Submit: Submit{
		Owner:   "ann",
		Program: []byte("x"),
		Tasks:   []Spec{{Name: "p", Runtime: "auto", Home: "a"}},
	}, Peer: "b"}).ID

	for _, peer := range []string{"a", "b"} {
		s := f.openSession("tasks of " + peer)
		token := f.mustPropose(&Take{Session: s, Peer: peer, IDs: []uint64{id}, Why: []string{""}}).Tokens[0]
		if (token != 0) != (peer == "b") {
			t.Errorf("%s got %d", peer, token)
		}
	}
}
