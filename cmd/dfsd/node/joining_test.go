package node

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"dfs/cluster/identity"
	"dfs/fs/meta"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// Joining a drive with a long history is as fast as joining an empty one: the new peer gets the state and only the end
// of the log.
func TestJoinSkipsLongLogHistory(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := startPeer(t, filepath.Join(dir, "a"))
		a.writeFile("stays", testBlocks(2))
		for i := 0; a.store.Group.Status().Last < 2500; i++ {
			name := fmt.Sprint(i)
			if _, err := a.store.Apply(t.Context(),
				meta.Create{Dir: meta.Root, Name: name, Type: meta.File, Mode: 0o644}); err != nil {
				t.Fatal(err)
			}
			if _, err := a.store.Apply(t.Context(), meta.Unlink{Dir: meta.Root, Name: name}); err != nil {
				t.Fatal(err)
			}
		}

		history := a.store.Group.Status()
		if history.First != 1 {
			t.Fatalf("the log begins at %d: a snapshot would be needed anyway", history.First)
		}

		b := startPeer(t, filepath.Join(dir, "b"), a.withNewToken())
		b.waitUntil("the file has a copy here", func() bool { return b.storesFile("/stays", testBlocks(2)) })
		if status := b.store.Group.Status(); status.First <= history.Last || status.Last-history.Last > 500 {
			t.Errorf("the newcomer's log has the entries %d to %d, and the drive's past ends at %d", status.First,
				status.Last, history.Last)
		}
	})
}

// A peer that is still catching up reports its own name, although its state does not contain it yet. It does
// not report members or tokens as missing.
func TestPeerWithoutStateReportsNameButNoMissingMembers(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		node, err := Open(t.Context(), newConfig(t, t.TempDir(), func(c *Config) { c.Name = "early" }))
		if err != nil {
			t.Fatal(err)
		}
		defer node.cleanUpFailedOpen()

		if s, err := node.Status(t.Context()); err != nil || s.Self.Name != "early" || s.Self.Ready {
			t.Errorf("%+v, %v", s.Self, err)
		}
		if _, _, err := node.LookupMember(node.id.ID()); !errors.Is(err, fault.Busy) {
			t.Errorf("a member: %v", err)
		}
		if _, _, _, err := node.TokenKey(identity.TokenID{1}); !errors.Is(err, fault.CutOff) ||
			errors.Is(err, fault.NotExist) {
			t.Errorf("a token: %v", err)
		}
	})
}

// A peer that is stopped while it waits for the others has not failed.
func TestStopWhileWaitingForQuorumIsNoError(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := startPeer(t, filepath.Join(dir, "a"))
		b := startPeer(t, filepath.Join(dir, "b"), a.withNewToken())
		b.stop()
		a.stop()

		node, err := Open(t.Context(), newConfig(t, b.dataDir))
		must(t, err)
		ctx, stop := context.WithCancel(t.Context())
		stop()
		must(t, node.Run(ctx))
	})
}
