package runner

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/net/fault"
	"dfs/net/testenv"
)

// The owner of a task's directory could put a symlink there to see or change files outside it.
func TestSymlinksDoNotEscapeBoundDirectories(t *testing.T) {
	r := startSandboxRunner(t)
	drive, victim := t.TempDir(), t.TempDir()
	os.WriteFile(filepath.Join(victim, "secret"), nil, 0o644)
	for link, target := range map[string]string{
		"abs": victim,
		"rel": "../../.." + victim,
		"up":  "../../../../../../old" + victim,
	} {
		if err := os.Symlink(target, filepath.Join(drive, link)); err != nil {
			t.Fatal(err)
		}
	}

	for _, runtime := range []string{Starlark, Native} {
		for _, binds := range [][]Bind{
			{{Host: filepath.Join(drive, "abs"), Inside: "/d"}},
			{{Host: filepath.Join(drive, "rel"), Inside: "/d"}},
			{{Host: drive, Inside: "/d", Writable: true}, {Host: drive, Inside: "/d/up/made"}},
		} {
			outcome := runJob(t, r, Job{
				Runtime: runtime,
				Code: Code{
					Program:  []byte("def main(): return files.list('/d')"),
					Function: "main",
				},
				ProgramEnvironment: ProgramEnvironment{Binds: binds},
			})
			if strings.Contains(string(outcome.Result), "secret") || (runtime == Native && outcome.Cause != Refused) {
				t.Errorf("%s %v: %s %+v", runtime, binds, outcome.Result, outcome)
			}
			if entries, _ := os.ReadDir(victim); len(entries) != 1 {
				t.Fatalf("%s %v: changed %v", runtime, binds, entries)
			}
		}
	}
}

// Root runs the programs of other users with their rights, even if the drive is mounted where only root may look.
func TestProgramRunsWithRightsOfItsUser(t *testing.T) {
	r := startSandboxRunner(t)
	testenv.Need(t, testenv.OtherUsers)
	defer unix.Umask(unix.Umask(0o022))

	home := t.TempDir()
	drive := filepath.Join(home, "dfs")
	for _, err := range []error{os.Chmod(home, 0o700), os.Mkdir(drive, 0o755),
		os.Mkdir(filepath.Join(drive, "ann"), 0o755),
		os.Chown(filepath.Join(drive, "ann"), 1234, 1234),
		os.WriteFile(filepath.Join(drive, "secret"), []byte("x"), 0o600),
		os.WriteFile(filepath.Join(drive, "team"), []byte("ours"), 0o640),
		os.Chown(filepath.Join(drive, "team"), 0, 77)} {
		if err != nil {
			t.Fatal(err)
		}
	}

	ann := &Identity{UID: 1234, GID: 1234, Groups: []uint32{77, 1234}}
	bind := Bind{Host: drive, Inside: "/root/dfs", Writable: true}
	const script = "id -u; id -G; cat team; cat secret || echo >/dev/stderr refused; echo x >new || echo refused; " +
		"echo x >ann/new"
	for _, job := range []Job{
		{ProgramEnvironment: ProgramEnvironment{Binds: []Bind{bind}}},
		{ProgramEnvironment: ProgramEnvironment{Drive: &bind}},
	} {
		var stdout, stderr syncBuffer
		job.Command = []string{"sh", "-c", "cd /root/dfs; " + script}
		job.As = ann
		job.Stdout = &stdout
		job.Stderr = &stderr
		outcome := runJob(t, r, job)
		if stdout.String() != "1234\n1234 77\noursrefused\n" || (!strings.HasSuffix(stderr.String(), "refused\n") &&
			!strings.Contains(stderr.String(), "refused\n")) || outcome.ExitCode != 0 {
			t.Errorf("%+v %q %q", outcome, stdout.String(), stderr.String())
		}
		if info, err := os.Stat(filepath.Join(drive, "ann", "new")); err != nil ||
			info.Sys().(*syscall.Stat_t).Uid != 1234 {
			t.Errorf("%v, %v", info, err)
		}
	}

	for _, runtime := range []string{Starlark, Native} {
		for _, file := range []string{"secret", "new"} {
			outcome := runJob(t, r, Job{
				Runtime:            runtime,
				Code:               Code{Program: []byte("files.append('" + file + "', 'x')")},
				ProgramEnvironment: ProgramEnvironment{Binds: []Bind{bind}, As: ann},
			})
			if outcome.ExitCode != 1 || !strings.Contains(outcome.Err, "ermission") {
				t.Errorf("%s changed %s: %+v", runtime, file, outcome)
			}
		}

		outcome := runJob(t, r, Job{
			Runtime: runtime,
			Code: Code{Program: []byte("files.write('ann/" + runtime +
				"', files.read('team'))")},
			ProgramEnvironment: ProgramEnvironment{Binds: []Bind{bind}, As: ann},
		})
		if info, err := os.Stat(filepath.Join(drive, "ann", runtime)); err != nil ||
			info.Sys().(*syscall.Stat_t).Uid != 1234 {
			t.Errorf("%s: %v, %v %+v", runtime, info, err, outcome)
		}
	}
}

