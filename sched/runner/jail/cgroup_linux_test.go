package jail

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/net/testenv"
	"dfs/sched/runner/prereq"
)

// makeCgroupTree makes a tree of control groups like that of the kernel. Each group has the controllers for its
// children. "busy" has processes, so it cannot have any.
func makeCgroupTree(t *testing.T, groups map[string]string) string {
	t.Helper()
	root := t.TempDir()
	for name, subtreeControl := range groups {
		dir := filepath.Join(root, name)
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		for file, text := range map[string]string{
			"cgroup.procs":           "",
			"cgroup.controllers":     "cpu memory pids",
			"cgroup.subtree_control": subtreeControl,
		} {
			if text == "busy" {
				os.Mkdir(filepath.Join(dir, file), 0o755)
			} else if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	return root
}

func TestFindHierarchyPicksUsableParentCgroup(t *testing.T) {
	const mountLineFormat = "30 20 0:26 %s %s rw,relatime shared:4 - %s cgroup %s\n"
	v2 := makeCgroupTree(t, map[string]string{
		"":                   "cpu memory pids",
		"user.slice":         "memory pids",
		"user.slice/a.scope": "busy",
		"user.slice/free":    "cpu",
	})
	bare := makeCgroupTree(t, map[string]string{"": "busy"})
	os.WriteFile(filepath.Join(bare, "cgroup.controllers"), []byte("hugetlb"), 0o644)
	memory, pids := makeCgroupTree(t, map[string]string{"own": ""}), makeCgroupTree(t, map[string]string{"": ""})

	for _, tc := range []struct {
		name, self, mounts string
		want               cgroupHierarchy
	}{
		{"version 2, beside our own busy group", "0::/user.slice/a.scope\n",
			fmt.Sprintf(mountLineFormat, "/", v2, "cgroup2", "rw"),
			cgroupHierarchy{unifiedDir: v2 + "/user.slice", hasControllers: true}},
		{"version 2, below a group that is free", "0::/user.slice/free\n",
			fmt.Sprintf(mountLineFormat, "/", v2, "cgroup2", "rw"),
			cgroupHierarchy{unifiedDir: v2 + "/user.slice/free", hasControllers: true}},
		{"both, in a container that sees its own part", "4:memory:/box/own\n3:pids:/\n0::/\n",
			fmt.Sprintf(mountLineFormat, "/", bare, "cgroup2", "rw") +
				fmt.Sprintf(mountLineFormat, "/box", memory, "cgroup", "rw,memory") +
				fmt.Sprintf(mountLineFormat, "/", pids, "cgroup", "rw,pids"),
			cgroupHierarchy{unifiedDir: bare, memoryDir: memory + "/own", pidsDir: pids}},
		{"none", "", "20 1 8:1 / / rw - ext4 /dev/sda1 rw\nnonsense\n", cgroupHierarchy{}},
	} {
		got := findHierarchy([]byte(tc.self), []byte(tc.mounts))
		if got != tc.want {
			t.Errorf("%s: %+v, want %+v", tc.name, got, tc.want)
		}
		if got.canLimit() != (tc.name != "none") {
			t.Errorf("%s: bounds %v", tc.name, got.canLimit())
		}
	}

	if text, _ := os.ReadFile(v2 + "/user.slice/free/cgroup.subtree_control"); string(text) != "+memory +pids" {
		t.Errorf("the free group has %q", text)
	}
}

func TestOnlyADelegatedGroupGetsTheCPUController(t *testing.T) {
	for _, tc := range []struct{ own, neighbour, want string }{
		{"dfs", ".control", "+cpu"},
		{"dfs", groupPrefix + "1.a", "+cpu"},
		{"dfs", "editor.scope", "memory pids"},
		{"dfsd.service", groupPrefix + "1.a", "memory pids"},
	} {
		top := makeCgroupTree(t, map[string]string{"": "memory pids", tc.own: "busy", tc.neighbour: "busy"})

		findHierarchy([]byte("0::/"+tc.own+"\n"), []byte("30 20 0:26 / "+top+" rw - cgroup2 cgroup rw\n"))

		if text, _ := os.ReadFile(top + "/cgroup.subtree_control"); !strings.HasPrefix(string(text), tc.want) {
			t.Errorf("%s beside %s: the parent has %q, want %q", tc.own, tc.neighbour, text, tc.want)
		}
	}
}

func TestMemoryIsMeasuredWithoutControlGroups(t *testing.T) {
	original := ownHierarchy
	ownHierarchy = func() cgroupHierarchy { return cgroupHierarchy{} }
	defer func() { ownHierarchy = original }()
	shell := startShell(t)

	fmt.Fprintln(shell.in, "dd if=/dev/zero of=/dev/null bs=40M count=1; exit")

	if exit := shell.Wait(); exit.Peak < 40<<20 {
		t.Errorf("%+v", exit)
	}
}

// With groups of version 2 alone, no process of a sandbox is ever outside of its group.
func TestSandboxesBeginInTheirGroup(t *testing.T) {
	hierarchy, original := ownHierarchy(), ownHierarchy
	if hierarchy.unifiedDir == "" {
		testenv.Lacks(t, testenv.UnifiedGroups, "this user has no such group")
	}
	hierarchy.memoryDir = ""
	hierarchy.pidsDir = ""
	ownHierarchy = func() cgroupHierarchy { return hierarchy }
	defer func() { ownHierarchy = original }()

	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()

	sandbox, err := Start("/proc/self/exe", Spec{
		Argv:               []string{"sleep", "1000"},
		ProgramEnvironment: ProgramEnvironment{Env: []string{"PATH=" + Path}, Dir: "/tmp"},
		Memory:             64 << 20,
		Scratch:            1 << 20,
		Processes:          8,
		Weaker:             true,
	}, Pipes{Stdin: null, Stdout: null, Stderr: null})
	if err != nil {
		t.Fatal(err)
	}
	procs, err := os.ReadFile(filepath.Join(sandbox.group.unifiedDir, "cgroup.procs"))
	if !sandbox.group.startedInside || err != nil ||
		strings.Fields(string(procs))[0] != strconv.Itoa(sandbox.pid1.Pid) {
		t.Errorf("born %v; the group has %q, want %d, %v", sandbox.group.startedInside, procs, sandbox.pid1.Pid, err)
	}

	sandbox.Kill()
	if exit := sandbox.Wait(); exit.Refused != "" {
		t.Error(exit)
	}
}

// A sandbox that cannot enter its group ends at once.
func TestStartFailsIfCgroupIsMissing(t *testing.T) {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()

	sandbox := &Sandbox{group: &controlGroup{pidsDir: filepath.Join(t.TempDir(), "gone")}, done: make(chan struct{})}
	err = sandbox.start("/proc/self/exe",
		Spec{Argv: []string{"true"}, ProgramEnvironment: ProgramEnvironment{Dir: "/tmp"}},
		Pipes{Stdin: null, Stdout: null, Stderr: null})
	if !errors.Is(err, fs.ErrNotExist) {
		t.Error(err)
	}
}

// A runner in a container sees the groups of the machine, but not their runners, and removes one that is still empty.
func TestCgroupRemovedDuringStartIsRecreated(t *testing.T) {
	hierarchy := ownHierarchy()
	if !hierarchy.canLimit() {
		testenv.Lacks(t, testenv.ControlGroups, prereq.Groups(hostFeatureReader{}))
	}
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()

	for removed := false; !removed; {
		started, removerDone := make(chan struct{}), make(chan struct{})
		go func() {
			defer close(removerDone)
			for !removed {
				select {
				case <-started:
					return
				default:
				}
				groups, _ := filepath.Glob(filepath.Join(cmp.Or(hierarchy.pidsDir, hierarchy.unifiedDir),
					fmt.Sprint(groupPrefix, os.Getpid(), ".*")))
				removed = len(groups) > 0 && os.Remove(groups[0]) == nil
			}
		}()

		sandbox, err := Start("/proc/self/exe", Spec{
			Argv:               []string{"true"},
			ProgramEnvironment: ProgramEnvironment{Env: []string{"PATH=" + Path}, Dir: "/tmp"},
			Memory:             64 << 20,
			Scratch:            1 << 20,
			Processes:          8,
		}, Pipes{Stdin: null, Stdout: null, Stderr: null})
		close(started)
		<-removerDone
		if err != nil {
			t.Fatal(err)
		}
		if exit := sandbox.Wait(); exit.Refused != "" || exit.Code != 0 {
			t.Fatalf("%+v", exit)
		}
	}
}

func TestLimitsAreSetInSpiteOfSignals(t *testing.T) {
	hierarchy := ownHierarchy()
	if !hierarchy.canLimit() {
		testenv.Lacks(t, testenv.ControlGroups, prereq.Groups(hostFeatureReader{}))
	}

	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	thread := unix.Gettid()
	ctx, stop := context.WithCancel(t.Context())
	var sender sync.WaitGroup
	defer sender.Wait()
	defer stop()
	sender.Go(func() {
		for ctx.Err() == nil {
			unix.Tgkill(os.Getpid(), thread, unix.SIGURG)
			runtime.Gosched()
		}
	})

	for range 100 {
		group, err := hierarchy.newGroup(NewGroupName(), 64<<20, 8)
		if err != nil {
			t.Fatal(err)
		}
		group.remove()
	}
}

func TestProcessShareFollowsLowestAncestorLimit(t *testing.T) {
	machineShare := cgroupHierarchy{}.sandboxProcessMax()
	for _, tc := range []struct {
		slice, service string
		want           int
	}{
		{"max", "max", machineShare}, {"max", "1000", 250}, {"800", "1000", 200}, {"1000", "800", 200},
		{"max", "200", 128},
	} {
		slice := makeCgroupTree(t, map[string]string{"service": "pids"})
		service := filepath.Join(slice, "service")
		for dir, limit := range map[string]string{slice: tc.slice, service: tc.service} {
			if err := os.WriteFile(filepath.Join(dir, "pids.max"), []byte(limit+"\n"), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		for _, h := range []cgroupHierarchy{{unifiedDir: service}, {pidsDir: service, unifiedDir: t.TempDir()}} {
			if got := h.sandboxProcessMax(); got != tc.want {
				t.Errorf("%+v in %+v: %d", tc, h, got)
			}
		}
	}
}

func TestSandboxGetsOnlyItsShareOfProcesses(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if missing := SandboxMissing(self, false); missing.Problem != "" {
		testenv.Lacks(t, testenv.WholeSandbox, missing)
	}

	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()

	original := sandboxProcessMax
	defer func() { sandboxProcessMax = original }()
	for share, wantRefused := range map[int]bool{8: true, 128: false} {
		sandboxProcessMax = func() int { return share }
		sandbox, err := Start(self, Spec{
			Argv:               []string{"sh", "-c", "for i in $(seq 64); do sleep 600 & done"},
			ProgramEnvironment: ProgramEnvironment{Env: []string{"PATH=" + Path}, Dir: "/"},
			Memory:             256 << 20,
			Scratch:            1 << 20,
			Processes:          4096,
		},
			Pipes{Stdin: null, Stdout: null, Stderr: null})
		if err != nil {
			t.Fatal(err)
		}
		if exit := sandbox.Wait(); exit.Processes != share || exit.OutOfProcesses != wantRefused ||
			(exit.Code != 0) != wantRefused {
			t.Errorf("with a share of %d: %+v", share, exit)
		}
	}
}

func TestNewCgroupAvoidsNamesOfOtherRunners(t *testing.T) {
	hierarchy := cgroupHierarchy{unifiedDir: t.TempDir()}
	for i := range 200 {
		if err := os.Mkdir(
			fmt.Sprintf("%s/%s%d.%d", hierarchy.unifiedDir, groupPrefix, os.Getpid(), i), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := hierarchy.newGroup(NewGroupName(), 1<<20, 1); err != nil {
		t.Error(err)
	}
}
