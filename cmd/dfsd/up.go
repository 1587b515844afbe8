package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cluster/fault"
	"dfs/cluster/identity"
	"dfs/cluster/vault"
	"dfs/cmd/dfsd/node"
	"dfs/cmd/internal/cli"
	"dfs/sched/runner/cgroup"
)

const (
	upLock    = cli.UpLock
	readyPoll = 50 * time.Millisecond
	lineMax   = 4 << 10 // bytes of a token or a passphrase
)

func upCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "up",
		Short: "create a cluster, or start this peer again",
		Long: `up starts the peer in the data directory. If the directory is empty, up creates a new cluster with one
peer. It runs in the foreground and logs to standard error. Ctrl-C, SIGTERM or closing the terminal stops it; before it
ends, it writes all data and unmounts the drive. The peer remains a member of its cluster until "dfsd leave".`,
		Args: func(c *cobra.Command, args []string) error {
			if len(args) > 0 && strings.HasPrefix(strings.ToLower(args[0]), "dfs1") {
				return cli.Hint(fault.New("up", fault.Invalid, "a token is for join"), "dfsd join TOKEN --mount ~/dfs")
			}
			return cobra.NoArgs(c, args)
		},
	}
	cli.Flags(c.Flags())
	unlockFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error { return up(c, "") }
	return c
}

func joinCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "join [TOKEN|-]",
		Short: "join a cluster with a token, then do as up",
		Long: `join makes this machine a peer of the cluster that TOKEN comes from ("dfsctl token create" there), then
does as up. "join -" reads the token from standard input, where no other user of this machine can see it. Without
TOKEN, join lists the clusters that announce themselves on the local network, and asks for a token of one.`,
		Args: cobra.MaximumNArgs(1),
	}
	cli.Flags(c.Flags())
	unlockFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		read := func() (string, error) { return askForToken(c) }
		if len(args) > 0 {
			read = func() (string, error) { return readToken(c, args[0]) }
		}
		token, err := read()
		if err != nil {
			return err
		}
		return up(c, token)
	}
	return c
}

// unlockFlag adds --unlock, which is no setting: the next start must not ask because this one did.
func unlockFlag(c *cobra.Command) {
	c.Flags().Bool("unlock", false, "ask for the passphrase of the peer's private key; a new peer gets one")
}

// asksToUnlock reports whether --unlock or its variable is given.
func asksToUnlock(c *cobra.Command) (bool, error) {
	if f := c.Flags().Lookup("unlock"); f == nil || f.Changed {
		return f != nil && f.Value.String() == "true", nil
	}
	v, ok := os.LookupEnv("DFS_UNLOCK")
	if !ok {
		return false, nil
	}
	asks, err := strconv.ParseBool(v)
	if err != nil {
		err = fault.New("DFS_UNLOCK", fault.Invalid, "%q: true or false", v)
	}
	return asks, err
}

// readToken returns the given token, or for "-" the first line of standard input.
func readToken(c *cobra.Command, token string) (string, error) {
	if token == "-" {
		line, err := readLine(c.InOrStdin())
		if err != nil {
			return "", fault.Wrap(c.Name(), err)
		}
		token = strings.TrimSpace(line)
	}
	if token == "" {
		return "", cli.Hint(fault.New(c.Name(), fault.Invalid, "the token is empty"),
			"dfsctl token create, on a machine of the cluster")
	}
	return token, nil
}

