package node

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/crypt"
	"dfs/blockstore/placement"
	"dfs/cluster/admin"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// testPeer is a Node that runs without a mount.
type testPeer struct {
	*Node
	t           testing.TB
	dataDir     string
	stop        func()
	waitForExit func() error // waits until it ends by itself, instead of stop
}

// startPeer starts a peer on a data directory, and waits until it serves.
func startPeer(t testing.TB, data string, change ...func(*Config)) *testPeer {
	t.Helper()
	peer := launchPeer(t, data, change...)
	peer.waitUntil("it serves", peer.isReady)
	return peer
}

func (peer *testPeer) isReady() bool {
	ready, _ := peer.Ready()
	return ready
}

// launchPeer starts a peer on a data directory; it is stopped at the test's end at the latest.
func launchPeer(t testing.TB, data string, change ...func(*Config)) *testPeer {
	t.Helper()
	cfg := newConfig(t, data, change...)
	cfg.Name = cmp.Or(cfg.Name, filepath.Base(data))
	node, err := Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	runErr := make(chan error, 1)
	go func() { runErr <- node.Run(ctx) }()

	peer := &testPeer{Node: node, t: t, dataDir: data}
	stopped := false
	peer.stop = func() {
		if stopped {
			return
		}
		stopped = true
		cancel()
		if err := <-runErr; err != nil {
			t.Errorf("%s: %v", cfg.Name, err)
		}
	}

	peer.waitForExit = func() error {
		stopped = true
		select {
		case err := <-runErr:
			return err
		case <-time.After(30 * time.Second):
			cancel()
			t.Error("it does not end")
			return <-runErr
		}
	}

	t.Cleanup(peer.stop)
	return peer
}

// waitUntil waits for an expected condition.
func (peer *testPeer) waitUntil(what string, condition func() bool) {
	peer.t.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	deadline := time.After(2 * time.Minute) // a job may rest for a minute
	for !condition() {
		select {
		case <-tick.C:
		case <-deadline:
			status, _ := peer.Status(peer.t.Context())
			peer.t.Fatalf("%s: waited in vain until %s: %+v", peer.cfg.Name, what, status)
		}
	}
}

// withNewToken returns an option with which one more peer joins.
func (peer *testPeer) withNewToken() func(*Config) {
	peer.t.Helper()
	token, err := peer.CreateToken(peer.t.Context(), admin.TokenAsk{Uses: 1})
	if err != nil {
		peer.t.Fatal(err)
	}
	return func(c *Config) { c.Token = token.Text }
}

// writeFile makes a file of the root, as a mount would.
func (peer *testPeer) writeFile(name string, data []byte) meta.Ino {
	peer.t.Helper()
	ctx := peer.t.Context()
	created, err := peer.store.Apply(ctx, meta.Create{Dir: meta.Root, Name: name, Type: meta.File, Mode: 0o644})
	if err != nil {
		peer.t.Fatal(err)
	}
	ino := created.Inode.Ino

	pieces, err := peer.pool.Write(ctx, data, blockstore.ExtentOwner{Ino: uint64(ino), Session: peer.session.ID.Load()},
		placement.Layout{})
	if err != nil {
		peer.t.Fatal(err)
	}

	op := meta.Commit{Ino: ino, End: int64(len(data))}
	for _, piece := range pieces {
		op.Extents = append(op.Extents, extent.Extent{Off: piece.Off, Span: piece.Span, Location: piece.Location})
	}
	if _, err := peer.store.Apply(ctx, op); err != nil {
		peer.t.Fatal(err)
	}
	return ino
}

// storesFile reports whether this peer's own store has the whole file.
func (peer *testPeer) storesFile(path string, want []byte) bool {
	var got []byte
	err := peer.WithInode(context.Background(), path, func(v *meta.StateView, inode meta.Inode) error {
		extents, err := v.Extents(inode.Ino, 0, inode.Size)
		for _, e := range extents {
			buf := make([]byte, e.Span.Bytes())
			if err == nil {
				err = peer.readLocalExtent(e, buf)
			}
			got = append(got, buf...)
		}
		return err
	})
	return err == nil && bytes.Equal(got, want)
}

