package integration

import (
	"fmt"
	"os"
	"testing"

	"dfs/integration/harness"
)

// Redis repeats a write that has failed. Here the write waits for its sync when the daemon dies.
func TestInterruptedAppendIsNotRepeated(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 1, harness.Options{Args: longCutOffArgs})
	server := c.Peer(1)
	p := c.AddWithFlags("--no-store")
	py := startPython(t, p.Mount)
	py.Must(t, `log, idle = rw("log", os.O_APPEND|os.O_SYNC), rw("log", os.O_APPEND)
os.write(idle, b"a"); os.write(log, b"b")`)

	server.Freeze()
	writeResult := make(chan error, 1)
	go func() { _, err := py.Run(`os.write(log, b"c")`); writeResult <- err }()
	waitUntil(t, "the daemon has the bytes", func() bool { return p.Status().PendingBytes > 0 })
	restart := p.CrashWithoutRestart()
	server.Thaw()
	restart()

	if <-writeResult == nil {
		t.Fatal("the write has succeeded")
	}
	py.Want(t, `os.write(log, b"c")`, "EIO")
	p.Reload()
	py.Want(t, `os.write(log, b"c")`, "EIO")
	py.Must(t, `os.write(idle, b"d"); os.fsync(idle)`)
	if got, err := os.ReadFile(server.Path("log")); string(got) != "abcd" {
		t.Errorf("the log has %q, %v", got, err)
	}
}

// The program shares a processor with the daemon, and stops it before it returns from sending the reply.
func TestAnsweredAppendKeepsItsHandle(t *testing.T) {
	harness.Parallel(t)
	p := harness.Start(t, 1, harness.Options{Args: longCutOffArgs}).Peer(1)
	py := startPython(t, p.Mount)
	py.Must(t, fmt.Sprintf(`import contextlib, signal
daemon, log, cpu = %d, rw("log", os.O_APPEND), [min(os.sched_getaffinity(0))]
for thread in [0] + os.listdir(f"/proc/{daemon}/task"):
    with contextlib.suppress(ProcessLookupError): os.sched_setaffinity(int(thread), cpu)
with contextlib.suppress(PermissionError): os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
os.write(log, b"a"); os.kill(daemon, signal.SIGSTOP)`, p.Daemon()))
	p.Crash()
	py.Want(t, `os.write(log, b"b"); open("log").read()`, "ab")
}
