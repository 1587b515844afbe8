package main

import (
	"fmt"
	"os/exec"
	"syscall"
	"testing"
	"time"
)

func TestPauseLeavesStoppedProcessesStopped(t *testing.T) {
	family := exec.Command("sh", "-c", `sleep 600 & echo $!; (sleep 600 & echo $!; wait) & wait`)
	family.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	out, err := family.StdoutPipe()
	if err == nil {
		err = family.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer family.Wait()
	defer syscall.Kill(-family.Process.Pid, syscall.SIGKILL)
	var frozen, grandchild int
	if _, err := fmt.Fscan(out, &frozen, &grandchild); err != nil {
		t.Fatal(err)
	}
	await := func(pid int, stopped bool) {
		t.Helper()
		for end := time.Now().Add(time.Minute); readProcess(pid).stopped != stopped; time.Sleep(time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("process %d is %+v", pid, readProcess(pid))
			}
		}
	}
	syscall.Kill(frozen, syscall.SIGSTOP)
	await(frozen, true)

	resume := pauseDescendants(family.Process.Pid)
	await(grandchild, true)
	resume()
	await(grandchild, false)
	await(frozen, true)
}
