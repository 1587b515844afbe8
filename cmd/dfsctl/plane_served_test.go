package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/cmd/internal/cli"
	"dfs/sched/control"
)

func TestSemaphoreCommandsGrantFenceAndRelease(t *testing.T) {
	s := newSidecar(t)
	s.expectOutput(cli.NotFound, "", "sem", "wait", "s", "--try")
	s.expectOutput(0, "created s with 1 permits\n", "sem", "create", "s", "--binary")
	s.expectOutput(0, "s was there\n", "sem", "create", "s", "--binary")
	s.expectOutput(cli.Conflict, "", "sem", "create", "s", "--permits", "3")

	token := strings.TrimSpace(s.expectOutput(0, "", "sem", "wait", "s", "--as", "P1"))
	s.expectOutput(cli.Refused, "", "sem", "wait", "s", "--try")
	s.expectOutput(cli.TimedOut, "", "sem", "wait", "s", "--timeout", "100ms")
	s.expectOutput(0, "s has 0 of 1 permits free; 1 hold it, 0 wait\n", "sem", "info", "s")
	s.expectOutput(cli.Conflict, "", "sem", "delete", "s")
	s.expectOutput(cli.Refused, "", "sem", "signal", "s", "--as", "P2")

	s.expectOutput(0, "set at", "kv", "set", "k", "under it", "--fence", "s:"+token)
	s.expectOutput(0, "s has 1 of 1 permits free\n", "sem", "signal", "s", "--as", "P1")
	s.expectOutput(cli.Conflict, "", "sem", "signal", "s", "--token", token)
	s.expectOutput(cli.Conflict, "dfsctl: kv: grant "+token+" of s is over", "kv", "set", "k", "too late", "--fence",
		"s:"+token)
	s.expectOutput(0, "under it\n", "kv", "get", "k")
	s.expectOutput(cli.Refused, "", "sem", "signal", "s", "--add")

	s.expectOutput(0, "token\n", "sem", "wait", "s", "--", "sh", "-c", "test -n \"$DFS_TOKEN\" && echo token")
	s.expectOutput(0, "s has 1 of 1 permits free; 0 hold it, 0 wait\n", "sem", "info", "s")
	if code, _, _ := s.runCtl("sem", "wait", "s", "--", "sh", "-c", "exit 42"); code != 42 {
		t.Error(code)
	}

	// A grant with --hold ends after that time, and the next waiter gets the permit.
	s.expectOutput(0, "", "sem", "wait", "s", "--hold", "1s")
	s.expectOutput(0, "", "sem", "wait", "s", "--timeout", "20s")

	var doc control.Semaphores
	if err := json.Unmarshal([]byte(s.expectOutput(0, "", "sem", "list", "--json")), &doc); err != nil ||
		doc.Schema != 1 || len(doc.Semaphores[0].Holders) != 1 {
		t.Errorf("%v %+v", err, doc)
	}
	s.expectOutput(0, "deleted s\n", "sem", "delete", "s", "--force")
}

func TestKilledCommandReturnsItsPermitAndMessage(t *testing.T) {
	s := newSidecar(t)
	s.expectOutput(0, "", "sem", "create", "s")
	s.expectOutput(0, "", "queue", "create", "q")
	s.expectOutput(0, "", "queue", "send", "q", "m")

	for _, verb := range [][]string{{"sem", "wait", "s"}, {"queue", "receive", "q"}} {
		if code, _, stderr := s.runCtl(append(verb, "--", "sh", "-c", "kill -TERM $$")...); code != 128+15 {
			t.Errorf("%s: exit code %d: %s", verb, code, stderr)
		}
	}

	s.expectOutput(0, "s has 1 of 1 permits free; 0 hold it, 0 wait\n", "sem", "info", "s")
	s.expectOutput(0, "m\n", "queue", "receive", "q", "--timeout", "20s", "--ack")
}

