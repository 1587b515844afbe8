package integration

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"dfs/integration/harness"
)

// onBothPeers runs work for both peers of c at once.
func onBothPeers(t *testing.T, c *harness.Cluster, work func(*harness.Peer) error) {
	var wg sync.WaitGroup
	for _, p := range c.Peers() {
		wg.Go(func() {
			if err := work(p); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
}

// Both peers run "echo x > name" for the same new names.
func TestConcurrentCreatesBlockNoInvalidation(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})
	for i := range 12 {
		onBothPeers(t, c, func(p *harness.Peer) error { return writeFile(p.Path(fmt.Sprint(i)), []byte("x")) })
	}
	for _, p := range c.Peers() {
		if n := p.CountInLog("kernel refused an invalidation"); n > 0 {
			t.Errorf("%s: %d invalidations waited for a reply that waited for them", p.Name(), n)
		}
	}
}

// Both peers change one folder, while a program in another one asks for its working directory.
func TestConflictsLeaveWorkingDirectoriesAlone(t *testing.T) {
	c := harness.Start(t, 2, harness.Options{})
	must(t, os.MkdirAll(c.Peer(1).Path("repo", "sub"), 0o755))
	must(t, os.Mkdir(c.Peer(1).Path("busy"), 0o755))

	py := startPython(t, c.Peer(1).Path("repo", "sub"))
	py.Must(t, `import threading, time
here, failed = os.getcwd(), 0
def walk():
    while True: os.stat(here); time.sleep(.002)
def ask():
    global failed
    while True:
        try: os.getcwd()
        except OSError: failed += 1
        time.sleep(.0005)
for loop in walk, ask: threading.Thread(target=loop, daemon=True).start()`)

	// A late or lost lease still breaks getcwd, and a busy machine has some. Only the daemon's log excuses a round.
	const aftermath = 2 * time.Second // names are dropped once more, a second after a loss
	var lapses int
	var lastLapse time.Time
	countLapses := func() {
		p := c.Peer(1)
		must(t, writeFile(p.Path("leased"), nil)) // a lapse is logged when it is over
		if n := p.CountInLog("the lease was renewed late") + p.CountInLog("because its lease had ended"); n > lapses {
			lapses = n
			lastLapse = time.Now()
		}
	}

	countLapses()
	for cleanRounds, round := 0, 1; cleanRounds < 3; round++ {
		start := time.Now()
		py.Must(t, "failed = 0")
		onBothPeers(t, c, func(p *harness.Peer) (err error) {
			for i := 0; i < 40 && err == nil; i++ {
				name := p.Path("busy", fmt.Sprint(p.Name(), i))
				err = errors.Join(writeFile(name, nil), os.Remove(name))
			}
			return err
		})

		failures := py.Must(t, "failed")
		countLapses()
		switch {
		case failures == "0":
			cleanRounds++
		case start.Sub(lastLapse) > aftermath:
			t.Fatalf("getcwd failed %s times, although every lease came in time", failures)
		case round >= 30:
			t.Fatalf("%d leases were late or lost in %d rounds", lapses, round)
		default:
			t.Logf("getcwd failed %s times after a late or lost lease", failures)
		}
	}
}
