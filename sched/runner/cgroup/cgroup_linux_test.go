package cgroup

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/net/testenv"
)

const childModeEnv = "CGROUP_TEST_SETTLES"

// TestMain lets the test binary be a process that calls MoveIntoChild when its standard input ends.
func TestMain(m *testing.M) {
	if os.Getenv(childModeEnv) == "" {
		os.Exit(m.Run())
	}
	os.Stdin.Read(make([]byte, 1))
	if err := MoveIntoChild(); err != nil {
		fmt.Println(err)
	}
	fmt.Println(filepath.Base(unifiedDir()))
	os.Exit(0)
}

// A process that is alone in its group moves into a child group. One that shares its group stays.
func TestMoveIntoChildMovesOnlySoleProcess(t *testing.T) {
	ownGroup := unifiedDir()
	if ownGroup == "" {
		testenv.Lacks(t, testenv.UnifiedGroups, "none is mounted")
	}
	if err := unix.Access(filepath.Join(ownGroup, "cgroup.procs"), unix.W_OK); err != nil {
		testenv.Lacks(t, testenv.UnifiedGroups, err)
	}

	group := filepath.Join(ownGroup, fmt.Sprintf("dfs-test.%d", os.Getpid()))
	if err := os.Mkdir(group, 0o755); err != nil {
		testenv.Lacks(t, testenv.UnifiedGroups, err)
	}
	t.Cleanup(func() {
		os.Remove(filepath.Join(group, ownGroupName))
		for range 100 { // the kernel needs a moment after the last process has ended
			if os.Remove(group) == nil {
				return
			}
			time.Sleep(10 * time.Millisecond)
		}
		t.Error("the group is still there")
	})

	startChild := func() (finish func() string) {
		cmd := exec.Command("/proc/self/exe")
		cmd.Env = append(os.Environ(), childModeEnv+"=1")
		in, err := cmd.StdinPipe()
		if err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		cmd.Stdout = &out
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(group, "cgroup.procs"), fmt.Append(nil, cmd.Process.Pid), 0); err != nil {
			t.Error(err)
		}
		return func() string {
			in.Close()
			cmd.Wait()
			return strings.TrimSpace(out.String())
		}
	}

	finishFirst, finishSecond := startChild(), startChild()
	if got := finishFirst(); got != filepath.Base(group) {
		t.Errorf("with company it is in %s", got)
	}
	if got := finishSecond(); got != ownGroupName {
		t.Errorf("alone it is in %s", got)
	}
}