// A command waits for one permit while dfsctl holds another for it. Both are one process, also in a deadlock.
func TestDeadlockBetweenNestedCommandsIsDetected(t *testing.T) {
	s := newSidecar(t)
	dir := t.TempDir()
	for _, name := range []string{"a", "b"} {
		s.expectOutput(0, "", "sem", "create", name)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}

	for _, names := range [][2]string{{"a", "b"}, {"b", "a"}} {
		innerScript := fmt.Sprintf(`: >%s; until [ -e %s ]; do sleep 0.05; done; "$DFSCTL" sem wait %s`, names[0],
			names[1], names[1])
		cmd := exec.Command(self, "sem", "wait", names[0], "--", "sh", "-c", innerScript)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), asDfsctlEnv+"=1", "DFSCTL="+self, "DFS_DATA="+s.data)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			cmd.Process.Signal(os.Interrupt)
			cmd.Wait()
		})
	}

	waitUntil(t, func() bool {
		code, out, _ := s.runCtl("deadlock", "check")
		return code == cli.Conflict && strings.Count(out, "host-a/") > 2
	})
}

func TestSemaphoreDeadlockIsRefusedOrReported(t *testing.T) {
	s := newSidecar(t)
	s.expectOutput(0, "nobody is deadlocked\n", "deadlock", "check")
	for _, name := range []string{"A", "B"} {
		s.expectOutput(0, "", "sem", "create", name)
	}

	s.expectOutput(0, "", "sem", "wait", "A", "--as", "P1")
	s.expectOutput(0, "", "sem", "wait", "B", "--as", "P2")
	exitCodes := make(chan int)
	go func() {
		code, _, _ := s.runCtl("sem", "wait", "B", "--as", "P1", "--timeout", "30s")
		exitCodes <- code
	}()
	waitUntil(t, func() bool { _, out, _ := s.runCtl("deadlock", "graph"); return strings.HasPrefix(out, "1 wait\n") })

	s.expectOutput(cli.Refused, "dfsctl: semaphore: waiting would be a deadlock: ", "sem", "wait", "A", "--as", "P2",
		"--refuse-deadlock")
	s.expectOutput(0, "nobody is deadlocked\n", "deadlock", "check")

	go func() {
		code, _, _ := s.runCtl("sem", "wait", "A", "--as", "P2", "--timeout", "30s")
		exitCodes <- code
	}()
	waitUntil(t, func() bool { _, out, _ := s.runCtl("deadlock", "graph"); return strings.HasPrefix(out, "2 wait\n") })
	code, out, _ := s.runCtl("deadlock", "check")
	if code != cli.Conflict || !strings.HasPrefix(out, "deadlocked: P1, P2\n") || !strings.Contains(out, "victim") {
		t.Errorf("%d %q", code, out)
	}
	if out := s.expectOutput(0, "digraph deadlock {", "deadlock", "graph", "--dot"); !strings.Contains(out,
		`"p:P1" [label="P1", color=red]`) {
		t.Error(out)
	}

	s.expectOutput(0, "", "sem", "signal", "B", "--as", "P2")
	if code := <-exitCodes; code != 0 { // P1 holds both permits
		t.Error(code)
	}
	s.expectOutput(0, "", "sem", "signal", "A", "--as", "P1")
	if code := <-exitCodes; code != 0 {
		t.Error(code)
	}
}