// up runs the peer and returns when it has ended.
func up(c *cobra.Command, token string) error {
	data, err := cli.ResolveData(c.Flags(), os.LookupEnv)
	if err != nil {
		return err
	}
	if err := cli.CheckData(data); err != nil {
		return err
	}
	cfg, keep, err := cli.Resolve(data, c.Flags(), os.LookupEnv)
	if err != nil {
		return err
	}
	if cfg.Mount == "" && !cfg.NoMount {
		command := c.CommandPath()
		if token != "" {
			command += " TOKEN"
		}
		return cli.Hint(fault.New(c.Name(), fault.Invalid, "no mount point was given"),
			"%s --mount ~/dfs, or --no-mount", command)
	}
	fresh := !hasIdentity(data)
	if token != "" && !fresh {
		start := cli.StartCommand(data)
		if strings.HasPrefix(start, "dfsd up") { // a service has its flags
			start += mountFlag(cfg)
		}
		start += " to start it, or join with another --data"
		if node.Alone(data) {
			start += fmt.Sprintf("; to give up that cluster and all its files: dfsd stop --data %s, rm -r %s, join "+
				"again",
				data, data)
		}
		return isMember(data, token, start)
	}
	if fresh {
		if token == "" {
			if token, err = cli.PendingToken(data); err != nil {
				return err
			}
		}
		if err := cli.CheckFresh(data, cfg.Mount); err != nil {
			return err
		}
	}
	if err := cli.CheckMount(data, cfg.Mount, !fresh); err != nil {
		return err
	}
	if err := os.MkdirAll(data, 0o700); err != nil {
		return cli.Hint(fault.Because("data directory", fault.Permission, err), "choose another --data")
	}
	patience, cancel := context.WithTimeout(c.Context(), time.Second)
	lock, err := cli.TakeWithin(patience, filepath.Join(data, upLock))
	cancel()
	if errors.Is(err, fault.Busy) {
		return cli.Hint(fault.New(c.Name(), fault.Busy, "process %d runs the peer in %s already",
			cli.Holder(filepath.Join(data, upLock)), data),
			"%s", besideRunning(c.Context(), data))
	} else if err != nil {
		return cli.Hint(err, "choose another --data, or make %s writable for this user", data)
	}
	defer lock.Release()
	s, err := newSupervisor(cfg, token, newLog(cfg.LogLevel))
	if err != nil {
		return err
	}
	asks, err := asksToUnlock(c)
	if err != nil {
		return err
	}
	if s.lock, err = unlock(c, cfg, asks, fresh); err != nil {
		return err
	}
	s.keep, s.fresh, s.out = keep, fresh, c.OutOrStdout()
	if err := cgroup.Settle("memory", "pids"); err != nil { // before there are other processes
		s.log.Warn("tasks may get no control groups", "err", err)
	}
	known := cli.KnownPeer(data)
	before, rerr := cli.Remembered(data)
	if rerr != nil {
		return rerr
	}
	if token == "" { // before the daemon serves, because it may be killed at any time after that
		s.remember()
	}
	err = s.run(c.Context())
	if known || hasIdentity(data) {
		var refused cli.Code
		// The next start must not fail for the same flags. The flags of a first start were good enough for an identity.
		if known && errors.As(err, &refused) && !s.ready.Load() {
			if rerr := cli.Remember(data, before); rerr != nil {
				s.log.Warn("the flags of this failed start stay the defaults of the next one", "err", rerr)
			}
		}
		return err
	}
	if left := cli.Forget(data); err == nil { // no peer was created
		err = left
	}
	return err
}

// besideRunning returns the next step for a user who starts a peer that runs. Usually its drive is in place.
func besideRunning(ctx context.Context, data string) string {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if st, err := admin.NewClient(data).Status(ctx); err == nil && st.Self.Unmounted {
		return mountAgain(data)
	}
	return "dfsctl status --data " + data
}

// mountAgain is the next step if a peer runs, and somebody has unmounted its drive.
func mountAgain(data string) string {
	return fmt.Sprintf("dfsd stop --data %s, then %s", data, cli.StartCommand(data))
}

// mountFlag returns cfg's mount point as a flag, because a peer that was killed while it joined remembers none.
func mountFlag(cfg cli.Config) string {
	if cfg.NoMount {
		return " --no-mount"
	}
	return " --mount " + cfg.Mount
}

// isMember is the error of a join in the data directory of a member, whose next step is given, or of a former one.
func isMember(data, token, next string) error {
	if left := node.Left(data); left != nil {
		return cli.Coded(left, cli.Conflict)
	}
	return cli.Hint(ofCluster(data, token), "%s", next)
}

