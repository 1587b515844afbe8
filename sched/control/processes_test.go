package control

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/sched/plane"
)

// The states of processes occur where textbooks have them.
func TestProcessTreeShowsTextbookStates(t *testing.T) {
	gate := startGate(t, nil)
	ann, bob := gate.newTextClient(), gate.newTextClient()
	treeContains := func(text string) func() bool {
		return func() bool { return strings.Contains(ann.request(`{"type": "PROCESS_TREE"}`), text) }
	}
	var created struct{ PID uint64 }
	create := func(text string) uint64 {
		t.Helper()
		mustUnmarshal(t, ann.checkAnswer(text, `"pid":`), &created)
		return created.PID
	}

	parent := create(`{"type": "CREATE_PROCESS", "name": "parent"}`)
	child := create(fmt.Sprintf(`{"type": "CREATE_PROCESS", "name": "child", "parent": %d}`, parent))
	ann.checkAnswer(`{"type": "PROCESS_TREE"}`, `parent RUNNING`, `child RUNNING`)

	ann.request(`{"type": "CREATE_SEMAPHORE", "name": "s", "value": 0}`)
	bob.conn.Write([]byte(`{"type": "WAIT_SEMAPHORE", "name": "s", "process": "child"}`))
	eventually(t, treeContains("child WAITING"))
	ann.request(`{"type": "SIGNAL_SEMAPHORE", "name": "s"}`)
	bob.readAnswer()
	eventually(t, treeContains("child RUNNING"))

	bob.conn.Write([]byte(fmt.Sprintf(`{"type": "WAIT_PROCESS", "pid": %d}`, parent)))
	eventually(t, treeContains("parent WAITING"))
	ann.checkAnswer(fmt.Sprintf(`{"type": "SIGNAL_PROCESS", "pid": %d, "signal": "STOP"}`, child), `"pids":[`)
	ann.checkAnswer(`{"type": "PROCESS_TREE"}`, `child READY stopped`)
	ann.request(fmt.Sprintf(`{"type": "SIGNAL_PROCESS", "pid": %d, "signal": "CONT"}`, child))
	ann.checkAnswer(`{"type": "PROCESS_TREE"}`, `child RUNNING`)
	ann.request(fmt.Sprintf(`{"type": "SIGNAL_PROCESS", "pid": %d, "signal": "sigterm"}`, child))
	if got := bob.readAnswer(); !strings.Contains(got, `"status":143`) {
		t.Error(got)
	}

	child = create(fmt.Sprintf(`{"type": "CREATE_PROCESS", "name": "second", "parent": %d}`, parent))
	ann.request(fmt.Sprintf(`{"type": "TERMINATE_PROCESS", "pid": %d}`, child))
	ann.checkAnswer(`{"type": "PROCESS_TREE"}`, `second ZOMBIE`)
	bob.checkAnswer(fmt.Sprintf(`{"type": "WAIT_PROCESS", "pid": %d}`, parent), `"status":137`)
	ann.checkAnswer(`{"type": "PROCESS_TREE"}`, `"name":"second","state":"TERMINATED"`)

	// No worker runs, so tasks stay pending.
	first := ann.request(`{"type": "CPU_TASK", "program": "x", "task_id": "first", "wait": false}`)
	ann.checkAnswer(`{"type": "PROCESS_TREE"}`, `first READY`)
	var task struct{ ID string }
	mustUnmarshal(t, first, &task)
	must[Submitted](t)(gate.service.submitter.submit(t.Context(), TaskAsk{
		Name:    "then",
		Program: []byte("x"),
		After:   []string{task.ID},
	}))
	ann.checkAnswer(`{"type": "PROCESS_TREE"}`, `then NEW`)

	var id uint64
	fmt.Sscan(task.ID, &id)
	ann.checkAnswer(fmt.Sprintf(`{"type": "TERMINATE_PROCESS", "pid": %d}`, pendingPIDBase+id), `"pids":[`)
	ann.checkAnswer(`{"type": "CPU_RESULT", "task_id": "first"}`, `"state":"cancelled"`)
}

