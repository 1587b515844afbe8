package node

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/net/fault"
	"dfs/osmodel/kv"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
)

// connectPlane returns the sidecar's connection to the peer, once it works.
func (peer *testPeer) connectPlane() *link.Remote {
	peer.t.Helper()
	conn := peer.dialPlane()
	peer.waitUntil("its plane answers", func() bool {
		_, _, err := conn.Ask(peer.t.Context(), plane.Ask{What: plane.AskEntry, Name: "is it there"}, false)
		return !errors.Is(err, fault.Unreachable)
	})
	return conn
}

// proposePlaneOp proposes an op as the sidecar does.
func (peer *testPeer) proposePlaneOp(op plane.Op) plane.Result {
	peer.t.Helper()
	r, err := peer.connectPlane().Propose(peer.t.Context(), op)
	if err != nil {
		peer.t.Fatalf("%T: %v", op, err)
	}
	return r
}

func setKeyOp(k, v string) *plane.Commit {
	return &plane.Commit{Txn: kv.Txn{Then: []kv.Step{{Do: kv.Set, Key: k, Value: []byte(v)}}}}
}

// All sidecars see a change at once. Only the peer itself sees its own memory.
func TestControlPlaneStateIsSharedBetweenPeers(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := startPeer(t, filepath.Join(dir, "a"))
		b := startPeer(t, filepath.Join(dir, "b"), a.withNewToken())
		toA := a.connectPlane()
		toB := b.connectPlane()
		ctx := t.Context()

		for i := range 20 {
			writer := a
			reader := toB
			if i%2 == 1 {
				writer = b
				reader = toA
			}
			want := string(rune('a' + i))
			writer.proposePlaneOp(setKeyOp("k", want))
			if reply, _, err := reader.Ask(ctx, plane.Ask{What: plane.AskEntry, Name: "k"}, true); err != nil ||
				string(reply.Entries[0].Value) != want {
				t.Fatalf("%+v %v", reply, err)
			}
		}

		if _, age, err := toB.Ask(ctx, plane.Ask{What: plane.AskEntry, Name: "k"}, false); err != nil || age < 0 ||
			age > time.Minute {
			t.Fatal(age, err)
		}

		if _, err := toA.ProposeAt(ctx, "b", setKeyOp("own", "b's")); err != nil {
			t.Fatal(err)
		}
		if reply, err := toB.AskAt(ctx, "", plane.Ask{What: plane.AskEntry, Name: "own"}); err != nil ||
			string(reply.Entries[0].Value) != "b's" {
			t.Fatal(err)
		}
		if _, err := toA.AskAt(ctx, "", plane.Ask{What: plane.AskEntry, Name: "own"}); !errors.Is(err, fault.NotExist) {
			t.Fatal("a peer's own memory is everybody's: ", err)
		}

		if toA.Self() != "a" || toB.Self() != "b" {
			t.Fatal(toA.Self(), toB.Self())
		}

		// A session that is not renewed ends, and its followers learn of that.
		session := b.proposePlaneOp(&plane.Open{TTL: int64(time.Second)})
		b.proposePlaneOp(&plane.Commit{Txn: kv.Txn{Then: []kv.Step{{Do: kv.Set, Key: "bound", Lease: session.ID}}}})
		changes := make(chan struct{}, 100)
		go toB.Follow(ctx, func([]string) {
			select {
			case changes <- struct{}{}:
			default:
			}
		})
		<-changes

		timeout := time.After(30 * time.Second)
		for {
			_, _, err := toB.Ask(ctx, plane.Ask{What: plane.AskEntry, Name: "bound"}, true)
			if errors.Is(err, fault.NotExist) {
				break
			}
			select {
			case <-changes:
			case <-timeout:
				t.Fatal("the session does not end")
			}
		}

		// A restart loses only a peer's own memory.
		b.stop()
		b = startPeer(t, b.dataDir)
		if reply, _, err := b.connectPlane().Ask(ctx, plane.Ask{What: plane.AskEntry, Name: "k"}, true); err != nil ||
			string(reply.Entries[0].Value) != "t" {
			t.Fatal(err)
		}
	})
}

// The hint for a task's input names the peers that have it. For a directory it includes the contents.
func TestInputHintNamesPeersWithTheData(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := startPeer(t, filepath.Join(dir, "a"))
		b := startPeer(t, filepath.Join(dir, "b"), a.withNewToken())
		b.writeSingleCopy("one")
		b.writeSingleCopy("two")
		a.writeSingleCopy("three")

		peersNear := func(path string) []plane.PeerBlocks {
			reply, _, err := a.connectPlane().Ask(t.Context(), plane.Ask{What: plane.AskInput, Name: path}, true)
			if err != nil {
				t.Fatal(err)
			}
			return reply.Input.Near
		}

		if got := peersNear("/one"); len(got) != 1 || got[0] != (plane.PeerBlocks{Peer: "b", Blocks: 4}) {
			t.Errorf("%+v", got)
		}
		if got := peersNear("/"); len(got) != 2 || got[0] != (plane.PeerBlocks{Peer: "b", Blocks: 8}) ||
			got[1] != (plane.PeerBlocks{Peer: "a", Blocks: 4}) {
			t.Errorf("%+v", got)
		}

		_, _, err := a.connectPlane().Ask(t.Context(), plane.Ask{What: plane.AskInput, Name: "/none"}, true)
		if !errors.Is(err, fault.NotExist) {
			t.Error(err)
		}
	})
}

// A cycle through a semaphore and a file lock is a deadlock.
func TestDeadlockDetectionIncludesFileLocks(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a := startPeer(t, filepath.Join(t.TempDir(), "a"))
		ino := a.writeFile("f", testBlocks(1))

		takeLock := func(pid uint32, wait bool) {
			t.Helper()
			fileLock := lock.Lock{Owner: lock.Owner{ID: uint64(pid)}, PID: pid, Write: true, End: 10}
			if reply, err := a.store.Apply(t.Context(),
				meta.Lock{Ino: ino, Lock: fileLock, Wait: wait, ID: uint64(pid)}); err != nil || reply.More != wait {
				t.Fatal(reply.More, err)
			}
		}

		a.proposePlaneOp(&plane.CreateSemaphore{Name: "s", Permits: 1})
		firstSession := a.proposePlaneOp(&plane.Open{TTL: int64(time.Hour), Owner: "a/100"})
		secondSession := a.proposePlaneOp(&plane.Open{TTL: int64(time.Hour), Owner: "a/200"})

		checkDeadlock := func() plane.Deadlock {
			t.Helper()
			reply, _, err := a.connectPlane().Ask(t.Context(), plane.Ask{What: plane.AskGraph}, true)
			if err != nil {
				t.Fatal(err)
			}
			return reply.Graph().Check()
		}

		takeLock(100, false)
		a.proposePlaneOp(&plane.Wait{Name: "s", Session: secondSession.ID, Ask: 1, Permits: 1})
		takeLock(200, true)
		if result := checkDeadlock(); len(result.Deadlocked) != 0 {
			t.Fatalf("%+v", result)
		}

		a.proposePlaneOp(&plane.Wait{Name: "s", Session: firstSession.ID, Ask: 1, Permits: 1})
		result := checkDeadlock()
		slices.Sort(result.Deadlocked)
		if !slices.Equal(result.Deadlocked, []string{"a/100", "a/200"}) || len(result.Victims) != 1 {
			t.Fatalf("%+v", result)
		}
	})
}
