package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/supervisor"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/cmd/internal/host/child"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/cmd/internal/host/pidlock"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
	"dfs/sched/trust"
)

// Bounds of `dfsd dev`.
const (
	devPeersMax         = 64
	devTrialTimeout     = 10 * time.Second // for the trial mount
	devStepTimeout      = 30 * time.Second // for each step of the start that has no bound of its own
	devReadyTimeout     = 60 * time.Second // time in which a peer must serve after its start
	devHealthyTimeout   = 20 * time.Second // time from then until the cluster is healthy, for the last peer
	devPlaneTimeout     = 3 * time.Second  // for the sidecars to say where they listen
	devDashboardTimeout = 20 * time.Second // for the dashboard to print its link
	devUnmountTimeout   = 5 * time.Second  // time in which all mounts must flush and end, while all peers still serve
	devStopTimeout      = 11 * time.Second // time in which `dfsd up` must end after SIGTERM
)

func devCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "dev",
		Short: "run a trial cluster on this machine",
		Long: `Run a cluster of several peers on this machine until Ctrl-C, and print a link to its dashboard.

Peer 1 keeps its data in DIR/1/data, logs to DIR/1/log and mounts the drive at DIR/1/mnt. If one peer exits, the
others continue, and a command such as "dfsd up --data DIR/2/data" restarts it. Ctrl-C unmounts everything and stops
all peers in DIR. The data stays, so the same command restarts the same cluster. If a peer needs a passphrase, dev
explains how to start it.

dev checks for FUSE at each start. If FUSE is missing or forbidden, the peers run without mounts; use "dfsctl file" to
store and read files.`,
		Example: "  dfsd dev --peers 3 --dir run",
		Args:    cobra.NoArgs,
	}

	c.Flags().SetNormalizeFunc(human.FlagName)
	peerCount := c.Flags().Int("peers", 3, "number of peers")
	dir := peerconf.PathFlag(c.Flags(), "dir", "run", "directory for data, logs and mounts")
	copies := c.Flags().Int("copies", 0, "a new cluster's replica count (0: one per peer, at most 2)")
	noMount := c.Flags().Bool("no-mount", false, "mount nothing")
	weakerSandbox := c.Flags().Bool("weaker-sandbox", false,
		"run tasks even without cgroups or Landlock; the peers remember this")
	fileManagers := c.Flags().Bool("file-managers", false,
		"show other mounts' changes in file managers: set inotify to watched if it works and is unset")
	trustOwnTasks := c.Flags().Bool("trust-own-tasks", false,
		"until dev exits, run your own dfsctl tasks with whatever sandboxing Linux allows here, even none")
	sample := c.Flags().Bool("sample", false,
		"add the directory \"blocks\" to a new drive, with a small file spread over the peers block by block")

	c.RunE = func(c *cobra.Command, _ []string) error {
		if *peerCount < 1 || *peerCount > devPeersMax {
			return fault.New("dev", fault.Invalid, "--peers must be 1 to %d", devPeersMax)
		}

		d := &devCluster{
			copies:           *copies,
			noMountFlag:      *noMount,
			fileManagersFlag: *fileManagers,
			displayDir:       *dir,
			out:              c.OutOrStdout(),
		}
		d.sampleFlag = *sample
		if c.Flags().Changed("weaker-sandbox") {
			d.peerFlags = []string{"--weaker-sandbox=" + strconv.FormatBool(*weakerSandbox)}
		}
		var err error
		d.dir, err = filepath.Abs(*dir)
		if err != nil {
			return fault.WrapKind("dev", fault.Invalid, err)
		}
		d.executable, err = os.Executable()
		if err != nil {
			return fault.WrapKind("dev", fault.Other, err)
		}

		if err := runStep(c.Context(), "the check of "+d.displayDir, devStepTimeout, d.prepareDir); err != nil {
			return cli.Hint(err, "%s", otherDirHint)
		}

		lock, err := pidlock.Take(filepath.Join(d.dir, peerconf.DevLock))
		if err != nil {
			return cli.Hint(err, "end that dfsd dev first, or %s", otherDirHint)
		}
		defer lock.Release()

		if *trustOwnTasks && runtime.GOOS == "linux" {
			d.trust = trust.NewOwnTaskRegistry()
			defer d.trust.Close()
		}
		return d.run(c.Context(), *peerCount)
	}
	return c
}