// ofCluster says of which cluster the peer in data is a member.
func ofCluster(data, token string) error {
	id, name, err := identityOf(data).Cluster()
	if err != nil {
		return fault.New("join", fault.Conflict, "%s belongs to a member of a cluster already", data)
	}
	if t, err := identity.ParseToken(token); err == nil && t.Cluster != id {
		return fault.New("join", fault.Conflict, "%s belongs to a member of cluster %s already, and the token is of %s",
			data, name, t.Cluster.Name())
	}
	return fault.New("join", fault.Conflict, "%s belongs to a member of cluster %s already", data, name)
}

// hasIdentity reports whether data belongs to a member of a cluster.
func hasIdentity(data string) bool {
	_, err := identityOf(data).Load(nil)
	return !errors.Is(err, fault.NotExist) // an unreadable or locked identity counts too
}

// supervisor is `dfsd up`. It keeps the daemon and the sidecar running, and prints messages for people.
type supervisor struct {
	token string
	lock  vault.Key // of the identity
	log   *slog.Logger
	self  string // this program
	plane string // path of the sidecar; "": off
	keep  map[string]string
	fresh bool // no peer has lived here before
	out   io.Writer

	manager manager

	answered atomic.Bool // the daemon has answered since this start, so its settings are valid
	ready    atomic.Bool // the daemon has served since this start
	// Number of successive ends with a locked data directory; used only by the goroutine that runs the daemon.
	conflicts int

	mu  sync.Mutex
	cfg cli.Config // Listen gets its actual port once that is known
}

func newSupervisor(cfg cli.Config, token string, log *slog.Logger) (*supervisor, error) {
	s := &supervisor{cfg: cfg, token: token, log: log, manager: serviceManager()}
	var err error
	if s.self, err = os.Executable(); err != nil {
		return nil, fault.Because("start", fault.Other, err)
	}
	if cfg.Plane == "off" {
		return s, nil
	}
	s.plane = sidecarBeside(s.self)
	if _, err := exec.LookPath(s.plane); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			err = fault.New("start", fault.NotExist, "there is no sidecar at %s", s.plane)
		}
		return nil, cli.Hint(err,
			"put dfsplane into the same directory (make build makes both), or dfsd up --plane off")
	}
	return s, nil
}

// sidecarBeside returns the sidecar that belongs to a program of dfs.
func sidecarBeside(self string) string {
	name := filepath.Join(filepath.Dir(self), "dfsplane")
	if runtime.GOOS == "windows" {
		name += ".exe"
	}
	return name
}

// planeWithin is the time limit for the sidecar's end, before the daemon is told to end.
const planeWithin = 4500 * time.Millisecond

// run returns when both processes have ended. The sidecar is told to end first, because the programs that it runs may
// still write to the drive.
func (s *supervisor) run(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	serving, release := context.WithCancel(context.WithoutCancel(ctx))
	defer release()
	alone := make(chan struct{}) // closed when the sidecar has ended
	late, kill := context.WithCancel(context.WithoutCancel(ctx))
	defer kill()
	defer context.AfterFunc(ctx, func() {
		time.AfterFunc(killAfter, kill)
		select {
		case <-alone:
		case <-time.After(planeWithin):
		}
		release()
	})()
	parts := 2
	ended := make(chan struct{}, 3)
	go func() {
		h := hook{target: s.cfg.OnEvent, data: s.cfg.Data, log: s.log, events: admin.NewClient(s.cfg.Data).Events,
			grace: s.cfg.RepairAfter, again: hookAgain}
		h.run(ctx)
		ended <- struct{}{}
	}()
	go func() {
		s.announce(ctx)
		ended <- struct{}{}
	}()
	if s.plane != "" {
		parts++
		go func() {
			s.sidecar().run(ctx, s.log)
			close(alone)
			ended <- struct{}{}
		}()
	} else {
		close(alone)
	}
	context.AfterFunc(ctx, func() { s.manager.tell("STOPPING=1") })
	daemon := s.daemon()
	daemon.late = late
	code, err := daemon.run(serving, s.log)
	switch {
	case err != nil || code == 0:
	case code < 0: // a signal ended it before it answered, so it could not give a reason
		err = cli.Hint(fault.New("start", fault.Other, "the daemon was killed before it served"),
			"dfsd doctor; dmesg tells whether memory was short")
	default:
		err = cli.Code(code) // the daemon has printed the reason
	}
	stop()
	for range parts {
		<-ended
	}
	s.clear()
	return err
}

