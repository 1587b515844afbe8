package harness

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cluster/admin"
	"dfs/net/mountinfo"
	"dfs/net/porttest"
	"dfs/net/procstat"
)

// Timeouts of the harness. They are generous, because the machine may be busy, and no test measures them.
const (
	exitTimeout = 60 * time.Second // for a peer that ends by itself
	stopTimeout = 20 * time.Second
)

// readyTimeout is longer in long runs: a new peer may have to fetch the metadata of five million files.
func readyTimeout() time.Duration {
	if Soak() {
		return 15 * time.Minute
	}
	return time.Minute
}

// healthyTimeout is longer in long runs: half a million blocks may need new copies while two other clusters run.
func healthyTimeout() time.Duration {
	if Soak() {
		return 10 * time.Minute
	}
	return 2 * time.Minute
}

// Options of a cluster. The zero value is valid.
type Options struct {
	Data         string              // parent of the data directories (DIR/1, ...); "": the test's directory
	DataOf       func(n int) string  // returns the data directory of peer n; nil: a directory in Data
	Env          []string            // environment variables for the daemons, added to the test's
	Args         []string            // flags for the first start of each peer, added to the harness's
	Zones        []string            // of the first peers
	Copies       int                 // 0: auto
	ProgramsDir  string              // directory of the programs that the peers run, see Peer.ProgramsDir
	Net          bool                // gives each peer a network namespace, see Net
	LossyLinks   bool                // with Net: packets can be delayed and lost, see Cluster.SetDelayAndLoss
	DialBarriers map[int]DialBarrier // with Net: what keeps others from dialling a peer

	Delay map[int]time.Duration // with Net: of the cables of single peers, in each direction

	NoTrash bool // for tests whose subject is that removed files free their space

	Accounts *Accounts // nil: the peers have the accounts and mounts of this machine
}

// Cluster is a cluster of real peers, numbered from 1.
type Cluster struct {
	t     testing.TB
	opts  Options
	dir   string
	net   *Net // nil: all peers listen on loopback
	peers []*Peer
}

// Peer is one machine of the cluster.
type Peer struct {
	Data, Mount, Log string
	Admin            *admin.Client // client of its control socket
	ProgramsDir      string        // directory of its programs from the next start on; "": those of this tree

	cluster    *Cluster
	number     int
	removed    bool   // no longer a member
	listenAddr string // address given at its first start
	mu         sync.Mutex
	cmd        *exec.Cmd     // its latest `dfsd up`
	ended      chan struct{} // closed when cmd has ended
}

// Start runs a cluster of n peers and returns when it is healthy.
func Start(t testing.TB, n int, opts Options) *Cluster {
	t.Helper()
	NeedFUSE(t)
	c := &Cluster{t: t, opts: opts, dir: t.TempDir()}
	if c.opts.Data == "" {
		c.opts.Data = filepath.Join(c.dir, "data")
	}
	if opts.Net {
		c.net = newNet(t)
		c.net.lossyLinks = opts.LossyLinks
		c.net.delays = opts.Delay
	}

	t.Cleanup(c.cleanup)
	for range n {
		c.Add()
	}
	c.WaitHealthy()
	return c
}

func (c *Cluster) dataOf(n int) string {
	if c.opts.DataOf != nil {
		return c.opts.DataOf(n)
	}
	return filepath.Join(c.opts.Data, strconv.Itoa(n))
}

// Add starts one more peer and returns it when it serves. The first peer creates the cluster, and the others join.
func (c *Cluster) Add() *Peer {
	c.t.Helper()
	token := ""
	if members := c.members(); len(members) > 0 {
		token = members[0].Token()
	}
	return c.AddWith(token)
}

// AddWithFlags is Add with further flags for this peer.
func (c *Cluster) AddWithFlags(flags ...string) *Peer {
	c.t.Helper()
	defer func(args []string) { c.opts.Args = args }(c.opts.Args)
	c.opts.Args = slices.Concat(c.opts.Args, flags)
	return c.Add()
}

