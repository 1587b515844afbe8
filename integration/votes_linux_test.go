package integration

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"dfs/cluster/level"
	"dfs/integration/harness"
	"dfs/net/testenv"
)

// writeAround writes files on p before, during and after each of the steps. No call may fail. It returns a check that
// a peer has all these files.
func writeAround(t *testing.T, p *harness.Peer, prefix string, steps ...func()) (check func(*harness.Peer)) {
	t.Helper()
	wrote := make(chan struct{})
	stop := make(chan struct{})
	count := 0
	var failure error
	go func() {
		defer close(wrote)
		for ; ; count++ {
			var f *os.File
			if f, failure = os.Create(p.Path(fmt.Sprint(prefix, count))); failure != nil {
				return
			}
			if _, failure = f.Write(seededBytes(uint64(count), 100+count%3*20_000)); failure == nil && count%2 == 0 {
				failure = f.Sync()
			}
			if failure = errors.Join(failure, f.Close()); failure != nil {
				return
			}

			select {
			case <-stop:
				return
			case wrote <- struct{}{}:
			case <-time.After(20 * time.Millisecond):
			}
		}
	}()

	defer func() {
		for close(stop); ; {
			if _, open := <-wrote; !open {
				break
			}
		}
		must(t, failure)
	}()

	<-wrote
	for _, step := range steps {
		step()
		for range 5 {
			<-wrote
		}
	}

	return func(on *harness.Peer) {
		t.Helper()
		for i := range count + 1 {
			got, err := os.ReadFile(on.Path(fmt.Sprint(prefix, i)))
			if err != nil || !bytes.Equal(got, seededBytes(uint64(i), 100+i%3*20_000)) {
				t.Fatalf("%s%d on %s: %d bytes, %v", prefix, i, on.Name(), len(got), err)
			}
		}
	}
}

func wantInStatus(t *testing.T, p *harness.Peer, text string) {
	t.Helper()
	if out, _ := p.Ctl("status"); !strings.Contains(out, text) {
		t.Errorf("the status lacks %q:\n%s", text, out)
	}
}

func TestSpareVoteLetsTwoPeersStopInTurn(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})
	off, on := c.Peer(1), c.Peer(2)
	const advice = "run on peer-2: dfsd config set vote spare"
	wantInStatus(t, off, advice)
	waitUntil(t, "join gives the advice", func() bool { return on.CountInLog(advice) > 0 })

	if out, _ := off.Dfsd("stop"); !strings.Contains(out, "the drive stops on the other machines") {
		t.Errorf("stop says %q", out)
	}
	off.AwaitExit()
	off.Restart()

	wantConfig(t, on, 0, "reloaded", "set", "vote", "spare")
	c.WaitHealthy()

	earlier := func(*harness.Peer) {}
	for turn := range testenv.ByTier(2, 3, 20) {
		earlier = writeAround(t, on, fmt.Sprint(turn, "-"), func() {
			if out, code := off.Dfsd("stop"); code != 0 || strings.Contains(out, "the drive stops") {
				t.Fatalf("stop ends with %d: %s", code, out)
			}
			off.AwaitExit()
			earlier(on)
		}, off.Restart, c.WaitHealthy)
		c.WaitHealthy()
		off, on = on, off
	}
	earlier(on)

	off.Terminate()
	waitUntil(t, "the last peer says that it must come on first", func() bool {
		return strings.Contains(on.Status().Self.IfStopped, "must come on first")
	})
}

func TestTwoServersAndWitnessSurviveAnyKill(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})
	witness := c.AddWithFlags("--no-store", "--vote", "yes")
	c.WaitHealthy()
	wantInStatus(t, witness, "if one peer fails, the drive goes on")

	earlier := func(*harness.Peer) {}
	for turn := range testenv.ByTier(3, 3, 12) {
		victim, user := c.Peer(turn%3+1), c.Peer((turn+1+turn/3%2)%3+1)
		earlier = writeAround(t, user, fmt.Sprint(turn, "-"), victim.Kill, func() { earlier(user) })
		victim.Restart()
		c.WaitHealthy()
	}
	earlier(witness)
}

func TestVoteWaitsForAllPeersToBeUpdated(t *testing.T) {
	harness.Parallel(t)
	harness.EachRelease(t, func(t *testing.T, r *harness.Release) {
		if r.Level >= level.Homes { // this release has the flag
			return
		}
		c := harness.Start(t, 2, harness.Options{From: r.Programs(t)})
		updated := c.Peer(2)
		updated.Terminate()
		updated.From = ""
		const why = "--vote works only after all peers are updated"

		updated.Up("--vote", "spare")
		if updated.WaitEnd() != 4 || updated.CountInLog(why) == 0 {
			t.Error("a start beside an older peer is not refused")
		}

		updated.Restart()
		if advice := updated.Status().Cluster.VoteAdvice; advice != "" {
			t.Errorf("advice that cannot be followed: %s", advice)
		}

		for _, by := range c.Peers() {
			out, code := updated.Dfsd("join", by.Token(), "--data", t.TempDir(), "--vote", "no", "--no-mount",
				"--listen", "127.0.0.1:0", "--http", "off", "--plane", "off")
			if code != 4 || !strings.Contains(out, why) {
				t.Errorf("a join by %s: exit code %d: %s", by.Name(), code, out)
			}
		}
	})
}