// The processes of a task can talk by sockets, also by one in its directory. They cannot connect to one made outside.
func TestTaskReachesOnlyItsOwnSockets(t *testing.T) {
	r := startSandboxRunner(t)
	dir := t.TempDir()
	outsideSocket, err := net.Listen("unix", filepath.Join(dir, "outside"))
	if err != nil {
		t.Fatal(err)
	}
	defer outsideSocket.Close()

	tcpService, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer tcpService.Close()

	program := `import os, socket, threading, multiprocessing
def serve(s):
    c, _ = s.accept()
    c.sendall(c.recv(10).upper())
    c.close()
def ask(family, address):
    s = socket.socket(family)
    s.bind(address)
    s.listen()
    if os.fork() == 0:
        serve(s)
        os._exit(0)
    c = socket.socket(family)
    c.connect(s.getsockname())
    c.sendall(b"hello")
    return c.recv(10).decode()
def refused(name):
    try:
        socket.socket(socket.AF_UNIX).connect(name)
    except PermissionError:
        return True
def unreachable(port):
    try:
        socket.create_connection(("127.0.0.1", port), 5)
    except ConnectionRefusedError:
        return True
def main(port):
    with multiprocessing.Manager() as m:
        shared = m.list([1])
        shared.append(2)
        shared = list(shared)
    return [ask(socket.AF_UNIX, "/tmp/s"), ask(socket.AF_UNIX, "inside"), ask(socket.AF_UNIX, "\0abstract"),
        ask(socket.AF_INET, ("127.0.0.1", 0)), shared, refused("outside"), refused("/d/outside"),
        unreachable(port)]`

	outcome := runJob(t, r, Job{
		Runtime: Native,
		Code: Code{
			Program:  []byte(program),
			Function: "main",
			Args:     fmt.Appendf(nil, "[%d]", tcpService.Addr().(*net.TCPAddr).Port),
		},
		ProgramEnvironment: ProgramEnvironment{Binds: []Bind{{Host: dir, Inside: "/d", Writable: true}}},
	})
	want := `["HELLO","HELLO","HELLO","HELLO",[1,2],true,true,true]`
	if got := strings.ReplaceAll(string(outcome.Result), " ", ""); got != want {
		t.Errorf("%s, want %s: %+v", got, want, outcome)
	}
}