// AddWith is Add with the given token. Without a token the peer creates the cluster.
func (c *Cluster) AddWith(token string) *Peer {
	c.t.Helper()
	return c.AddFrom(token, c.opts.ProgramsDir)
}

// AddFrom is AddWith with programs from another directory, see Peer.ProgramsDir.
func (c *Cluster) AddFrom(token, dir string) *Peer {
	c.t.Helper()
	p := c.startPeer(token, dir)
	p.WaitReady()
	if InotifyEnabled() {
		WatchTree(c.t, p.Mount)
	}
	return p
}

// AddWithoutWaiting is AddWith without waiting. A new peer may need others before it serves.
func (c *Cluster) AddWithoutWaiting(token string) *Peer {
	c.t.Helper()
	return c.startPeer(token, c.opts.ProgramsDir)
}

func (c *Cluster) startPeer(token, dir string) *Peer {
	c.t.Helper()
	n := len(c.peers) + 1
	p := &Peer{
		cluster:     c,
		number:      n,
		Data:        c.dataOf(n),
		Mount:       filepath.Join(c.dir, "mnt", strconv.Itoa(n)),
		Log:         filepath.Join(c.dir, fmt.Sprintf("log.%d", n)),
		ProgramsDir: dir,
	}
	p.Admin = admin.NewClient(p.Data)
	if c.opts.Accounts != nil {
		p.Mount = filepath.Join(c.dir, "mnt", "dfs")
	}

	if c.net != nil {
		p.listenAddr = c.net.addHost(c.opts.DialBarriers[n])
	} else {
		p.listenAddr = porttest.Reserve(c.t) // the port stays the peer's while it is down
	}
	c.peers = append(c.peers, p)
	p.startFresh(token)
	return p
}

// startFresh starts a peer with an empty data directory. With a token it joins, without one it creates a cluster.
func (p *Peer) startFresh(token string) {
	p.cluster.t.Helper()
	args := []string{"up"}
	if token != "" {
		args = []string{"join", "-"}
	}

	args = append(args, "--data", p.Data, "--mount", p.Mount, "--name", fmt.Sprintf("peer-%d", p.number), "--listen",
		p.listenAddr, "--http", "127.0.0.1:0", "--plane", "127.0.0.1:0", "--copies",
		strconv.Itoa(p.cluster.opts.Copies))
	if zones := p.cluster.opts.Zones; p.number <= len(zones) {
		args = append(args, "--zone", zones[p.number-1])
	}
	p.start(token, append(args, p.cluster.opts.Args...)...)
}

// Peer returns peer i, counted from 1.
func (c *Cluster) Peer(i int) *Peer { return c.peers[i-1] }

// Peers returns all peers, running or not.
func (c *Cluster) Peers() []*Peer { return c.peers }

// start runs dfsd with args, and with the token as standard input. The log file gets its output.
func (p *Peer) start(token string, args ...string) {
	p.cluster.t.Helper()
	log, err := os.OpenFile(p.Log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		p.cluster.t.Fatal(err)
	}
	defer log.Close()

	cmd := exec.Command(p.program("dfsd"), args...)
	if p.cluster.opts.Accounts != nil {
		cmd = p.withAccounts(cmd)
	}
	cmd.Env = append(os.Environ(), p.cluster.opts.Env...)
	if p.cluster.opts.NoTrash {
		cmd.Env = append(cmd.Env, "DFS_TRASH=off")
	}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(token+"\n"), log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}

	startCmd := cmd.Start
	if net := p.cluster.net; net != nil {
		startCmd = func() error { return net.namespaces[p.number-1].run(cmd.Start) }
	}
	if err := startCmd(); err != nil {
		p.cluster.t.Fatal(err)
	}

	ended := make(chan struct{})
	go func() {
		cmd.Wait()
		close(ended)
	}()
	p.mu.Lock()
	p.cmd, p.ended = cmd, ended
	p.mu.Unlock()
}

