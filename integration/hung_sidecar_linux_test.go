package integration

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"dfs/integration/harness"
)

// The program of a stopped sidecar is gone before another attempt starts. And a drain does not end a task that may run
// only once.
func TestHungSidecarAndDrainRunNoTaskTwice(t *testing.T) {
	if runtime.NumCPU() < 2 {
		harness.SkipOrFail(t, "two tasks on one peer need two processors")
	}
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})

	// awaitProgram waits for the only process that sleeps for so many seconds, apart from an earlier one.
	awaitProgram := func(seconds string, earlierPID int) (pid int, pids []int) {
		t.Helper()
		eventually(t, "the program runs", func() error {
			pids = nil
			files, _ := filepath.Glob("/proc/[0-9]*/cmdline")
			for _, f := range files {
				if text, _ := os.ReadFile(f); string(text) == "sleep\x00"+seconds+"\x00" {
					n, _ := strconv.Atoi(strings.Split(f, "/")[2])
					pids = append(pids, n)
					if n != earlierPID {
						pid = n
					}
				}
			}
			if pid == 0 {
				return errors.New("no such process")
			}
			return nil
		})
		return pid, pids
	}

	seconds := "600." + strconv.Itoa(os.Getpid())
	id := submitTask(c.Peer(1), "--", "sleep", seconds)
	n := awaitRunning(t, c.Peer(1), id)
	hung, other := c.Peer(n), c.Peer(3-n)
	firstPID, _ := awaitProgram(seconds, 0)

	sidecar := hung.Sidecar()
	if err := syscall.Kill(sidecar, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	secondPID, pids := awaitProgram(seconds, firstPID)
	if len(pids) != 1 {
		syscall.Kill(sidecar, syscall.SIGCONT)
		t.Fatalf("the task runs twice: processes %v", pids)
	}

	n = awaitRunning(t, other, id)
	drained, spare := c.Peer(n), c.Peer(3-n)
	runPeerCommand := func(verb string, p *harness.Peer) {
		t.Helper()
		if out, code := other.Ctl("peer", verb, p.Name()); code != 0 {
			t.Fatal(out)
		}
	}

	runPeerCommand("drain", spare) // so that both tasks run on one peer
	atMostOnceID := submitTask(spare, "--at-most-once", "--", "sleep", "1"+seconds)
	atMostOncePID, _ := awaitProgram("1"+seconds, 0)
	runPeerCommand("undrain", spare)
	runPeerCommand("drain", drained)
	awaitProgram(seconds, secondPID) // the other task has moved

	var info taskInfo
	other.CtlJSON(&info, "task", "info", atMostOnceID)
	if info.State != "running" || syscall.Kill(atMostOncePID, 0) != nil {
		t.Errorf("after the drain: %+v", info)
	}
}