func TestNetworkIsAvailableOnlyOnRequest(t *testing.T) {
	r := startSandboxRunner(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()

	connect := fmt.Sprintf("import socket\nsocket.create_connection(('127.0.0.1', %d), 5)",
		l.Addr().(*net.TCPAddr).Port)

	for _, network := range []bool{false, true} {
		if outcome := runJob(t, r, Job{
			Code:    Code{Program: []byte(connect)},
			Network: network,
		}); (outcome.ExitCode == 0) != network {
			t.Errorf("network %v: %+v", network, outcome)
		}
	}
}

// A worker is kept for the next program with the same directories, but does not keep them open.
func TestIdleWorkerKeepsNoDirectoryOpen(t *testing.T) {
	r := startRunner(t, Options{Warm: -1})
	dir := filepath.Join(t.TempDir(), "d")
	job := Job{
		Runtime:            Starlark,
		Code:               Code{Program: []byte("def main(): return files.list()"), Function: "main"},
		ProgramEnvironment: ProgramEnvironment{Binds: []Bind{{Host: dir, Inside: "/d"}}},
	}

	if outcome := runJob(t, r, job); outcome.Cause != Refused {
		t.Errorf("a directory that is not there: %+v", outcome)
	}

	for i := range 3 { // a different directory each time
		os.RemoveAll(dir)
		os.Mkdir(dir, 0o755)
		os.WriteFile(filepath.Join(dir, strconv.Itoa(i)), nil, 0o644)
		for range 2 {
			if outcome := runJob(t, r, job); string(outcome.Result) != fmt.Sprintf(`["%d"]`, i) {
				t.Errorf("%d: %s %+v", i, outcome.Result, outcome)
			}
		}

		r.pool.mu.Lock()
		if len(r.pool.idleWorkers) != 1 || r.pool.idleWorkers[0].taskCount != 2 {
			t.Errorf("%d: %d workers", i, len(r.pool.idleWorkers))
		}
		fds, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", r.pool.idleWorkers[0].cmd.Process.Pid))
		for _, fd := range fds {
			if target, _ := os.Readlink(fd); strings.HasPrefix(target, dir) {
				t.Errorf("%s is %s", fd, target)
			}
		}
		r.pool.mu.Unlock()
	}

	r.pool.mu.Lock()
	r.pool.idleWorkers[0].cmd.Process.Kill()
	<-r.pool.idleWorkers[0].exited
	r.pool.mu.Unlock()
	if outcome := runJob(t, r, job); outcome.ExitCode != 0 {
		t.Errorf("after its worker was killed: %+v", outcome)
	}
}

// The escape attempts are isolated twice from this machine: they run in a sandbox, inside private namespaces.
func TestSandboxBlocksEscapeAttempts(t *testing.T) {
	if os.Getenv("DFS_OUTER_MOUNTS") == "" {
		startWholeSandboxRunner(t)
		rerunInChildProcess(t, nil, unix.CLONE_NEWNS|unix.CLONE_NEWPID|unix.CLONE_NEWNET|unix.CLONE_NEWIPC)
		return
	}

	if mountNS, _ := os.Readlink("/proc/self/ns/mnt"); mountNS == os.Getenv("DFS_OUTER_MOUNTS") {
		t.Fatal("not in a mount namespace of its own")
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount("proc", "/proc", "proc", 0, ""); err != nil {
		t.Fatal(err)
	}
	// Give the victim a process id that no process in the sandbox has.
	if err := os.WriteFile("/proc/sys/kernel/ns_last_pid", []byte("5000"), 0); err != nil {
		t.Fatal(err)
	}

	victim := exec.Command("sleep", "3600")
	if err := victim.Start(); err != nil {
		t.Fatal(err)
	}

	r := startSandboxRunner(t)
	outcome := runJob(t, r, Job{
		Runtime:            Native,
		Code:               Code{Program: escapeProbes, Function: "main"},
		ProgramEnvironment: ProgramEnvironment{Env: []string{"VICTIM=" + strconv.Itoa(victim.Process.Pid)}},
	})
	var got map[string]string
	if err := json.Unmarshal(outcome.Result, &got); err != nil {
		t.Fatalf("%v %+v", err, outcome)
	}

	allowed := map[string][]string{
		"fill /tmp":           {"ENOSPC"},
		"other processes":     {"got []"},
		"open files":          {"EMFILE"},
		"the machine's pages": {"got b''", "EACCES", "ENOENT"},
	}
	for probe, result := range got {
		want := allowed[probe]
		if want == nil {
			want = []string{"EPERM", "EACCES", "ENOENT", "EROFS", "ESRCH", "EINVAL"}
		}
		if !strings.Contains(" "+strings.Join(want, " ")+" ", " "+result+" ") {
			t.Errorf("%s: %s", probe, result)
		}
	}
	if len(got) < 30 {
		t.Errorf("only %d probes", len(got))
	}

	victim.Process.Signal(unix.SIGTERM)
	victim.Wait()
	if victim.ProcessState.Sys().(syscall.WaitStatus).Signal() != unix.SIGTERM {
		t.Errorf("the stranger ended before: %v", victim.ProcessState)
	}
}

// An ordinary user has namespaces, but usually no control groups. No layer is left out unless the job allows it.
func TestRunnerWorksForUnprivilegedUser(t *testing.T) {
	const nobody = 65534
	r := startSandboxRunner(t)
	if os.Getuid() == 0 {
		testenv.Need(t, testenv.OtherUsers)
		rerunInChildProcess(t, &syscall.Credential{Uid: nobody, Gid: nobody}, 0)
		return
	}

	job := Job{Command: []string{"sh", "-c", "id -u; touch /usr/x"}}
	if missing := r.missingReason(Native); missing != "" {
		if !strings.Contains(missing, "dfsd ") {
			t.Error(missing)
		}
		job.ID = "refused"
		if _, err := r.Start(t.Context(), job); !errors.Is(err, fault.Unsupported) {
			t.Error(err)
		}
		job.Weaker = true
	}

	var output syncBuffer
	job.Stdout = &output
	if outcome := runJob(t, r, job); outcome.ExitCode != 1 || output.String() != fmt.Sprintln(os.Getuid()) {
		t.Errorf("%+v %q", outcome, output.String())
	}

	job = Job{
		Runtime: Native,
		Code:    Code{Program: []byte("x = bytearray(1 << 30)")},
		Limits:  Limits{Memory: 128 << 20},
		Weaker:  true,
	}
	if outcome := runJob(t, r, job); outcome.Cause != OutOfMemory {
		t.Errorf("%+v", outcome)
	}
	if outcome := runJob(t, r, Job{
		Runtime: Starlark,
		Code:    Code{Program: []byte("exit(3)")},
	}); outcome.ExitCode != 3 {
		t.Errorf("%+v", outcome)
	}

	p := startJob(t, r, Job{
		Command: []string{"sh", "-c", "sh -c 'while :; do :; done' & while :; do :; done"},
		Weaker:  true,
	})
	waitUntil(t, "work", func() bool { return p.CPU() > 50*time.Millisecond })
	if err := p.Freeze(); err != nil {
		t.Fatal(err)
	}
	before := checkFrozenCPU(t, p)
	p.Thaw()
	waitUntil(t, "work after thaw", func() bool { return p.CPU() > before })
	p.Kill()
	if remaining := processesOfTask(p.job.ID); len(remaining) > 0 {
		t.Errorf("%v are left", remaining)
	}
}

// rerunInChildProcess runs the calling test in another process, as user (nil: the same one) and in new namespaces.
func rerunInChildProcess(t *testing.T, user *syscall.Credential, namespaces uintptr) {
	t.Helper()
	dir, err := os.MkdirTemp("", "again")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	os.Chmod(dir, 0o755)
	binary := filepath.Join(dir, "test")
	self, err := os.ReadFile("/proc/self/exe")
	if err == nil {
		// Every user must be able to start it, whatever the umask.
		err = errors.Join(os.WriteFile(binary, self, 0o755), os.Chmod(binary, 0o755))
	}
	if err != nil {
		t.Fatal(err)
	}

	mountNS, _ := os.Readlink("/proc/self/ns/mnt")
	cmd := exec.Command(binary, "-test.run=^"+t.Name()+"$", "-test.v")
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "DFS_OUTER_MOUNTS="+mountNS)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: namespaces, Credential: user, Pdeathsig: syscall.SIGKILL}
	if os.Getuid() != 0 {
		cmd.SysProcAttr.Cloneflags |= unix.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}}
	}

	runtime.LockOSThread() // Pdeathsig comes when the starting thread ends
	defer runtime.UnlockOSThread()
	out, err := cmd.CombinedOutput()
	if err == nil && bytes.Contains(out, []byte("--- SKIP")) {
		t.Skipf("in the other process: %s", out)
	}
	if err != nil || !bytes.Contains(out, []byte("--- PASS")) {
		t.Errorf("%v\n%s", err, out)
	}
}