// otherDirHint is the remedy for a directory that cannot hold the peers.
const otherDirHint = "choose another directory, on a Linux file system: make run RUN=DIR, or dfsd dev --dir DIR"

// devCluster is one `dfsd dev`. Peers are numbered from 1.
type devCluster struct {
	dir, displayDir, executable string
	copies                      int
	noMountFlag                 bool     // as the user has asked
	fileManagersFlag            bool     // likewise
	sampleFlag                  bool     // likewise
	usesMounts                  bool     // the peers of this start mount the drive
	peerFlags                   []string // for new and existing peers
	out                         io.Writer

	trust *trust.OwnTaskRegistry // nil without --trust-own-tasks

	dashboardWG sync.WaitGroup // its process, and the printing of its links

	mu           sync.Mutex
	exitedByPeer map[int]<-chan struct{} // the `dfsd up` processes started here
}

func (d *devCluster) dataDir(i int) string  { return filepath.Join(d.dir, strconv.Itoa(i), "data") }
func (d *devCluster) mountDir(i int) string { return filepath.Join(d.dir, strconv.Itoa(i), "mnt") }
func (d *devCluster) logPath(i int) string  { return filepath.Join(d.dir, strconv.Itoa(i), "log") }

// hasJoined reports whether peer i has joined a cluster at an earlier start.
func (d *devCluster) hasJoined(i int) bool {
	return peerdir.HasIdentity(d.dataDir(i)) && peerconf.IsKnownPeer(d.dataDir(i))
}

// isNewDrive reports whether this start creates the drive.
func (d *devCluster) isNewDrive() bool { return !slices.ContainsFunc(d.peerNumbers(0), d.hasJoined) }

// runStep runs one step of the start, and returns when the timeout has passed or ctx has ended, at the latest. A step
// that hangs in a system call is left behind, and ends with the process.
func runStep(ctx context.Context, name string, timeout time.Duration, step func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- step(ctx) }()

	select {
	case err := <-result:
		if err == nil || ctx.Err() == nil {
			return err
		}
	case <-ctx.Done():
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return fault.WrapKind("dev", fault.Canceled, ctx.Err())
	}
	return fault.New("dev", fault.Timeout, "%s did not end within %s", name, timeout)
}

// prepareDir makes the directory. For a new drive, it checks that the directory can hold peers.
func (d *devCluster) prepareDir(context.Context) error {
	if err := os.MkdirAll(d.dir, 0o755); err != nil {
		return oserr.Wrap("dev", err)
	}
	if !d.isNewDrive() {
		return nil
	}
	if err := peerconf.CheckData(d.dataDir(1)); err != nil {
		return err
	}
	return probeFileSystem(peerconf.NearestExisting(d.dataDir(1)))
}

func (d *devCluster) run(ctx context.Context, peerCount int) error {
	d.exitedByPeer = map[int]<-chan struct{}{}
	// Peers end in stop, in order, and not with ctx.
	peersCtx, cancelPeers := context.WithCancel(context.WithoutCancel(ctx))
	defer cancelPeers()

	startTime := time.Now()
	withSample := d.sampleFlag && d.checkSampleDue()
	if err := d.prepareMounts(ctx, peerCount); err != nil {
		if ctx.Err() != nil {
			return nil // Ctrl-C is the usual end
		}
		return err
	}

	err := d.startPeers(ctx, peersCtx, peerCount)
	if err == nil {
		d.printUsage(ctx, peerCount, startTime, withSample)
		d.watchPeers(ctx)
		d.dashboardWG.Wait()
	}
	if stopErr := d.stop(peerCount, cancelPeers); err == nil || ctx.Err() != nil {
		err = stopErr
	}
	return err
}

