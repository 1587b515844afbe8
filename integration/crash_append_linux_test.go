package integration

import (
	"os"
	"testing"

	"dfs/integration/harness"
)

// Redis repeats a write that has failed. Here the write waits for its sync when the daemon dies.
func TestInterruptedAppendIsNotRepeated(t *testing.T) {
	harness.Together(t)
	c := harness.Start(t, 1, harness.Options{Args: patientCalls})
	server, p := c.Peer(1), c.AddWithFlags("--no-store")
	y := pythonIn(t, p.Mount)
	y.Must(t, `log, idle = rw("log", os.O_APPEND|os.O_SYNC), rw("log", os.O_APPEND)
os.write(idle, b"a"); os.write(log, b"b")`)
	server.Freeze()
	wrote := make(chan error, 1)
	go func() { _, err := y.Run(`os.write(log, b"c")`); wrote <- err }()
	until(t, "the daemon has the bytes", func() bool { return p.Status().PendingBytes > 0 })
	restart := p.CrashAndWait()
	server.Thaw()
	restart()
	if <-wrote == nil {
		t.Fatal("the write has succeeded")
	}
	y.Want(t, `os.write(log, b"c")`, "EIO")
	p.Reload()
	y.Want(t, `os.write(log, b"c")`, "EIO")
	y.Must(t, `os.write(idle, b"d"); os.fsync(idle)`)
	if got, err := os.ReadFile(server.Path("log")); string(got) != "abcd" {
		t.Errorf("the log has %q, %v", got, err)
	}
}