// readLocalExtent reads an extent from this peer's own store.
func (peer *testPeer) readLocalExtent(e extent.Extent, buf []byte) error {
	if !e.Location.IsSealed() {
		return peer.upkeep.Blocks.Get(peer.t.Context(), e.Span, buf)
	}

	storedSpan := e.Location.StoredSpan(e.Span)
	number := crypt.KeyNumber(e.Location.Key)
	sealed := make([]byte, blockstore.SealedBytes(storedSpan.Count))
	if err := peer.upkeep.Blocks.Get(peer.t.Context(), storedSpan, sealed); err != nil {
		return err
	}

	key, err := peer.keys.Key(number)
	must(peer.t, err)
	cipher, err := key.ExtentCipher(number, e.Span.Extent)
	must(peer.t, err)
	return cipher.Open(buf, e.Span, sealed)
}

func (peer *testPeer) isDurable() bool {
	ok, err := peer.Durable(peer.t.Context(), "/")
	return err == nil && ok
}

func (peer *testPeer) voterCount() int { return len(peer.store.Group.Status().Voters) }

func testBlocks(n int) []byte { return bytes.Repeat([]byte("0123456789abcdef"), n*blockstore.Size/16) }

func TestOnePeerStartsServesStopsAndStartsAgain(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		data := filepath.Join(t.TempDir(), "a")
		a := startPeer(t, data)
		status, err := a.Status(t.Context())
		if err != nil || status.Cluster.Health != admin.Healthy || status.Cluster.Voters != 1 ||
			len(status.Peers) != 1 || status.Self.Name != "a" || !status.Self.Ready {
			t.Fatalf("%+v, %v", status, err)
		}

		token, err := a.CreateToken(t.Context(), admin.TokenAsk{})
		if err != nil || token.Text == "" || token.Uses != 0 {
			t.Fatalf("%+v, %v", token, err)
		}
		if tokens, err := a.Tokens(t.Context()); err != nil || len(tokens) != 1 || tokens[0].Text != "" ||
			tokens[0].ID != token.ID {
			t.Fatalf("%+v, %v", tokens, err)
		}

		for _, id := range []string{"", "nothing like it"} {
			if err := a.RevokeToken(t.Context(), id); err == nil {
				t.Errorf("revoked %q", id)
			}
		}
		if err := a.RevokeToken(t.Context(), token.ID[:6]); err != nil {
			t.Error(err)
		}

		if err := a.Leave(t.Context()); !errors.Is(err, fault.Refused) {
			t.Errorf("the only peer leaves: %v", err)
		}

		a.writeFile("f", testBlocks(5))
		a.waitUntil("it is on disk", a.isDurable)
		a.stop()

		restarted := startPeer(t, data)
		if restarted.id.ID() != a.id.ID() || !restarted.storesFile("/f", testBlocks(5)) {
			t.Fatal("another peer, or without its file")
		}
		restarted.stop()

		// A peer without its state rebuilds it from the log.
		if err := os.RemoveAll(filepath.Join(data, "state")); err != nil {
			t.Fatal(err)
		}
		if restarted = startPeer(t, data); !restarted.storesFile("/f", testBlocks(5)) {
			t.Fatal("the state was not rebuilt")
		}
	})
}

// The first write comes before the gossip has spread the first report of the new peer.
func TestFirstWriteKeepsANewDriveHealthy(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := startPeer(t, filepath.Join(dir, "a"))
		startPeer(t, filepath.Join(dir, "b"), a.withNewToken())
		a.waitUntil("all is well", func() bool {
			status, _ := a.Status(t.Context())
			return status.Cluster.Health == admin.Healthy
		})

		a.writeFile("f", testBlocks(4))

		status, err := a.Status(t.Context())
		if err != nil || status.Cluster.Health != admin.Healthy {
			t.Errorf("%s: %s, %v", status.Cluster.Health, status.Cluster.Reason, err)
		}
	})
}