// startPeers starts all peerCount peers: existing ones at the same time, then new ones one after the other.
func (d *devCluster) startPeers(ctx, peersCtx context.Context, peerCount int) error {
	var existingPeers, newPeers []int
	for i := 1; i <= peerCount; i++ {
		if err := d.prepareData(i); err != nil {
			return cli.Hint(err, "%s", otherDirHint)
		}
		if d.hasJoined(i) {
			existingPeers = append(existingPeers, i)
		} else {
			newPeers = append(newPeers, i)
		}
	}

	lockedCount := 0
	existingPeers = slices.DeleteFunc(existingPeers, func(i int) bool {
		if !needsPassphrase(d.dataDir(i)) {
			return false
		}
		fmt.Fprintf(d.out, "peer %d is locked; start it on another terminal: %s up --data %s --unlock %s\n", i,
			d.commandName("dfsd"), d.displayDataDir(i), cli.ShellQuote(d.mountFlag(i)))
		lockedCount++
		return true
	})
	if len(existingPeers) == 0 && lockedCount > 0 {
		return cli.Hint(fault.New("dev", fault.Refused, "no peer in %s starts without its passphrase", d.displayDir),
			"%s lock --data %s --remove", d.commandName("dfsd"), d.displayDataDir(1))
	}

	// All existing peers start before the first wait, because none of them serves without a majority.
	for _, i := range existingPeers {
		if err := d.startPeer(peersCtx, i, ""); err != nil {
			return err
		}
	}
	existingPeers, err := d.awaitMembers(ctx, existingPeers, lockedCount > 0)
	if err != nil {
		return err
	}

	for _, i := range newPeers {
		token := ""

		// The first peer of a new drive creates the cluster. Every other new peer joins with a token.
		if len(existingPeers) > 0 || i != newPeers[0] {
			inviter := 1
			if len(existingPeers) > 0 {
				inviter = existingPeers[0]
			}
			var err error
			if token, err = d.createToken(ctx, inviter); err != nil {
				return err
			}
		}
		if err := d.startPeer(peersCtx, i, token); err != nil {
			return err
		}
		if err := d.awaitPeer(ctx, i); err != nil {
			return err
		}
	}
	return nil
}

// createToken asks peer i for a token with which one peer can join.
func (d *devCluster) createToken(ctx context.Context, i int) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, devStepTimeout)
	defer cancel()
	token, err := admin.NewClient(d.dataDir(i)).CreateToken(ctx, admin.TokenAsk{TTL: time.Hour, Uses: 1})
	return token.Text, cli.Hint(err, "see %s", d.logPath(i))
}

// prepareData makes the data directory of peer i. Its trust also holds if the user starts that peer.
func (d *devCluster) prepareData(i int) error {
	if err := os.MkdirAll(d.dataDir(i), 0o700); err != nil {
		return oserr.Wrap("dev", err)
	}
	if d.trust == nil {
		return nil
	}
	return d.trust.ServeDir(d.dataDir(i))
}

// needsPassphrase reports whether a peer is locked and no key file opens it.
func needsPassphrase(dataDir string) bool {
	dir := peerdir.Identity(dataDir)
	if locked, err := dir.Locked(); err != nil || !locked {
		return false // the peer itself reports an error
	}
	cfg, _, err := peerconf.Resolve(dataDir, pflag.NewFlagSet("", pflag.ContinueOnError), os.LookupEnv)
	if err != nil {
		return false
	}
	s, err := configuredSecret(cfg.UnlockFile, "", os.LookupEnv)
	if err == nil && s.kind != "" {
		_, err = openIdentity(dir, s)
	}
	return err != nil || s.kind == ""
}