// P1 waits for an answer from P2, and P2 waits for a permit that P1 has.
func TestDeadlockDetectionIncludesMessageWaits(t *testing.T) {
	s := newSidecar(t)
	s.expectOutput(0, "", "sem", "create", "A")
	s.expectOutput(0, "", "queue", "create", "answers")
	s.expectOutput(0, "", "sem", "wait", "A", "--as", "P1")

	exitCodes := make(chan int)
	go func() {
		code, _, _ := s.runCtl("queue", "receive", "answers", "--ack", "--as", "P1", "--from", "P2", "--timeout", "30s")
		exitCodes <- code
	}()
	waitUntil(t, func() bool { _, out, _ := s.runCtl("deadlock", "graph"); return strings.HasPrefix(out, "1 wait\n") })
	s.expectOutput(0, "nobody is deadlocked\n", "deadlock", "check")

	s.expectOutput(cli.Refused, "dfsctl: semaphore: waiting would be a deadlock: ", "sem", "wait", "A", "--as", "P2",
		"--refuse-deadlock")
	s.expectOutput(cli.TimedOut, "", "sem", "wait", "A", "--as", "P2", "--timeout", "100ms")

	s.expectOutput(0, "", "queue", "send", "answers", "yes")
	if code := <-exitCodes; code != 0 {
		t.Error(code)
	}

	s.expectOutput(cli.TimedOut, "", "queue", "receive", "answers", "--as", "P1", "--lent", "--timeout", "100ms")
	s.expectOutput(0, "0 wait\n", "deadlock", "graph")
}

func TestQueueCommandsDeliverRetryAndBroadcast(t *testing.T) {
	s := newSidecar(t)
	s.expectOutput(cli.NotFound, "", "queue", "send", "q", "m")
	s.expectOutput(0, "created dead\n", "queue", "create", "dead")
	s.expectOutput(0, "created q\n", "queue", "create", "q", "--tries", "2", "--dead", "dead", "--max", "3")
	s.expectOutput(cli.TimedOut, "", "queue", "receive", "q", "--timeout", "0")

	s.expectOutput(0, "sent as message ", "queue", "send", "q", "one", "--key", "k1")
	s.expectOutput(0, "was sent before, as message ", "queue", "send", "q", "one", "--key", "k1")
	s.expectOutput(0, "q has 1 message ready, 0 in flight\n", "queue", "peek", "q")
	var message control.Message
	if err := json.Unmarshal([]byte(s.expectOutput(0, "", "queue", "receive", "q", "--json")), &message); err != nil ||
		message.Value != "one" || message.Receipt == 0 || message.Tries != 1 {
		t.Fatalf("%v %+v", err, message)
	}
	receipt := func() string { b, _ := json.Marshal(message.Receipt); return string(b) }
	s.expectOutput(0, "extended\n", "queue", "extend", "q", receipt())
	s.expectOutput(0, "given back\n", "queue", "back", "q", receipt())
	s.expectOutput(cli.Conflict, "", "queue", "ack", "q", receipt())

	if code, out, _ := s.runCtl("queue", "receive", "q", "--", "sh", "-c", "cat; exit 3"); code != 3 || out != "one" {
		t.Errorf("%d %q", code, out)
	}
	s.expectOutput(0, "one\n", "queue", "receive", "dead", "--ack") // the second delivery has failed

	for _, text := range []string{"a", "b", "c"} {
		s.expectOutput(0, "", "queue", "send", "q", text)
	}
	s.expectOutput(cli.Refused, "dfsctl: queue: q is full", "queue", "send", "q", "d")
	for _, text := range []string{"a", "b", "c"} {
		s.expectOutput(0, text+"\n", "queue", "receive", "q", "--ack")
	}

	outputs := make(chan string)
	go func() {
		_, out, stderr := s.runCtl("queue", "receive", "q", "--timeout", "20s", "--ack")
		outputs <- out + stderr
	}()
	go func() {
		_, out, stderr := s.runCtl("queue", "receive", "q", "--subscribe", "--count", "2", "--timeout", "20s")
		outputs <- out + stderr
	}()
	waitUntil(t, func() bool {
		_, out, _ := s.runCtl("queue", "list", "--json")
		return strings.Contains(out, `"subscribers":1`)
	})

	s.expectOutput(0, "sent 1 copy\n", "queue", "broadcast", "q", "all")
	s.expectOutput(0, "sent 1 copy\n", "queue", "broadcast", "q", "again")
	if out := <-outputs; out != "all\nagain\n" {
		t.Errorf("%q", out)
	}

	s.expectOutput(0, "", "queue", "send", "q", "late")
	if out := <-outputs; out != "late\n" {
		t.Errorf("%q", out)
	}

	// A message that is not acknowledged in time goes to another receiver.
	s.expectOutput(0, "", "queue", "send", "q", "slow")
	start := time.Now()
	s.expectOutput(0, "slow\n", "queue", "receive", "q", "--visible", "1s")
	s.expectOutput(0, "slow\n", "queue", "receive", "q", "--timeout", "20s")
	if took := time.Since(start); took < time.Second {
		t.Errorf("the message came back after %v", took)
	}

	s.expectOutput(cli.TimedOut, "", "queue", "receive", "q", "--timeout", "0")
	s.expectOutput(cli.Conflict, "", "queue", "delete", "q")
	s.expectOutput(0, "deleted q\n", "queue", "delete", "q", "--force")
}

