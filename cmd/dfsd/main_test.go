package main

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/admin/admintest"
	"dfs/cluster/identity"
	"dfs/cluster/identity/keylock"
	"dfs/cmd/dfsd/supervisor"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/cmd/internal/host/systemd"
	"dfs/fs/drive"
	"dfs/fs/mount"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/localrpc"
	"dfs/net/testenv"
	"dfs/sched/control"
)

// fakeVoteAdvice is in the status of a fake daemon that has joined.
const fakeVoteAdvice = "host-a has the only vote"

// The test binary also acts as the programs under test. As dfsd, it runs a peer in memory. As dfsplane, it is a fake
// sidecar that only reports a runtime, and that first crashes once if planeCrashEnv names a directory.
func TestMain(m *testing.M) {
	switch strings.TrimSuffix(filepath.Base(os.Args[0]), ".exe") {
	case "dfsd":
		newDaemon = newFakeDaemon
		keyLockCost = keylock.Argon2Cost{Passes: 1, KiB: 8, Threads: 1}
		systemd.MachineUnits = os.Getenv(unitsDirEnv)
		main()
	case "dfsplane":
		if dir := os.Getenv(planeCrashEnv); dir != "" {
			if os.Mkdir(filepath.Join(dir, "first"), 0o700) == nil {
				panic("a defect")
			}
			os.Mkdir(filepath.Join(dir, "second"), 0o700)
		}
		runFakeSidecar()
	default:
		testenv.DefaultSignals()
		os.Exit(m.Run())
	}
}

func runFakeSidecar() {
	const health = `{"schema":1,"runtimes":[{"runtime":"native"}]}`
	if os.Args[1] == "runtimes" {
		fmt.Println(health)
		return
	}
	data := os.Args[slices.Index(os.Args, "--data")+1]
	if l, err := localrpc.Listen(data, control.SocketName); err == nil {
		go http.Serve(l, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, health) }))
		defer l.Close()
	}
	io.Copy(io.Discard, os.Stdin)
}

const unitsDirEnv = "TEST_UNITS" // a directory, instead of /etc/systemd/system

const planeCrashEnv = "TEST_PLANE_CRASH"

// fakeDaemon is a peer in memory that keeps an identity on disk.
type fakeDaemon struct{ *admintest.Fake }

func newFakeDaemon(ctx context.Context, cfg supervisor.DaemonConfig, log *slog.Logger) (Daemon, error) {
	dir := identity.Dir{Path: filepath.Join(cfg.Data, "identity"), Lock: cfg.Lock}
	_, err := dir.Load(nil)
	if cfg.Mount != "" {
		if err := mount.CheckPoint(cfg.Mount); err != nil {
			return nil, err
		}
	}

	switch {
	case err == nil:
	case cfg.Token == "wrong":
		return nil, fault.New("join", fault.Refused, "no such token")
	case cfg.Token == "killed":
		self, err := os.FindProcess(os.Getpid())
		if err == nil {
			err = self.Kill()
		}
		<-ctx.Done()
		return nil, err
	default:
		key, err := dir.Key()
		if err != nil {
			return nil, err
		}
		id, _, err := identity.Create(key, time.Now)
		if err != nil {
			return nil, err
		}
		if cfg.Token != "" {
			if err := peerconf.RememberFlags(cfg.Data, cfg.JoinFlags); err != nil {
				return nil, err
			}
		}
		if err := dir.Save(id); err != nil {
			return nil, err
		}
	}

	fake := admintest.New(cfg.Data, cfg.Mount)
	fake.ChangeStatus(func(s *admin.Status) {
		s.Self.Name = cfg.Name
		if strings.HasSuffix(cfg.Listen, ":0") {
			s.Self.Listen = "127.0.0.1:43210"
		} else {
			s.Self.Listen = cfg.Listen
		}
		s.Self.Ready = cfg.Token != "waits"
		if cfg.Token != "" {
			other := s.Peers[0]
			other.Name = "second"
			other.Voter = false
			s.Peers = append(s.Peers, other)
			s.Cluster.VoteAdvice = fakeVoteAdvice
		}
	})

	if cfg.Token == "waits" {
		return &waitingDaemon{fakeDaemon: fakeDaemon{fake}, markerPath: filepath.Join(cfg.Data, askedTwiceFile)}, nil
	}
	if strings.HasPrefix(cfg.Name, "peer-") {
		return devDaemon{fakeDaemon: fakeDaemon{fake}, data: cfg.Data}, nil
	}
	return fakeDaemon{fake}, nil
}