// daemon restarts the daemon whenever it ends by itself. If the daemon has never served, its error is the supervisor's.
// A daemon that was killed while it waited for the other peers had no error.
func (s *supervisor) daemon() process {
	return process{
		name: "daemon", path: s.self, args: []string{"serve", "--supervised", "--data", s.cfg.Data}, out: os.Stderr,
		stdin: func() []byte {
			s.mu.Lock()
			cfg := Config{Config: s.cfg, Lock: s.lock}
			s.mu.Unlock()
			cfg.Existing = s.ready.Load()
			if !hasIdentity(s.cfg.Data) && !cfg.Existing {
				cfg.Token = s.token
			}
			line, err := json.Marshal(cfg)
			if err != nil {
				panic(err) // plain data
			}
			return append(line, '\n')
		},
		final: s.final,
	}
}

// conflictsMax is how many times in a row the daemon may find its data directory locked before it is no longer
// restarted. A slow predecessor releases the lock in time. Another owner of the directory never does.
const conflictsMax = 3

// final reports whether the daemon must not be restarted: it was told to end, it has never served, the cluster has
// refused it, or its data directory belongs to another process or has lost its identity.
func (s *supervisor) final(code int) bool {
	if code < 0 && s.answered.Load() {
		return false
	}
	if code != cli.Conflict {
		s.conflicts = 0
		return code == 0 || !s.ready.Load() || code == cli.Refused
	}
	s.conflicts++
	return !s.ready.Load() || s.conflicts >= conflictsMax || !hasIdentity(s.cfg.Data)
}

func (s *supervisor) sidecar() process {
	args := []string{"--supervised", "--data", s.cfg.Data, "--listen", s.cfg.Plane}
	if s.cfg.PlaneOpen {
		args = append(args, "--open")
	}
	if s.cfg.Weaker {
		args = append(args, "--weaker-sandbox")
	}
	var in func() []byte
	if !s.lock.IsZero() {
		args, in = append(args, "--locked"), func() []byte { return s.lock[:] }
	}
	return process{
		name: "sidecar", path: s.plane, args: args, stdin: in, out: os.Stderr,
		final: func(int) bool { return false }, // a usage error has the same exit code as a panic, so no code is final
	}
}

// clear removes the mount if the daemon was killed and could not.
func (s *supervisor) clear() {
	mounts, _ := cli.Mounts()
	for _, m := range mounts {
		if m.Data == s.cfg.Data {
			cli.Detach(m.Point)
		}
	}
}

// announce waits until the daemon serves, and then prints the first lines. It remembers the settings with the actual
// port, under which other peers know this one.
func (s *supervisor) announce(ctx context.Context) {
	client := admin.NewClient(s.cfg.Data)
	member := s.token == ""
	st, err := awaitReady(ctx, client, s.out, func(answers bool) {
		s.answered.Store(s.answered.Load() || answers)
		if !member && hasIdentity(s.cfg.Data) { // a joining peer is a member before it serves, and may be killed
			member = true
			s.remember()
		}
	})
	if err != nil {
		return // ctx ended
	}
	s.ready.Store(true)
	s.manager.tell("READY=1")
	if strings.HasSuffix(s.cfg.Listen, ":0") && st.Self.Listen != "" {
		s.keep["listen"] = st.Self.Listen
		s.mu.Lock()
		s.cfg.Listen = st.Self.Listen
		s.mu.Unlock()
	}
	s.remember()
	switch {
	case s.token != "":
		s.joined(ctx, client, st)
	case s.fresh:
		s.created(ctx, client, st)
	default:
		fmt.Fprintf(s.out, "started %s of cluster %s (%s)\n", st.Self.Name, st.Cluster.Name, peers(len(st.Peers)))
		s.place(st)
	}
}

// remember stores the flags for a start without any.
func (s *supervisor) remember() {
	if err := cli.Remember(s.cfg.Data, s.keep); err != nil {
		s.log.Warn("the flags could not be stored; the next start needs them again", "err", err)
	}
	if s.token != "" { // the peer is a member now
		os.Remove(filepath.Join(s.cfg.Data, cli.TokenFile))
	}
}