// This test has real sockets and the real clock.
func TestTwoPeersReplicateAndRecoverOverRealSockets(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	a := startPeer(t, filepath.Join(dir, "a"))
	a.writeFile("early", testBlocks(9))
	token, err := a.CreateToken(t.Context(), admin.TokenAsk{})
	must(t, err)
	b := startPeer(t, filepath.Join(dir, "b"), func(c *Config) { c.Token = token.Text })

	if b.id.Cluster != a.id.Cluster {
		t.Fatal("another cluster")
	}
	if tokens, err := a.Tokens(t.Context()); err != nil || len(tokens) != 1 || tokens[0].Uses != 0 {
		t.Errorf("a token for any number of machines, used once: %+v, %v", tokens, err)
	}

	b.waitUntil("what was written before has a copy here", func() bool { return b.storesFile("/early", testBlocks(9)) })
	b.writeFile("late", testBlocks(3))
	for _, peer := range []*testPeer{a, b} {
		peer.waitUntil("all is on disk everywhere", peer.isDurable)
		peer.waitUntil("it has all", func() bool {
			return peer.storesFile("/early", testBlocks(9)) && peer.storesFile("/late", testBlocks(3))
		})
		peer.waitUntil("all is well", func() bool {
			status, _ := peer.Status(t.Context())
			return status.Cluster.Health == admin.Healthy
		})
	}

	if a.voterCount() != 1 {
		t.Fatalf("%d voters of two members", a.voterCount())
	}
	b.proposePlaneOp(setKeyOp("through", "the sidecar's real socket"))

	// A peer whose blocks were swapped for another's refuses to serve them.
	b.stop()
	blocks := filepath.Join(b.dataDir, "blocks")
	if err := os.Rename(blocks, blocks+".own"); err != nil {
		t.Fatal(err)
	}

	other := startPeer(t, filepath.Join(dir, "other"))
	other.stop()
	if err := os.Rename(filepath.Join(other.dataDir, "blocks"), blocks); err != nil {
		t.Fatal(err)
	}

	if node, err := Open(t.Context(), newConfig(t, b.dataDir)); err == nil {
		t.Error(node.cleanUpFailedOpen())
		t.Fatal("opened on the blocks of another cluster")
	} else if !strings.Contains(err.Error(), "cluster") {
		t.Errorf("unclear: %v", err)
	}

	if err := errors.Join(os.RemoveAll(blocks), os.Rename(blocks+".own", blocks)); err != nil {
		t.Fatal(err)
	}

	// A learner without its state catches up from the log.
	if err := os.RemoveAll(filepath.Join(b.dataDir, "state")); err != nil {
		t.Fatal(err)
	}
	a.writeFile("meanwhile", testBlocks(1))
	b = startPeer(t, b.dataDir)
	b.waitUntil("it has caught up", func() bool { return b.storesFile("/late", testBlocks(3)) })
	b.waitUntil("it has what it missed", func() bool { return b.storesFile("/meanwhile", testBlocks(1)) })
}

// The peer that made the cluster, its only voter, can leave: its data and its vote go to the other first.
func TestFirstPeerHandsOverDataAndVoteOnLeave(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := startPeer(t, filepath.Join(dir, "a"))
		a.writeFile("f", testBlocks(4))
		b := startPeer(t, filepath.Join(dir, "b"), a.withNewToken())
		a.waitUntil("the other is seen",
			func() bool {
				view := a.roster.View()
				other := view.Find(b.id.ID())
				return other != nil && other.Available()
			})

		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		if err := a.Leave(ctx); err != nil {
			t.Fatal(err)
		}

		b.waitUntil("it goes on alone", func() bool {
			status, err := b.Status(t.Context())
			return err == nil && len(status.Peers) == 1 && status.Cluster.Health == admin.Healthy
		})
		b.writeFile("g", testBlocks(1))
		if !b.storesFile("/f", testBlocks(4)) || b.voterCount() != 1 {
			t.Fatal("a file is lost, or somebody else votes")
		}
	})
}
