// Command far runs a cluster whose machines are a given distance apart, on one machine. run.sh calls it.
//
//	far -rtt 10ms -dir DIR [-peers 3] [-bin bin]
//
// The directories are those of `dfsd dev`: DIR/1/data, DIR/1/log and DIR/1/mnt for the first peer. Each peer has a
// network namespace, which disappears with its processes. SIGINT and SIGTERM end the cluster; its data stays.
//
// The kernel's own delay (netem) is not everywhere. So the peers' only way to each other is a tun device each, and this
// program passes the packets on after half a round trip.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cluster/admin"
)

const (
	port         = 9001             // on which every peer listens
	readyTimeout = 60 * time.Second // for a peer to serve after its start
	stopTimeout  = 20 * time.Second // for a peer to flush its mount
	peerNice     = -10              // other work on this machine must not look like distance
)

func main() {
	rtt := flag.Duration("rtt", 10*time.Millisecond, "round trip between two machines")
	peers := flag.Int("peers", 3, "number of machines")
	dir := flag.String("dir", "", "directory for data, logs and mounts")
	bin := flag.String("bin", "bin", "directory of the programs")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, *rtt, *peers, *dir, *bin); err != nil {
		fmt.Fprintln(os.Stderr, "far:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, rtt time.Duration, peers int, dir, bin string) error {
	if dir == "" || peers < 1 || peers > machinesMax || rtt < 0 {
		return fmt.Errorf("usage: far -rtt TIME -dir DIR [-peers 1 to %d] [-bin DIR]", machinesMax)
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}

	c := &cluster{dir: dir, dfsd: filepath.Join(bin, "dfsd"), net: newRouter(rtt / 2)}
	for i := 1; i <= peers && err == nil; i++ {
		err = c.add(ctx, i)
	}
	if err == nil {
		<-ctx.Done()
	}
	c.stop()
	return err
}

// cluster is the peers that were started, numbered from 1.
type cluster struct {
	dir, dfsd string
	net       *router
	running   sync.WaitGroup
	started   []*os.Process
}

func (c *cluster) path(i int, name string) string { return filepath.Join(c.dir, strconv.Itoa(i), name) }

func (c *cluster) admin(i int) *admin.Client { return admin.NewClient(c.path(i, "data")) }

// add starts peer i and returns when it serves. The first one creates the cluster.
func (c *cluster) add(ctx context.Context, i int) error {
	verb := []string{"up"}
	token := ""
	if i > 1 {
		t, err := c.admin(1).CreateToken(ctx, admin.TokenAsk{TTL: time.Hour, Uses: 1})
		if err != nil {
			return err
		}
		verb = []string{"join", "-"}
		token = t.Text
	}

	if err := os.MkdirAll(c.path(i, "data"), 0o700); err != nil {
		return err
	}
	log, err := os.Create(c.path(i, "log"))
	if err != nil {
		return err
	}
	defer log.Close()

	cmd := exec.Command(c.dfsd, append(verb, "--data", c.path(i, "data"), "--mount", c.path(i, "mnt"),
		"--name", fmt.Sprintf("peer-%d", i), "--listen", fmt.Sprintf("%s:%d", address(i), port),
		"--http", "127.0.0.1:0", "--plane", "127.0.0.1:0")...)
	cmd.Stdin = strings.NewReader(token + "\n")
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}

	started := make(chan error)
	c.running.Go(func() {
		runtime.LockOSThread() // never unlocked: this thread stays in the peer's namespace, and ends after the peer
		err := c.net.attachMachine(i)
		if err == nil {
			_ = unix.Setpriority(unix.PRIO_PROCESS, 0, peerNice) // the peer inherits it
			err = cmd.Start()
		}
		started <- err
		if err == nil {
			_ = cmd.Wait() // its log tells why it ended
		}
	})
	if err := <-started; err != nil {
		return fmt.Errorf("peer %d: %w", i, err)
	}

	c.started = append(c.started, cmd.Process)
	if err := c.awaitReady(ctx, i); err != nil {
		return fmt.Errorf("peer %d does not serve, see %s: %w", i, c.path(i, "log"), err)
	}
	return nil
}

// awaitReady waits until peer i has made its control socket, and then until it serves.
func (c *cluster) awaitReady(ctx context.Context, i int) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	retry := time.NewTicker(50 * time.Millisecond)
	defer retry.Stop()
	for {
		err := c.admin(i).Wait(ctx, admin.WaitReady, "", readyTimeout)
		if err == nil {
			return nil
		}
		select {
		case <-retry.C:
		case <-ctx.Done():
			return errors.Join(err, ctx.Err())
		}
	}
}

// stop ends all mounts while every peer still serves, then the peers.
func (c *cluster) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	var work sync.WaitGroup
	for i := range c.started {
		work.Go(func() { _ = c.admin(i + 1).Unmount(ctx) }) // the peer may have ended
	}
	work.Wait()
	for _, p := range c.started {
		_ = p.Signal(unix.SIGTERM)
	}
	c.running.Wait()
}
