package node

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/level"
	"dfs/cluster/recovery"
	"dfs/cluster/state"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// heldBackCluster is a cluster at the first level. Its member "old" keeps it there, because it answers on its port and
// reports no level.
type heldBackCluster struct {
	a       *testPeer
	oldData string
	stopOld func()
}

func startHeldBackCluster(t *testing.T) *heldBackCluster {
	dir := t.TempDir()
	a := launchPeer(t, filepath.Join(dir, "a"), func(c *Config) { c.BeginOld = true })
	a.waitUntil("it waits for the floor", a.awaitsFloor.Load)

	c := &heldBackCluster{a: a, oldData: filepath.Join(dir, "old")}
	old, err := Open(t.Context(), newConfig(t, c.oldData, a.withNewToken(), func(c *Config) { c.Name = "old" }))
	must(t, err)

	ctx, cancel := context.WithCancel(context.Background())
	var transport sync.WaitGroup
	transport.Go(func() { _ = old.net.Run(ctx) }) // a failure shows as a raised level
	c.stopOld = sync.OnceFunc(func() {
		cancel()
		transport.Wait()
		must(t, errors.Join(old.store.Group.Abandon(), old.close()))
	})
	t.Cleanup(c.stopOld)

	time.Sleep(time.Minute)
	a.requireLevel(level.First)
	return c
}

func (peer *testPeer) requireLevel(want uint32) {
	peer.t.Helper()
	if got := peer.store.Machine.Level(); got != want {
		peer.t.Fatalf("%s is at level %d, want %d", peer.cfg.Name, got, want)
	}
}

// asOldProgram lets the first peer change files below the floor.
func (c *heldBackCluster) asOldProgram(change func()) {
	c.a.awaitsFloor.Store(false)
	defer c.a.awaitsFloor.Store(true)
	change()
}

func TestCommandsChangeNoFilesBelowFloor(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a := startHeldBackCluster(t).a

		err := a.applyOp(meta.Create{Dir: meta.Root, Name: "f", Type: meta.File, Mode: 0o644})

		if !errors.Is(err, fault.Unsupported) || a.pathExists("/f") {
			t.Errorf("got %v, want a refusal", err)
		}
	})
}

func TestRefusedOpRecallsNoDelegations(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		c := startHeldBackCluster(t)
		c.asOldProgram(func() {
			must(t, c.a.applyOp(meta.Create{Dir: meta.Root, Name: "f", Type: meta.File, Mode: 0o644, Delegate: true}))
		})
		c.a.store.RecallTree = func(context.Context, uint64, meta.Ino) error {
			return fault.New("recall", fault.Invalid, "an old program cannot read this request")
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()

		_, err := c.a.store.Apply(ctx, meta.SetWriteBack{Dir: meta.Root, On: true})

		if !errors.Is(err, fault.Unsupported) {
			t.Errorf("got %v, want a refusal", err)
		}
	})
}

func TestAdminRequestsChangeNothingBelowFloor(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a := startHeldBackCluster(t).a
		ctx := t.Context()
		errorOf := func(_ any, err error) error { return err }
		files := int64(10)
		before := a.store.Machine.Applied()

		for request, err := range map[string]error{
			"any act of the control socket": a.FloorErr(),

			"quota":             errorOf(a.SetQuota(ctx, "/", admin.QuotaLimits{Files: &files})),
			"snapshot create":   errorOf(a.CreateSnapshot(ctx, "/", "first", false)),
			"snapshot exclude":  errorOf(a.ExcludeFromSchedules(ctx, "/", false)),
			"snapshot schedule": errorOf(a.ScheduleSnapshots(ctx, "/", "daily=7")),
			"trash rule":        errorOf(a.SetLayout(ctx, "/", "trash=1d")),
		} {
			if !errors.Is(err, fault.Unsupported) || !strings.Contains(err.Error(), "all running peers are updated") {
				t.Errorf("%s: got %v, want a refusal that names the wait", request, err)
			}
		}

		if after := a.store.Machine.Applied(); after != before {
			t.Errorf("the log has grown from entry %d to %d", before, after)
		}
	})
}

func TestPeerBelowFloorNamesThePeersThatItWaitsFor(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		c := startHeldBackCluster(t)
		b := launchPeer(t, filepath.Join(t.TempDir(), "b"), c.a.withNewToken())
		b.waitUntil("it waits for the floor", b.awaitsFloor.Load)
		time.Sleep(time.Minute)

		self := c.a.mustStatus().Self
		if self.Ready || !strings.HasSuffix(self.Reason, "are updated: old has not been heard yet") {
			t.Errorf("ready: %v, reason: %q", self.Ready, self.Reason)
		}
		if !strings.HasSuffix(self.Next, ": dfsctl wait ready") { // dfsd up adds --data
			t.Errorf("the next step is %q, want one that ends with a command", self.Next)
		}

		// The old member has not learned of b, and refuses its calls.
		if ready, reason := b.Ready(); ready || !strings.Contains(reason, "the leader a") {
			t.Errorf("a peer that does not hear the old member: ready: %v, reason: %q", ready, reason)
		}
	})
}