// devDaemon is a peer of `dfsd dev`. It lists the other peers that dev has created as members.
type devDaemon struct {
	fakeDaemon
	data string
}

func (d devDaemon) Status(ctx context.Context) (admin.Status, error) {
	status, err := d.fakeDaemon.Status(ctx)
	if err != nil {
		return status, err
	}

	status.Peers = status.Peers[:1]
	for i := 1; ; i++ {
		data := filepath.Join(d.data, "..", "..", itoa(i), "data")
		if data == d.data {
			continue
		}
		if !peerdir.HasIdentity(data) {
			return status, nil
		}
		key, err := peerdir.Identity(data).Key()
		if err != nil {
			continue // it is locked, so dev does not look for its ID either
		}
		id := cluster.IDOf(key.Public().(ed25519.PublicKey))
		status.Peers = append(status.Peers, admin.PeerStatus{ID: id.String()})
	}
}

// waitingDaemon waits for the other peers all the time. It creates a file when it is asked for its status for the
// second time.
type waitingDaemon struct {
	fakeDaemon
	markerPath  string
	statusCalls atomic.Int32
}

const askedTwiceFile = "asked-twice"

func (d *waitingDaemon) Status(ctx context.Context) (admin.Status, error) {
	if d.statusCalls.Add(1) == 2 {
		if err := os.WriteFile(d.markerPath, nil, 0o600); err != nil {
			return admin.Status{}, err
		}
	}
	return d.fakeDaemon.Status(ctx)
}

func (fakeDaemon) UnsentAtStop() drive.UnsentAtStop { return drive.UnsentAtStop{Sealed: true} }
func (fakeDaemon) Run(ctx context.Context) error    { <-ctx.Done(); return nil }

// installPrograms returns a directory with dfsd and dfsplane.
func installPrograms(t *testing.T) string {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("processes are ended by signals here")
	}

	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}

	dir := t.TempDir()
	for _, name := range []string{"dfsd", "dfsplane"} {
		if err := os.Link(self, filepath.Join(dir, name)); err != nil {
			text, err := os.ReadFile(self)
			if err == nil {
				err = os.WriteFile(filepath.Join(dir, name), text, 0o700)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	t.Setenv("HOME", t.TempDir())
	return dir
}

// dfsdProcess is a started dfsd.
type dfsdProcess struct {
	cmd    *exec.Cmd
	mu     sync.Mutex
	out    bytes.Buffer // standard output
	stderr bytes.Buffer
	exited chan error
}

// Write takes standard output.
func (proc *dfsdProcess) Write(b []byte) (int, error) {
	proc.mu.Lock()
	defer proc.mu.Unlock()
	return proc.out.Write(b)
}

func (proc *dfsdProcess) stdout() string {
	proc.mu.Lock()
	defer proc.mu.Unlock()
	return proc.out.String()
}

func startDfsd(t *testing.T, dir, stdin string, args ...string) *dfsdProcess {
	t.Helper()
	proc := &dfsdProcess{cmd: exec.Command(filepath.Join(dir, "dfsd"), args...), exited: make(chan error, 1)}
	proc.cmd.Stdin = strings.NewReader(stdin)
	proc.cmd.Stdout = proc
	proc.cmd.Stderr = &proc.stderr
	if err := proc.cmd.Start(); err != nil {
		t.Fatal(err)
	}

	go func() { proc.exited <- proc.cmd.Wait() }()
	t.Cleanup(func() {
		proc.cmd.Process.Kill()
		if t.Failed() {
			t.Logf("dfsd %v printed:\n%s", args, proc.stdout())
		}
	})
	return proc
}

// waitForExit waits until the process has ended and returns its exit code.
func (proc *dfsdProcess) waitForExit(t *testing.T) int {
	t.Helper()
	select {
	case <-proc.exited:
		return proc.cmd.ProcessState.ExitCode()
	case <-time.After(30 * time.Second):
		t.Fatalf("it does not end; it printed %s", proc.stdout())
		return -1
	}
}

// eventually polls until condition holds, for at most 30 seconds.
func eventually(t *testing.T, what string, condition func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for !condition() {
		select {
		case <-ctx.Done():
			t.Fatalf("never: %s", what)
		case <-tick.C:
		}
	}
}

func isProcessAlive(pid int) bool {
	text, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "stat"))
	return err == nil && !bytes.Contains(text, []byte(") Z "))
}