// program returns the path of a program that the peer runs.
func (p *Peer) program(name string) string {
	if p.ProgramsDir != "" {
		return filepath.Join(p.ProgramsDir, name)
	}
	return Program(name)
}

// Path returns a path in the peer's mount.
func (p *Peer) Path(elem ...string) string {
	return filepath.Join(append([]string{p.Mount}, elem...)...)
}

// WaitReady waits until the peer serves.
func (p *Peer) WaitReady() {
	p.cluster.t.Helper()
	out, code := p.Ctl("wait", "ready", "--timeout", readyTimeout().String())
	if code != 0 {
		p.cluster.t.Fatalf("peer %d does not serve: %s", p.number, out)
	}
}

// WaitHealthy waits until every peer reports a healthy cluster.
func (c *Cluster) WaitHealthy() {
	c.t.Helper()
	for _, p := range c.members() {
		if out, code := p.Ctl("wait", "healthy", "--timeout", healthyTimeout().String()); code != 0 {
			c.t.Fatalf("peer %d does not find the cluster healthy: %s", p.number, out)
		}
	}
}

// Kill ends the peer like a power switch: it kills `dfsd up` and the processes that it started. The mount stays behind.
func (p *Peer) Kill() {
	p.mu.Lock()
	cmd, ended := p.cmd, p.ended
	p.mu.Unlock()
	if cmd == nil {
		return
	}

	daemon, plane := p.pidFromLock("serve.lock"), p.pidFromLock("plane.lock")
	if daemon != 0 { // otherwise it could notice the end of `dfsd up`, and unmount before it is killed
		syscall.Kill(daemon, syscall.SIGSTOP)
	}
	cmd.Process.Kill()
	for _, pid := range []int{daemon, plane} {
		if pid != 0 {
			syscall.Kill(pid, syscall.SIGKILL)
		}
	}

	<-ended
	for _, pid := range []int{daemon, plane} {
		p.awaitExit(pid)
	}
}

// Daemon returns the process id of the daemon, or 0 if none runs.
func (p *Peer) Daemon() int { return p.pidFromLock("serve.lock") }

// Sidecar returns the process id of the sidecar, or 0 if none runs.
func (p *Peer) Sidecar() int { return p.pidFromLock("plane.lock") }

// pidFromLock returns the process id in a lock file, or 0 unless the process belongs to this peer.
func (p *Peer) pidFromLock(lock string) int {
	text, err := os.ReadFile(filepath.Join(p.Data, lock))
	if err != nil {
		return 0
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil || pid <= 1 || !p.ownsProcess(pid) {
		return 0
	}
	return pid
}

// ownsProcess reports whether a running process has this peer's data directory on its command line.
func (p *Peer) ownsProcess(pid int) bool {
	cmdline, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	return err == nil && bytes.Contains(append(cmdline, 0), append([]byte(p.Data), 0))
}

// awaitExit waits until a killed process has released its files, and with them its locks, mounts and disk.
func (p *Peer) awaitExit(pid int) {
	deadline := time.Now().Add(stopTimeout)
	for pid != 0 && isRunning(pid) && time.Now().Before(deadline) {
		<-time.After(5 * time.Millisecond)
	}
}

// isRunning reports whether a process exists and is not a zombie. A dying process first loses its command line. Its
// first thread may already be a zombie while other threads still have files open.
func isRunning(pid int) bool {
	stat, err := procstat.Read(pid)
	if err != nil {
		return false
	}
	if !stat.HasEnded() {
		return true
	}
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	return err == nil && len(threads) > 1
}

// Terminate sends SIGTERM to `dfsd up`. It returns the exit code and the time until the process ended.
func (p *Peer) Terminate() (code int, took time.Duration) {
	p.cluster.t.Helper()
	p.mu.Lock()
	cmd, ended := p.cmd, p.ended
	p.mu.Unlock()

	started := time.Now()
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		p.cluster.t.Fatal(err)
	}
	select {
	case <-ended:
		return cmd.ProcessState.ExitCode(), time.Since(started)
	case <-time.After(stopTimeout):
		p.cluster.t.Fatalf("peer %d does not end", p.number)
		return -1, 0
	}
}