// A machine's session lasts while processes that it has created are alive. When the session ends, they end too.
func TestProcessesEndWithMachineSession(t *testing.T) {
	peer := newTestPeer(t)
	s := startService(t, peer)
	created := must[ProcessDone](t)(s.processes.change(t.Context(), plane.ProcessCreate, ProcessAsk{Name: "ann"}))
	session := s.processes.machineSession()
	if session == 0 {
		t.Fatal("there is no session")
	}

	s.processes.unbindIfUnused(t.Context())
	if s.processes.machineSession() != session {
		t.Error("the session has ended before the process")
	}

	mustPropose(t, peer, &plane.Close{Session: session}) // the machine was silent for too long
	info := must[ProcessInfo](t)(s.processes.info(t.Context(), ProcessAsk{PID: created.PID}))
	if info.State != "TERMINATED" || info.Status != 137 {
		t.Errorf("%+v", info)
	}

	s.sessions.renewAll(t.Context())
	must[ProcessDone](t)(s.processes.change(t.Context(), plane.ProcessCreate, ProcessAsk{Name: "bob"}))
	newSession := s.processes.machineSession()
	if newSession == 0 || newSession == session {
		t.Error("the new process is not bound")
	}

	list := must[ProcessList](t)(s.processes.list(t.Context(), struct{}{}))
	must[ProcessDone](t)(s.processes.change(t.Context(), plane.ProcessTerminate,
		ProcessAsk{PID: list.Processes[len(list.Processes)-1].PID}))
	s.processes.unbindIfUnused(t.Context())
	if s.processes.machineSession() != 0 {
		t.Error("nothing needs the session")
	}
	if isLocal, alive := checkHome(sessionHome("host-a", 1, "machine"), "host-a"); !isLocal || !alive {
		t.Error("this machine does not run: ", os.Getpid())
	}
}

// Sessions of one process, however many, cost one lookup of that process.
func TestOrphanCheckLooksUpEachProcessOnce(t *testing.T) {
	s := newSessionRenewer(stateClient{State: newTestPeer(t)})
	for i := range 1000 {
		s.sessionsByHome[sessionHome("host-a", os.Getpid(), fmt.Sprint("client ", i))] = uint64(i)
	}
	lookups := 0
	s.startStamp = func(pid int) string { lookups++; return processStartStamp(pid) }

	s.closeOrphanedSessions(t.Context())
	if lookups != 1 || len(s.sessionsByHome) != 1000 {
		t.Errorf("%d looks, %d sessions are left", lookups, len(s.sessionsByHome))
	}
}

// fakePeerStatus is a daemon that reports a fixed list of peers.
type fakePeerStatus []admin.PeerStatus

func (f fakePeerStatus) Status(context.Context) (admin.Status, error) {
	return admin.Status{Peers: f}, nil
}

// The init process of a dead peer has ended once all other processes there have.
func TestInitOfDeadPeerEndsAfterItsOtherProcesses(t *testing.T) {
	localPeer := newTestPeer(t)
	s := startService(t, localPeer)
	for _, peer := range []string{"host-a", "host-b", "host-c"} {
		mustPropose(t, localPeer, &plane.Processes{Do: plane.ProcessCreate, Node: peer, Name: "p"})
	}
	mustPropose(t, localPeer, &plane.Processes{Do: plane.ProcessExit, PID: 4})
	s.processes.peers = fakePeerStatus{
		{Name: "host-a", State: "alive"}, {Name: "host-b", State: "dead"}, {Name: "host-c", State: "dead"},
	}

	list := must[ProcessList](t)(s.processes.list(t.Context(), struct{}{}))
	if want := "1 init (host-a) RUNNING\n└─ 2 p RUNNING\n5 init (host-c) RUNNING\n└─ 6 p RUNNING\n"; list.Tree != want {
		t.Errorf("%s\nwant %s", list.Tree, want)
	}
}
