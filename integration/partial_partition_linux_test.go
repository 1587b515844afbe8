package integration

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/integration/harness"
	"dfs/net/cluster"
)

// partialCut is a partial partition: two of three peers lose packets between them, and both can talk to the third.
type partialCut struct {
	name         string
	a, b, bridge int
	drop         func(c *partitionCluster, a, b int)
	cutsLeader   bool // a is the leader
	relayed      bool // when it began, some link still used the relay of the previous cut
}

// unreachableStallLimit is how long a read takes if its data cannot be reached: one recall through the third peer, and
// the timeout of a get.
const unreachableStallLimit = 2 * time.Second

// relayStallLimit is how long two peers that were cut off from each other are without a link: until each has found its
// old link dead, and the third peer relays a new one.
const relayStallLimit = 3 * time.Second

// partialCuts returns the partial partitions: in both directions and in one, with the leader in each role.
func (fx *partitionCluster) partialCuts() []partialCut {
	cutBothWays := func(c *partitionCluster, a, b int) { c.Cut(a, b) }
	cutForward := func(c *partitionCluster, a, b int) { c.CutOneWay(a, b) }
	cutBackward := func(c *partitionCluster, a, b int) { c.CutOneWay(b, a) }
	cuts := []partialCut{
		{name: "two followers", drop: cutBothWays},
		{name: "the leader and a follower", drop: cutBothWays, cutsLeader: true},
		{name: "from the leader to a follower", drop: cutForward, cutsLeader: true},
		{name: "from a follower to the leader", drop: cutBackward, cutsLeader: true},
	}
	if harness.Soak() {
		cuts = append(cuts, partialCut{name: "from a follower to another", drop: cutForward},
			partialCut{name: "back from a follower to another", drop: cutBackward})
		cuts = append(cuts, cuts...)
	}
	return cuts
}

// Two of three peers cannot hear each other, or one cannot hear the other. Both hear the third. Programs on all three
// mounts write, sync, read, list and rename all the time. They see no error and no stale answer, and wait no longer
// than when a peer falls silent. If one of the two peers leads, the third takes over.
func TestMountsKeepWorkingInPartialPartitions(t *testing.T) {
	fx := startPartitionCluster(t, 3)
	fx.makeSingleCopyDir()
	for n, cut := range fx.partialCuts() {
		leader := fx.leader()
		others := fx.otherNumbers(leader)
		cut.a = others[0]
		cut.b = others[1]
		cut.bridge = leader
		stallLimit := followerStallLimit
		if cut.cutsLeader {
			cut.a = leader
			cut.b = others[0]
			cut.bridge = others[1]
			stallLimit = leaderStallLimit
		}
		t.Logf("%s: peers %d and %d; %d hears both", cut.name, cut.a, cut.b, cut.bridge)

		start := time.Now()
		load := newWorkload(t)
		load.prefix = fmt.Sprintf("%d-", n)
		load.interval = 50 * time.Millisecond
		stopLoad := load.start(fx.Peers()...)
		sleep(500 * time.Millisecond)

		cut.relayed = fx.anyRelayed()
		cut.drop(fx, cut.a, cut.b)
		fx.checkReadsAcrossCut(cut)
		fx.checkRelayedRead(cut)
		sleep(2 * time.Second)

		latencies := stopLoad()
		if newLeader := fx.leader(); newLeader != cut.bridge {
			t.Errorf("%s: peer %d leads", cut.name, newLeader)
		}
		t.Logf("%s: %v", cut.name, latencies)
		for kind, d := range latencies.worst {
			if d > withMargin(stallLimit) {
				t.Errorf("%s: some %s took %v, promised within %v", cut.name, kind, d, stallLimit)
			}
		}

		for i, p := range fx.Peers() {
			st := p.Status()
			if !st.Self.Ready {
				t.Errorf("%s: mount %d does not serve: %s", cut.name, i+1, st.Self.Reason)
			}
			for _, q := range st.Peers {
				if q.State == cluster.Dead.String() || q.State == cluster.Lost.String() {
					t.Errorf("%s: peer %d takes %s for %s", cut.name, i+1, q.Name, q.State)
				}
			}
		}

		cutFor := time.Since(start)
		fx.Heal()
		fx.WaitHealthy()
		load.verifyOnPeers(fx.Peers())

		checked := 0
		for name := range load.files {
			fx.wantCopies(name, 2)
			if checked == 50 {
				break
			}
			checked++
		}

		for name := range load.files {
			if err := os.Remove(fx.Peer(cut.b).Path(name)); err != nil {
				t.Errorf("%s: %v", cut.name, err)
			}
		}
		fx.healAndVerify()
		t.Logf("cut for %v, all in %v", cutFor, time.Since(start))
	}

	others := fx.otherNumbers(fx.leader())
	fx.checkUnreachableRead(others[0], others[1])
}

func (fx *partitionCluster) anyRelayed() bool {
	for _, p := range fx.Peers() {
		for _, q := range p.Status().Peers {
			if strings.HasPrefix(q.Link, "relayed") {
				return true
			}
		}
	}
	return false
}

