package integration

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/integration/harness"
	"dfs/integration/linear"
	"dfs/net/testenv"
)

// Programs on two mounts, and then on three, make random operations on the same names, files and locks. Meanwhile a
// peer is killed, cut off, or frozen with its programs. All answers must be possible for one file system on one
// machine.
func TestMountsAreLinearizable(t *testing.T) {
	harness.Parallel(t)
	seed := testenv.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 0))
	var env []string
	if harness.Soak() { // sessions expire too
		env = []string{"DFS_SESSION_EXPIRY=3s"}
	}
	c := harness.Start(t, 3, harness.Options{Net: true, Env: env})
	for deadline := time.Now().Add(soakTime); ; {
		for mounts := 2; mounts <= 3; mounts++ {
			checkOneHistory(t, c, rng, mounts)
		}
		if t.Failed() || !harness.Soak() || time.Now().After(deadline) {
			return
		}
	}
}

// soakTime is how long each open-ended test runs in its long form.
const soakTime = 5 * time.Minute

// clientsMax is the number of clients on all mounts together. The search can handle ten clients for each object.
const clientsMax = 10

// checkOneHistory runs programs on some of the three mounts, and lets any of the three peers fail.
func checkOneHistory(t *testing.T, c *harness.Cluster, rng *rand.Rand, mounts int) {
	dir, err := os.MkdirTemp(c.Peer(1).Mount, "shared")
	if err == nil {
		err = linear.Prepare(dir)
	}
	if err != nil {
		t.Fatal(err)
	}

	rel := dir[len(c.Peer(1).Mount):]
	programs := map[int]*linear.Program{} // by peer, from 0
	for _, i := range rng.Perm(3)[:mounts] {
		programs[i], err = linear.Start(c.Peer(i+1).Path(rel), clientsMax/mounts, rng.Uint64())
		if err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("programs on %d mounts", mounts)

	reportError := func(err error) {
		if err != nil {
			t.Error(err)
		}
	}

	for _, faultKind := range rng.Perm(3) {
		sleep(time.Second)
		victim := rng.IntN(3)
		p := c.Peer(victim + 1)
		outage := time.Duration(500+rng.IntN(1500)) * time.Millisecond
		switch faultKind {
		case 0:
			t.Logf("peer %d is killed for %v", victim+1, outage)
			p.Kill()
			sleep(outage)
			p.Restart()
		case 1:
			outage *= 2 // in the long form, sometimes long enough to lose its session and locks
			t.Logf("peer %d is frozen for %v", victim+1, outage)
			program := programs[victim]
			if program != nil {
				reportError(program.Freeze())
			}
			p.Freeze()
			sleep(outage)
			p.Thaw()
			if program != nil {
				reportError(program.Thaw())
			}
		case 2:
			t.Logf("peer %d is cut off for %v", victim+1, outage)
			c.Isolate(victim + 1)
			sleep(outage)
			c.Heal()
		}
	}

	sleep(time.Second)
	var histories [][]linear.Op
	completedOps := 0
	for _, p := range programs {
		ops, err := p.End(time.Minute)
		reportError(err)
		histories = append(histories, ops)
		for _, o := range ops {
			if o.Return != 0 {
				completedOps++
			}
		}
	}

	t.Logf("%d operations", completedOps)
	if completedOps < 100 {
		t.Error("too few to say anything")
	}
	reportError(linear.Check(time.Minute, histories...))
	reportError(os.RemoveAll(dir))
}

// Two mounts create the same name, and the loser must see it. Its lock makes it propose the creation within a session.
// The changes of other files are released before the winner's creation, which waits for the loser's directory.
func TestRefusedCreateSeesTheName(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})
	reportError := func(err error) {
		if err != nil {
			t.Error(err)
		}
	}

	var chmodLoops sync.WaitGroup
	defer chmodLoops.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for i := range 4 {
		name := fmt.Sprint("lock", i)
		reportError(os.WriteFile(c.Peer(2-i%2).Path(name), nil, 0o644))
		f, err := os.OpenFile(c.Peer(1+i%2).Path(name), os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		reportError(unix.Flock(int(f.Fd()), unix.LOCK_EX))
		chmodLoops.Go(func() {
			defer f.Close()
			for ctx.Err() == nil {
				reportError(f.Chmod(0o644))
			}
		})
	}

	for round := range harness.SizeByTier(40, 400) {
		dir := fmt.Sprint(round)
		reportError(os.Mkdir(c.Peer(1).Path(dir), 0o755))
		_, err := os.ReadDir(c.Peer(2).Path(dir)) // ends the delegation
		reportError(err)

		var creators sync.WaitGroup
		for i := range 2 {
			creators.Go(func() {
				path := c.Peer(1 + i).Path(dir + "/f")
				fd, err := unix.Open(path, unix.O_CREAT|unix.O_EXCL|unix.O_WRONLY|unix.O_CLOEXEC, 0o644)
				switch err {
				case nil:
					err = unix.Close(fd)
				case unix.EEXIST:
					_, err = os.Lstat(path)
				}
				reportError(err)
			})
		}
		creators.Wait()
	}
}