func TestQuotaCommandsLimitKeysAndTasks(t *testing.T) {
	s := newSidecar(t)
	currentUser, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	account := "user:" + currentUser.Username

	s.expectOutput(0, "ACCOUNT", "quota", "set", account, "keys=1,bytes=1K,tasks=1/1h")
	s.expectOutput(0, "", "kv", "set", "a", "1")
	s.expectOutput(cli.Refused,
		"dfsctl: quota "+account+" keys: at most 1, and this would make 2\n"+
			"next: dfsctl quota set "+account+" keys=NUMBER\n", "kv", "set", "b", "1")

	program := writeScript(t, "x = 1\n")
	s.expectOutput(0, "", "run", program)
	s.expectOutput(runFailed, "dfsctl: quota "+account+" tasks: at most 1 within 1h0m0s, and it has submitted 1", "run",
		program)

	s.expectOutput(0, "ACCOUNT", "quota", "set", "user:*", "tasks=none")
	var quota control.Quota
	if err := json.Unmarshal([]byte(s.expectOutput(0, "", "quota", "get", account, "--json")), &quota); err != nil ||
		quota.Tasks != 1 || quota.Keys != 1 || quota.Bytes != 2 || quota.Limits["bytes"].Most != 1024 {
		t.Errorf("%v %+v", err, quota)
	}
	if out := s.expectOutput(0, "ACCOUNT", "quota", "list"); !strings.Contains(out, "1 of 1 within 1 hour  1 of 1") ||
		!strings.Contains(out, "peer:host-a") {
		t.Error(out)
	}

	s.expectOutput(0, "", "quota", "set", account, "tasks=none,keys=none")
	s.expectOutput(0, "", "run", program)

	for _, bad := range []string{"tasks=5", "keys=5/1h", "keys", "disks=none"} {
		s.expectOutput(cli.Usage, "", "quota", "set", account, bad)
	}
	s.expectOutput(cli.Usage, "", "quota", "get", "somebody")
}