// startPeer starts peer i. A new peer gets all flags, and the token to join with on standard input. An existing one
// gets only its data directory, its mount and the flags that every start has.
func (d *devCluster) startPeer(ctx context.Context, i int, token string) error {
	args := slices.Concat([]string{"up", "--data", d.dataDir(i), d.mountFlag(i)}, d.inotifyFlags(i))
	if i > 1 { // otherwise the cards would go to whichever peer starts fastest
		args = append(args, d.flagUnlessSet(i, "task-gpus", "none")...)
	}
	args = append(args, d.peerFlags...)

	if !d.hasJoined(i) {
		if token != "" && !peerdir.HasIdentity(d.dataDir(i)) {
			args[0] = "join"
			args = append(args, "-")
		}
		args = append(args, "--name", fmt.Sprintf("peer-%d", i), "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0",
			"--plane", "127.0.0.1:0", "--copies", strconv.Itoa(d.copies))
	}

	logFile, err := os.OpenFile(d.logPath(i), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return oserr.Wrap("dev", err)
	}
	defer logFile.Close()

	cmd := exec.CommandContext(ctx, d.executable, args...)
	cmd.Stdout = logFile
	cmd.Stderr = logFile
	cmd.Stdin = strings.NewReader(token + "\n")
	cmd.SysProcAttr = child.EndWithParent()
	cmd.Cancel = func() error { return child.Terminate(cmd.Process) }
	cmd.WaitDelay = devStopTimeout
	ended, err := startChild(cmd)
	if err != nil {
		return err
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	d.exitedByPeer[i] = ended
	return nil
}

// flagUnlessSet returns the flag that changes a setting of peer i, or nothing if the user has chosen a value.
func (d *devCluster) flagUnlessSet(i int, setting, value string) []string {
	sources, err := peerconf.ReadSources(d.dataDir(i), pflag.NewFlagSet("", pflag.ContinueOnError), os.LookupEnv)
	if err != nil || sources.Values()[setting].Source != peerconf.FromDefault {
		return nil
	}
	return []string{"--" + setting + "=" + value}
}

// startChild starts cmd, and returns a channel that is closed when it has ended.
func startChild(cmd *exec.Cmd) (<-chan struct{}, error) {
	started := make(chan error, 1)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		// The kernel ends the child when the thread that started it ends. So this thread stays until then.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		started <- err
		if err == nil {
			cmd.Wait()
		}
	}()
	return ended, fault.WrapKind("dev", fault.Other, <-started)
}

// awaitPeer returns when peer i serves, or an error with the reason why it does not.
func (d *devCluster) awaitPeer(ctx context.Context, i int) error {
	ctx, cancel := context.WithTimeout(ctx, devReadyTimeout)
	defer cancel()
	d.mu.Lock()
	exited := d.exitedByPeer[i]
	d.mu.Unlock()

	ready := make(chan error, 1)
	go func() {
		_, err := supervisor.AwaitReady(ctx, admin.NewClient(d.dataDir(i)), d.out, func(bool) {})
		ready <- err
	}()
	var err error
	select {
	case <-exited:
		cancel()
		<-ready
		err = fault.New("dev", fault.Other, "peer %d ended while it started:\n%s", i, logTail(d.logPath(i)))
	case readyErr := <-ready:
		if errors.Is(readyErr, context.DeadlineExceeded) {
			err = fault.New("dev", fault.Timeout, "peer %d was not ready after %s:\n%s", i, devReadyTimeout,
				logTail(d.logPath(i)))
		} else if readyErr != nil {
			err = fault.WrapKind("dev", fault.Canceled, readyErr)
		}
	}

	if d.hasJoined(i) {
		return cli.Hint(err, "see %s", d.logPath(i))
	}
	return cli.Hint(err, "see %s; if the disk is the cause, %s", d.logPath(i), otherDirHint)
}

// logTail returns the last lines of a log.
func logTail(path string) string {
	const tailMax = 2 << 10
	text, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}
	if len(text) > tailMax {
		text = text[len(text)-tailMax:]
		_, text, _ = bytes.Cut(text, []byte("\n"))
	}
	return strings.TrimSpace(string(text))
}