func TestNoJobsOrUpkeepRunBelowFloor(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		c := startHeldBackCluster(t)
		a := c.a
		c.asOldProgram(func() {
			a.writeFile("f", testBlocks(4))
			must(t, a.applyOp(meta.Unlink{Dir: meta.Root, Name: "f"}))
		})
		before := a.store.Machine.Applied()

		time.Sleep(20 * time.Minute)

		if after := a.store.Machine.Applied(); after != before {
			t.Errorf("the log has grown from entry %d to %d", before, after)
		}
		if work := a.JobWork(); len(work) > 0 {
			t.Errorf("jobs have begun: %v", work)
		}
		if dropped := a.upkeep.DeletedIndex.Load(); dropped > 0 {
			t.Errorf("the upkeep has deleted the blocks freed up to entry %d", dropped)
		}

		c.stopOld()
		a.waitUntil("its jobs run", func() bool { return len(a.JobWork()) > 0 })
		a.waitUntil("its upkeep runs", func() bool { return a.upkeep.DeletedIndex.Load() > 0 })
	})
}

func TestAbsentMemberHoldsBackOnlyLevelsAboveFloor(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		c := startHeldBackCluster(t)
		a := c.a

		c.stopOld()
		a.waitUntil("it serves", a.isReady)
		a.writeFile("f", testBlocks(4))
		time.Sleep(time.Minute)
		a.requireLevel(level.Floor)

		updated := startPeer(t, c.oldData)
		updated.waitUntil("it has the file", func() bool { return updated.storesFile("/f", testBlocks(4)) })
		a.waitUntil("the newest level begins", func() bool { return a.store.Machine.Level() == level.Newest })
	})
}

func TestPeerBelowFloorEndsItsSessionAtAStop(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a := startHeldBackCluster(t).a
		b := launchPeer(t, filepath.Join(t.TempDir(), "b"), a.withNewToken())
		b.waitUntil("it waits for the floor", b.awaitsFloor.Load)

		b.stop()

		sessions, err := a.store.Sessions()
		must(t, err)
		if slices.ContainsFunc(sessions, func(s state.Session) bool { return s.Peer == b.id.ID() }) {
			t.Errorf("its session is left: %+v", sessions)
		}
	})
}

func TestPeerBelowFloorRestartsWhenItsSessionExpires(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a := startHeldBackCluster(t).a
		b := launchPeer(t, filepath.Join(t.TempDir(), "b"), a.withNewToken())
		b.waitUntil("it waits for the floor", b.awaitsFloor.Load)

		_, err := a.store.Propose(t.Context(), state.EndSession{Session: b.session.ID.Load()})
		must(t, err)

		if err := b.waitForExit(); !errors.Is(err, recovery.ErrRestart) {
			t.Errorf("got %v, want a restart", err)
		}
	})
}

// The member that is removed holds data, so its removal waits for the survey of the remaining copies.
func TestMemberIsRemovedBelowFloor(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		c := startHeldBackCluster(t)
		a := c.a
		b := launchPeer(t, filepath.Join(t.TempDir(), "b"), a.withNewToken())
		b.waitUntil("it waits for the floor", b.awaitsFloor.Load)
		time.Sleep(time.Minute)
		c.asOldProgram(func() { a.writeFile("f", testBlocks(4)) })
		b.waitUntil("it has a copy", func() bool { return b.storesFile("/f", testBlocks(4)) })

		_, err := a.RemovePeer(t.Context(), admin.RemoveAsk{Peer: "b", Yes: true})
		if !errors.Is(err, fault.Refused) || !strings.Contains(fault.NextStep(err), "peer remove b --now") {
			t.Fatalf("a hand-over of data: %v; next: %s", err, fault.NextStep(err))
		}

		b.stop()
		a.waitUntil("b is away", a.seesInState(b, cluster.Dead))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err = a.RemovePeer(ctx, admin.RemoveAsk{Peer: "b", AlsoLost: []string{"old"}})
		must(t, err)
		a.requireLevel(level.First)

		_, err = a.RemovePeer(ctx, admin.RemoveAsk{Peer: "old", Now: true})
		must(t, err)
		a.waitUntil("it serves", a.isReady)
	})
}

// A joiner gets no Raft snapshot before the leader knows its level.
func TestFirstGossipReportNamesTheLevel(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		n, err := Open(t.Context(), newConfig(t, t.TempDir(), func(c *Config) { c.Name = "a" }))
		must(t, err)
		defer func() { must(t, errors.Join(n.store.Group.Abandon(), n.close())) }()
		n.roster.SetMembers(1, []cluster.Member{{ID: n.id.ID()}})

		report := n.statusGossiper.Gossip.Hints()[n.id.ID()].Report

		if report.Level != level.Newest {
			t.Errorf("the level is %d, want %d", report.Level, level.Newest)
		}
		if !report.Unchecked() {
			t.Error("the store counts as checked before its survey")
		}
	})
}