func TestBankCommandsGrantOnlySafeRequests(t *testing.T) {
	s := newSidecar(t)
	s.expectOutput(0, "the state is safe: 2 resources", "bank", "resource", "cpu=3", "memory=4K")
	s.expectOutput(cli.Refused, "", "bank", "register", "P0", "cpu=4")
	s.expectOutput(cli.NotFound, "", "bank", "register", "P0", "gpu=1")
	s.expectOutput(0, "registered P1\n", "bank", "register", "P1", "cpu=3", "memory=1K")
	s.expectOutput(0, "", "bank", "register", "P2", "cpu=3")
	s.expectOutput(cli.Conflict, "", "bank", "register", "P2", "cpu=1")

	s.expectOutput(0, "granted cpu=2 to P1\n", "bank", "request", "P1", "cpu=2")
	s.expectOutput(cli.Refused, "dfsctl: bank request: granting it to P2 would be unsafe",
		"bank", "request", "P2", "cpu=1")
	s.expectOutput(cli.Refused, "", "bank", "request", "P1", "cpu=2") // beyond its claim
	s.expectOutput(cli.TimedOut, "", "bank", "request", "P2", "cpu=2", "--timeout", "100ms")

	exitCode := make(chan int)
	go func() {
		code, _, _ := s.runCtl("bank", "request", "P2", "cpu=2", "--timeout", "20s")
		exitCode <- code
	}()
	waitUntil(t, func() bool { _, out, _ := s.runCtl("bank", "state"); return strings.Contains(out, "1 wait") })
	s.expectOutput(0, "released; granted to P2 what was waited for\n", "bank", "release", "P1", "cpu=2")
	if code := <-exitCode; code != 0 {
		t.Error(code)
	}

	if out := s.expectOutput(0, "safe: ", "bank", "safe"); !strings.Contains(out, "P2") {
		t.Error(out)
	}
	s.expectOutput(0, "released\n", "bank", "release", "P2", "--all")
	s.expectOutput(cli.NotFound, "", "bank", "release", "P2", "--all")
}

func TestMemCommandsAllocateFreeAndCompact(t *testing.T) {
	s := newSidecar(t)
	s.expectOutput(0, "created m of 100 units, best\n", "mem", "create", "m", "100", "--fit", "best")
	s.expectOutput(cli.Conflict, "", "mem", "create", "m", "100")
	s.expectOutput(cli.Usage, "", "mem", "create", "n", "100", "--fit", "loose")

	s.expectOutput(0, "a is at 0\n", "mem", "allocate", "m", "a", "30")
	s.expectOutput(0, "b is at 30\n", "mem", "allocate", "m", "b", "30")
	s.expectOutput(cli.Conflict, "", "mem", "allocate", "m", "b", "1")
	s.expectOutput(0, "freed 30 units\n", "mem", "free", "m", "a")
	s.expectOutput(cli.NotFound, "", "mem", "free", "m", "a")

	s.expectOutput(cli.Refused, "dfsctl: mem allocate: no hole of m takes 50 units", "mem", "allocate", "m", "c", "50")
	s.expectOutput(0, "70 of 100 units are free, in 2 holes, the largest of 40\n", "mem", "stats", "m")
	s.expectOutput(0, "moved 1 block\n", "mem", "compact", "m")
	s.expectOutput(0, "c is at 30\n", "mem", "allocate", "m", "c", "50")

	s.expectOutput(0, "m: 100 units, best\n", "mem", "show", "m")
	s.expectOutput(cli.Refused, "", "mem", "delete", "m")
	s.expectOutput(0, "deleted m\n", "mem", "delete", "m", "--yes")
	s.expectOutput(0, "", "plane", "resume")
}

func TestOneSignalLetsOneConsumerPass(t *testing.T) {
	s := newSidecar(t)
	if out := s.expectOutput(0, "",
		"sem", "create", "items", "--permits", "0"); !strings.Contains(out, "items --add") ||
		!strings.Contains(out, "items --consume") {
		t.Errorf("a semaphore at 0 does not name its commands: %s", out)
	}

	script := filepath.Join(t.TempDir(), "consumer.star")
	if err := os.WriteFile(script, []byte(`sem.wait("items", consume=True)`), 0o600); err != nil {
		t.Fatal(err)
	}

	for _, consumer := range [][]string{{"sem", "wait", "items", "--consume"}, {"run", script}} {
		s.expectOutput(0, "items has 1 of 1 permits free\n", "sem", "signal", "items", "--add")
		s.expectOutput(0, "", consumer...)
		s.expectOutput(0, "items has 0 of 0 permits free; 0 hold it, 0 wait\n", "sem", "info", "items")
		s.expectOutput(cli.Refused, "", "sem", "wait", "items", "--consume", "--try")
	}
	s.expectOutput(cli.Usage, "", "sem", "wait", "items", "--consume", "--hold", "1s")
}