// AwaitExit waits until `dfsd up` has ended by itself. It returns the exit code and the time that this took.
func (p *Peer) AwaitExit() (code int, took time.Duration) {
	p.cluster.t.Helper()
	p.mu.Lock()
	cmd, ended := p.cmd, p.ended
	p.mu.Unlock()

	started := time.Now()
	select {
	case <-ended:
		return cmd.ProcessState.ExitCode(), time.Since(started)
	case <-time.After(exitTimeout):
		p.cluster.t.Fatalf("peer %d does not end", p.number)
		return -1, 0
	}
}

// Restart starts a peer that has ended. It gives it only its data directory, and returns when the peer serves.
func (p *Peer) Restart() {
	p.cluster.t.Helper()
	p.Up()
	p.WaitReady()
}

// Up is Restart without waiting, because a peer may need others before it serves. The peer remembers its earlier flags.
func (p *Peer) Up(flags ...string) {
	p.cluster.t.Helper()
	p.start("", append([]string{"up", "--data", p.Data}, flags...)...)
}

// KillAll kills every peer at the same moment.
func (c *Cluster) KillAll() {
	var wg sync.WaitGroup
	for _, p := range c.peers {
		wg.Go(p.Kill)
	}
	wg.Wait()
}

// RestartAll starts every peer again and returns when the cluster is healthy.
func (c *Cluster) RestartAll() {
	c.t.Helper()
	for _, p := range c.members() {
		p.Up()
	}
	for _, p := range c.members() {
		p.WaitReady()
	}
	c.WaitHealthy()
}

// Mounts returns the mount points at or below dir, the latest first.
func Mounts(dir string) []string {
	mounts, _ := mountinfo.Read(mountinfo.Self)
	var points []string
	for _, m := range slices.Backward(mounts) {
		if m.Point == dir || strings.HasPrefix(m.Point, dir+"/") {
			points = append(points, m.Point)
		}
	}
	return points
}

// Processes returns the ids of running processes whose command line contains dir.
func Processes(dir string) []int {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil
	}
	var pids []int
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil || pid == os.Getpid() {
			continue
		}
		if cmdline, err := os.ReadFile(filepath.Join("/proc", e.Name(), "cmdline")); err == nil &&
			bytes.Contains(cmdline, []byte(dir)) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// cleanup ends all processes, detaches all mounts, and prints the logs of a failed test.
func (c *Cluster) cleanup() {
	c.KillAll()
	for _, m := range Mounts(c.dir) {
		err := unix.Unmount(m, unix.MNT_DETACH)
		if errors.Is(err, unix.EPERM) { // an ordinary user
			err = exec.Command("fusermount3", "-uz", m).Run()
		}
		if err != nil {
			c.t.Errorf("unmount %s: %v", m, err)
		}
	}

	if c.t.Failed() {
		for _, p := range c.peers {
			c.t.Logf("log of peer %d:\n%s", p.number, logTail(p.Log))
		}
	}
}

// logTail returns the last 16 KiB of a file.
func logTail(path string) string {
	const tailBytes = 16 << 10
	text, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}
	return string(text[max(0, len(text)-tailBytes):])
}

// Status returns the peer's status report.
func (p *Peer) Status() admin.Status {
	p.cluster.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	st, err := p.Admin.Status(ctx)
	if err != nil {
		p.cluster.t.Fatalf("status of peer %d: %v", p.number, err)
	}
	return st
}
