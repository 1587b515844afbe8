package integration

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/integration/harness"
	"dfs/net/testenv"
)

// writeAround writes files on p before, during and after each of the steps. No call may fail. It returns a check that
// a peer has all these files.
func writeAround(t *testing.T, p *harness.Peer, prefix string, steps ...func()) (verifyOn func(*harness.Peer)) {
	t.Helper()
	progress := make(chan struct{})
	stop := make(chan struct{})
	count := 0
	var writeErr error
	go func() {
		defer close(progress)
		for ; ; count++ {
			var f *os.File
			if f, writeErr = os.Create(p.Path(fmt.Sprint(prefix, count))); writeErr != nil {
				return
			}
			if _, writeErr = f.Write(seededBytes(uint64(count), 100+count%3*20_000)); writeErr == nil && count%2 == 0 {
				writeErr = f.Sync()
			}
			if writeErr = errors.Join(writeErr, f.Close()); writeErr != nil {
				return
			}

			select {
			case <-stop:
				return
			case progress <- struct{}{}:
			case <-time.After(20 * time.Millisecond):
			}
		}
	}()

	defer func() {
		for close(stop); ; {
			if _, open := <-progress; !open {
				break
			}
		}
		must(t, writeErr)
	}()

	<-progress
	for _, step := range steps {
		step()
		for range 5 {
			<-progress
		}
	}

	return func(peer *harness.Peer) {
		t.Helper()
		for i := range count + 1 {
			got, err := os.ReadFile(peer.Path(fmt.Sprint(prefix, i)))
			if err != nil || !bytes.Equal(got, seededBytes(uint64(i), 100+i%3*20_000)) {
				t.Fatalf("%s%d on %s: %d bytes, %v", prefix, i, peer.Name(), len(got), err)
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
	stopping, running := c.Peer(1), c.Peer(2)
	const advice = "run on peer-2: dfsd config set vote spare"
	wantInStatus(t, stopping, advice)
	waitUntil(t, "join gives the advice", func() bool { return running.CountInLog(advice) > 0 })

	if out, _ := stopping.Dfsd("stop"); !strings.Contains(out, "the drive stops on the other machines") {
		t.Errorf("stop says %q", out)
	}
	stopping.AwaitExit()
	stopping.Restart()

	wantConfig(t, running, 0, "reloaded", "set", "vote", "spare")
	c.WaitHealthy()

	verifyEarlier := func(*harness.Peer) {}
	for turn := range testenv.ByTier(2, 3, 20) {
		verifyEarlier = writeAround(t, running, fmt.Sprint(turn, "-"), func() {
			if out, code := stopping.Dfsd("stop"); code != 0 || strings.Contains(out, "the drive stops") {
				t.Fatalf("stop ends with %d: %s", code, out)
			}
			stopping.AwaitExit()
			verifyEarlier(running)
		}, stopping.Restart, c.WaitHealthy)
		c.WaitHealthy()
		stopping, running = running, stopping
	}
	verifyEarlier(running)

	stopping.Terminate()
	waitUntil(t, "the last peer says that it must come on first", func() bool {
		return strings.Contains(running.Status().Self.IfStopped, "must come on first")
	})
}

func TestStatusListsTheVotersThatItCounts(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})
	c.Add()

	waitUntil(t, "all peers are healthy with three voters", func() bool {
		settled := true
		for _, p := range c.Peers() {
			status := p.Status()
			listed := 0
			for _, member := range status.Peers {
				if member.Voter {
					listed++
				}
			}
			if listed != status.Cluster.Voters {
				t.Fatalf("%s lists %d voters, want the %d that it counts", p.Name(), listed, status.Cluster.Voters)
			}
			settled = settled && listed == 3 && status.Cluster.Health == admin.Healthy
		}
		return settled
	})
}

func TestTwoServersAndWitnessSurviveAnyKill(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})
	witness := c.AddWithFlags("--no-store", "--vote", "yes")
	c.WaitHealthy()
	wantInStatus(t, witness, "if one peer fails, the drive goes on")

	verifyEarlier := func(*harness.Peer) {}
	for turn := range testenv.ByTier(3, 3, 12) {
		victim, writer := c.Peer(turn%3+1), c.Peer((turn+1+turn/3%2)%3+1)
		verifyEarlier = writeAround(t, writer, fmt.Sprint(turn, "-"), victim.Kill, func() { verifyEarlier(writer) })
		victim.Restart()
		c.WaitHealthy()
	}
	verifyEarlier(witness)
}