// checkReadsAcrossCut checks that data from one side of the cut can be read on the other, and that the third peer has
// the second copy. If the cut also hits a relayed link to the third peer, the copy may go to either peer.
func (fx *partitionCluster) checkReadsAcrossCut(cut partialCut) {
	fx.t.Helper()
	for k, from := range []int{cut.a, cut.b} {
		to := []int{cut.b, cut.a}[k]
		name := fmt.Sprintf("across-%d-%d", len(fx.files), from)
		data := seededBytes(uint64(len(fx.files)), 300_000)
		f, err := os.Create(fx.Peer(from).Path(name))
		if err != nil {
			fx.t.Errorf("%s: %v", cut.name, err)
			continue
		}
		_, err = f.Write(data)
		if err == nil {
			err = f.Sync()
		}
		if closeErr := f.Close(); err == nil {
			err = closeErr
		}
		if err != nil {
			fx.t.Errorf("%s: write on mount %d: %v", cut.name, from, err)
			continue
		}

		fx.files[name] = data
		if got, err := os.ReadFile(fx.Peer(to).Path(name)); err != nil || !bytes.Equal(got, data) {
			fx.t.Errorf("%s: mount %d reads %d of %d bytes that were written on mount %d, %v", cut.name, to, len(got),
				len(data), from, err)
		}

		for _, holders := range fx.replicaHolders(name, cut.bridge) {
			if (!cut.relayed && slices.Contains(holders, fx.peerID(to))) || len(holders) != 2 {
				fx.t.Errorf("%s: written on mount %d, its copies are with %v", cut.name, from, holders)
			}
		}
	}
}

// makeSingleCopyDir creates a directory whose files have a single copy, on the writer's peer.
func (fx *partitionCluster) makeSingleCopyDir() {
	dir := fx.Peer(1).Path("alone")
	if err := os.Mkdir(dir, 0o755); err != nil {
		fx.t.Fatal(err)
	}
	if out, code := fx.Peer(1).Ctl("layout", "set", dir, "copies=1,policy=local-first"); code != 0 {
		fx.t.Fatalf("layout: %s", out)
	}
}

// checkRelayedRead reads a file whose only copy is on the other side of the cut. The third peer can read it at once,
// and relays it to the other one as soon as that has found its link dead.
func (fx *partitionCluster) checkRelayedRead(cut partialCut) {
	fx.t.Helper()
	name, data := fx.writeSingleCopy(cut.a)
	start := time.Now()
	for {
		got, err := os.ReadFile(fx.Peer(cut.b).Path(name))
		took := time.Since(start)
		if err == nil && bytes.Equal(got, data) {
			fx.t.Logf("%s: peer %d reads by way of peer %d after %v", cut.name, cut.b, cut.bridge, took)
			break
		}
		if !errors.Is(err, syscall.EIO) || took > withMargin(relayStallLimit) {
			fx.t.Errorf("%s: mount %d reads %d bytes whose only copy is with peer %d: %v after %v",
				cut.name, cut.b, len(got), cut.a, err, took)
			break
		}
		sleep(50 * time.Millisecond)
	}

	if got, err := os.ReadFile(fx.Peer(cut.bridge).Path(name)); err != nil || !bytes.Equal(got, data) {
		fx.t.Errorf("%s: mount %d reads %d of %d bytes of %s, %v", cut.name, cut.bridge, len(got), len(data), name, err)
	}
}

// writeSingleCopy writes a file whose only copy is with peer i.
func (fx *partitionCluster) writeSingleCopy(i int) (name string, data []byte) {
	fx.t.Helper()
	name = fmt.Sprintf("alone/%d-%d", i, len(fx.files))
	data = seededBytes(uint64(len(fx.files)), 100_000) // too large to travel in the log
	if _, err := fx.writeFile(i, name, data); err != nil {
		fx.t.Errorf("write on mount %d: %v", i, err)
	}
	return name, data
}

// checkUnreachableRead reads a file whose only copy is with an isolated peer. The read fails soon, and the
// log names the peer that it needed.
func (fx *partitionCluster) checkUnreachableRead(holder, reader int) {
	fx.t.Helper()
	name, _ := fx.writeSingleCopy(holder)
	if _, err := os.Stat(fx.Peer(reader).Path(name)); err != nil {
		fx.t.Error(err)
	}

	fx.Isolate(holder)
	start := time.Now()
	got, err := os.ReadFile(fx.Peer(reader).Path(name))
	if took := time.Since(start); !errors.Is(err, syscall.EIO) || took > withMargin(unreachableStallLimit) {
		fx.t.Errorf("mount %d reads %d bytes whose only copy is with peer %d: %v after %v", reader,
			len(got), holder, err, took)
	}

	log, err := os.ReadFile(fx.Peer(reader).Log)
	if err != nil || !strings.Contains(string(log), "msg=\"read failed\"") ||
		!strings.Contains(string(log), "pool get from "+fx.peerID(holder)[:7]) {
		fx.t.Errorf("the log of peer %d does not say that a read needs peer %d (%v)", reader, holder, err)
	}
	fx.Heal()
}

func (fx *partitionCluster) peerID(i int) string { return fx.Peer(i).Status().Self.ID }

// replicaHolders returns the peers that have each extent of a file, as peer i reports them.
func (fx *partitionCluster) replicaHolders(name string, i int) (holdersByExtent [][]string) {
	fx.t.Helper()
	w, err := fx.Peer(i).Admin.Where(fx.t.Context(), "/"+name)
	if err != nil {
		fx.t.Errorf("where %s: %v", name, err)
	}
	for _, extent := range w.Extents {
		var holders []string
		for _, r := range extent.Replicas {
			if r.State == "ok" {
				holders = append(holders, r.Peer)
			}
		}
		holdersByExtent = append(holdersByExtent, holders)
	}
	return holdersByExtent
}

// wantCopies checks the number of good copies of each extent of a file.
func (fx *partitionCluster) wantCopies(name string, n int) {
	fx.t.Helper()
	for _, holders := range fx.replicaHolders(name, 1) {
		if len(holders) != n {
			fx.t.Errorf("%s has copies with %v", name, holders)
		}
	}
}