// watchPeers reports peers that end, until ctx does.
func (d *devCluster) watchPeers(ctx context.Context) {
	d.mu.Lock()
	exitedByPeer := d.exitedByPeer
	d.mu.Unlock()
	peers := slices.Sorted(maps.Keys(exitedByPeer))

	var watchers sync.WaitGroup
	for i, exited := range exitedByPeer {
		watchers.Go(func() {
			select {
			case <-exited:
				d.removeMountPoint(i)
				if d.isFormerMember(ctx, i, peers) {
					d.announceFormerMember(i)
					return
				}
				fmt.Fprintf(d.out, "peer %d has ended; start it again with: %s up --data %s\n", i,
					d.commandName("dfsd"), d.displayDataDir(i))
				d.followRestarts(ctx, i)
			case <-ctx.Done():
			}
		})
	}
	watchers.Wait()
	<-ctx.Done()
}

// stop ends all mounts and processes of this directory, including those that were started separately. Mounts end first,
// because dirty bytes can be placed while every peer still serves.
func (d *devCluster) stop(peerCount int, cancelPeers func()) error {
	peers := d.peerNumbers(peerCount)
	ctx, cancel := context.WithTimeout(context.Background(), devUnmountTimeout)
	var wg sync.WaitGroup
	for _, i := range peers {
		wg.Go(func() { admin.NewClient(d.dataDir(i)).Unmount(ctx) }) // the mount of a dead peer is detached below
	}
	wg.Wait()
	cancel()
	d.detachMounts()

	errs := make([]error, len(peers))
	for k, i := range peers {
		wg.Go(func() { errs[k] = stopPeer(d.dataDir(i)) })
	}
	wg.Wait()
	cancelPeers() // includes a peer that has not taken its lock yet, by which stopPeer finds it
	d.detachMounts()
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, end := range d.exitedByPeer {
		<-end
	}
	for _, i := range peers {
		d.removeMountPoint(i)
	}
	return errors.Join(errs...)
}

// peerNumbers returns the peers of the directory: those started here, and those of earlier starts with more peers.
func (d *devCluster) peerNumbers(n int) []int {
	var numbers []int
	for i := 1; i <= devPeersMax; i++ {
		if _, err := os.Stat(d.dataDir(i)); err == nil || i <= n {
			numbers = append(numbers, i)
		}
	}
	return numbers
}

// detachMounts detaches the remaining mounts that this directory's peers have made.
func (d *devCluster) detachMounts() {
	mounts, _ := mounttab.Mounts()
	for _, m := range mounts {
		if strings.HasPrefix(m.Data, d.dir+string(filepath.Separator)) && m.Point == peerdir.DefaultMountPoint(m.Data) {
			if err := mounttab.Detach(m.Point); err != nil {
				fmt.Fprintln(d.out, fault.Text(err))
			}
		}
	}
}

// stopPeer ends the processes that run on dataDir, however they were started.
func stopPeer(dataDir string) error {
	// The supervisor ends first, so that it cannot restart the daemon.
	for _, lock := range []string{peerconf.UpLock, peerdir.ServeLock} {
		path := filepath.Join(dataDir, lock)
		pid := pidlock.HolderToSignal(path)
		if pid == 0 {
			continue
		}

		p, err := os.FindProcess(pid)
		if err != nil {
			continue
		}

		if child.Terminate(p) != nil {
			p.Kill()
		}
		if runtime.GOOS == "windows" {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			admin.NewClient(dataDir).Stop(ctx)
			cancel()
		}

		if !awaitUnlocked(path, devStopTimeout) {
			p.Kill()
			if !awaitUnlocked(path, time.Second) {
				return fault.New("stop", fault.Timeout, "process %d of %s does not end", pid, dataDir)
			}
		}
	}
	return nil
}

// awaitUnlocked waits until nobody holds the lock.
func awaitUnlocked(path string, timeout time.Duration) bool {
	end := time.NewTimer(timeout)
	defer end.Stop()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for pidlock.Holder(path) != 0 {
		select {
		case <-end.C:
			return false
		case <-tick.C:
		}
	}
	return true
}