// awaitReady returns the first status in which the daemon serves. Before each request it calls meanwhile with the
// result of the last one: whether the daemon has answered. It prints to out how far a peer has caught up, and whether a
// person must decide before it can serve.
func awaitReady(ctx context.Context, client *admin.Client, out io.Writer, meanwhile func(answers bool)) (admin.Status,
	error) {
	told, answers, catchUp := "", false, catchUpLines{out: out}
	tick := time.NewTicker(readyPoll)
	defer tick.Stop()
	for {
		meanwhile(answers)
		st, err := client.Status(ctx)
		answers = err == nil
		switch {
		case err != nil:
		case st.Self.Ready:
			return st, nil
		case st.Self.Next != "" && st.Self.Next != told:
			told = st.Self.Next
			fmt.Fprintf(out, "%s does not serve: %s\nnext: %s --data %s\n", st.Self.Name, st.Self.Reason, told,
				client.Data())
		default:
			catchUp.see(st)
		}
		select {
		case <-ctx.Done():
			return admin.Status{}, ctx.Err()
		case <-tick.C:
		}
	}
}

func (s *supervisor) created(ctx context.Context, client *admin.Client, st admin.Status) {
	copies := "copies 1 until a second peer joins" // the status may already contain one
	if s.cfg.Copies == 1 {
		copies = "copies 1"
	} else if s.cfg.Copies > 1 {
		copies = fmt.Sprintf("1 of %d copies until more join", s.cfg.Copies)
	}
	fmt.Fprintf(s.out, "created cluster %s (1 peer, %s)\n", st.Cluster.Name, copies)
	s.place(st)
	if toJournal(s.out, os.LookupEnv) { // it is kept for long
		fmt.Fprintf(s.out,
			"join from another machine:   dfsd join TOKEN --mount %s      (a token: dfsctl token create)\n",
			cli.Home(s.mountForOthers()))
		return
	}
	t, err := client.CreateToken(ctx, admin.TokenAsk{})
	if err != nil {
		s.log.Warn("no token could be created", "err", err)
		return
	}
	fmt.Fprintf(
		s.out, "join from another machine:   dfsd join %s --mount %s      (valid 24 h; new one: dfsctl token create)\n",
		t.Text, cli.Home(s.mountForOthers()))
}

func (s *supervisor) mountForOthers() string {
	if s.cfg.Mount == "" {
		return "~/dfs"
	}
	return s.cfg.Mount
}

func (s *supervisor) joined(ctx context.Context, client *admin.Client, st admin.Status) {
	line := fmt.Sprintf("joined %s as %s", st.Cluster.Name, st.Self.Name)
	if below := st.Repair.BytesBelowTarget; below > 0 && st.Cluster.Copies > 1 {
		line += fmt.Sprintf("; raising copies %d -> %d for %s", st.Cluster.Copies-1, st.Cluster.Copies,
			admin.Bytes(below))
	}
	fmt.Fprintln(s.out, line)
	s.place(st)
	if len(st.Peers) == 2 {
		for _, p := range st.Peers {
			if p.Voter && !slices.ContainsFunc(st.Peers, func(p admin.PeerStatus) bool { return p.Role != "admin" }) {
				fmt.Fprintf(s.out, "note: two peers have one voter (%s). A third peer removes this limit.\n", p.Name)
			}
		}
	}
	if below := st.Repair.BytesBelowTarget; below > 0 && isTerminal(os.Stderr) {
		progress(ctx, os.Stderr, client, below)
	}
}

// place tells where the drive is mounted and where the dashboard is.
func (s *supervisor) place(st admin.Status) {
	var parts []string
	if st.Self.Mount != "" {
		parts = append(parts, "mounted  "+st.Self.Mount)
	}
	if st.Self.HTTP != "" {
		parts = append(parts, "dashboard http://"+st.Self.HTTP+"/")
	}
	if len(parts) > 0 {
		fmt.Fprintln(s.out, strings.Join(parts, "      "))
	}
}

func peers(n int) string {
	if n == 1 {
		return "1 peer"
	}
	return fmt.Sprintf("%d peers", n)
}
