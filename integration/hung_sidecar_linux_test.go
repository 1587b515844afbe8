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

	// programOf waits for the only process that sleeps for so many seconds, apart from an earlier one.
	programOf := func(seconds string, earlier int) (pid int, all []int) {
		t.Helper()
		eventually(t, "the program runs", func() error {
			all = nil
			files, _ := filepath.Glob("/proc/[0-9]*/cmdline")
			for _, f := range files {
				if text, _ := os.ReadFile(f); string(text) == "sleep\x00"+seconds+"\x00" {
					n, _ := strconv.Atoi(strings.Split(f, "/")[2])
					all = append(all, n)
					if n != earlier {
						pid = n
					}
				}
			}
			if pid == 0 {
				return errors.New("no such process")
			}
			return nil
		})
		return pid, all
	}

	seconds := "600." + strconv.Itoa(os.Getpid())
	id := submitTask(c.Peer(1), "--", "sleep", seconds)
	n := awaitRunning(t, c.Peer(1), id)
	hung, other := c.Peer(n), c.Peer(3-n)
	first, _ := programOf(seconds, 0)

	sidecar := hung.Sidecar()
	if err := syscall.Kill(sidecar, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	second, all := programOf(seconds, first)
	if len(all) != 1 {
		syscall.Kill(sidecar, syscall.SIGCONT)
		t.Fatalf("the task runs twice: processes %v", all)
	}

	n = awaitRunning(t, other, id)
	drained, spare := c.Peer(n), c.Peer(3-n)
	peer := func(verb string, p *harness.Peer) {
		t.Helper()
		if out, code := other.Ctl("peer", verb, p.Name()); code != 0 {
			t.Fatal(out)
		}
	}

	peer("drain", spare) // so that both tasks run on one peer
	once := submitTask(spare, "--at-most-once", "--", "sleep", "1"+seconds)
	program, _ := programOf("1"+seconds, 0)
	peer("undrain", spare)
	peer("drain", drained)
	programOf(seconds, second) // the other task has moved

	var info taskInfo
	other.CtlJSON(&info, "task", "info", once)
	if info.State != "running" || syscall.Kill(program, 0) != nil {
		t.Errorf("after the drain: %+v", info)
	}
}
