package node

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/cluster/datadir"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// A data directory with a missing or foreign part is refused. The error names both owners and a next step. Nothing is
// changed: once the part is back, the peer starts as before.
func TestDataDirWithMissingOrForeignPartIsRefused(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := startPeer(t, filepath.Join(dir, "a"))
		b := startPeer(t, filepath.Join(dir, "b"), a.withNewToken())
		a.writeFile("f", testBlocks(3))
		b.waitUntil("it has a copy", func() bool { return b.storesFile("/f", testBlocks(3)) })
		stranger := startPeer(t, filepath.Join(dir, "stranger"))
		b.stop()
		stranger.stop()

		idA := a.id.ID().Short()
		idB := b.id.ID().Short()
		idStranger := stranger.id.ID().Short()
		a.stop()

		asideDir := filepath.Join(dir, "away")
		removePart := func(part string) func() func() {
			return func() func() {
				must(t, os.Rename(filepath.Join(b.dataDir, part), asideDir))
				return func() {
					os.RemoveAll(filepath.Join(b.dataDir, part))
					must(t, os.Rename(asideDir, filepath.Join(b.dataDir, part)))
				}
			}
		}
		swapPart := func(part string, other *testPeer) func() func() {
			return func() func() {
				restore := removePart(part)()
				must(t, os.Rename(filepath.Join(other.dataDir, part), filepath.Join(b.dataDir, part)))
				return func() {
					must(t, os.Rename(filepath.Join(b.dataDir, part), filepath.Join(other.dataDir, part)))
					restore()
				}
			}
		}

		for _, c := range []struct {
			what   string
			damage func() (repair func())
			words  []string
		}{
			{"the log is gone", removePart("log"), []string{idB, "log"}},
			{"the blocks are gone", removePart("blocks"), []string{idB, "blocks"}},
			{"the identity is gone", removePart("identity"), []string{idB, "identity"}},
			{"the private key is gone", removePart(filepath.Join("identity", "key.pem")),
				[]string{idB, "key.pem is missing"}},
			{"the log of another peer", swapPart("log", a), []string{idA, idB}},
			{"the blocks of another peer", swapPart("blocks", a), []string{idA, idB}},
			{"the identity of another peer", swapPart("identity", a), []string{idA, idB}},
			{"the log of another cluster", swapPart("log", stranger), []string{idStranger, idB}},
			{"the blocks of another cluster", swapPart("blocks", stranger), []string{"cluster", b.id.Cluster.String()}},
			{"the state of another peer", swapPart("state", a), []string{"state", idB}},
			{"the state of another cluster", swapPart("state", stranger), []string{"state", b.id.Cluster.String()}},
			{"log and blocks of another peer", func() func() {
				restoreLog := swapPart("log", a)()
				must(t, os.Rename(asideDir, asideDir+".log"))
				restoreBlocks := swapPart("blocks", a)()
				return func() {
					restoreBlocks()
					must(t, os.Rename(asideDir+".log", asideDir))
					restoreLog()
				}
			}, []string{idA, idB}},
		} {
			repair := c.damage()
			node, err := Open(t.Context(), newConfig(t, b.dataDir))
			if err == nil {
				node.cleanUpFailedOpen()
				t.Fatalf("%s: it starts", c.what)
			}

			if !errors.Is(err, fault.Conflict) {
				t.Errorf("%s: %v", c.what, err)
			}
			for _, word := range c.words {
				if !strings.Contains(err.Error(), word) {
					t.Errorf("%s: %q does not name %q", c.what, err, word)
				}
			}
			if fault.NextStep(err) == "" {
				t.Errorf("%s: no next step after %q", c.what, err)
			}
			repair()
		}

		// Each peer restarts at the address that the other knows.
		samePortAs := func(peer *testPeer) func(*Config) { return peer.withSamePort }
		a = startPeer(t, a.dataDir, samePortAs(a))
		b = startPeer(t, b.dataDir, samePortAs(b))
		if !b.storesFile("/f", testBlocks(3)) || !a.storesFile("/f", testBlocks(3)) {
			t.Error("something was changed by a start that was refused")
		}
	})
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// An existing peer does not start from scratch when its data directory is empty.
func TestExistingPeerRefusesEmptyDataDir(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		node, err := Open(t.Context(), newConfig(t, t.TempDir(), func(c *Config) { c.Existing = true }))
		if err == nil {
			node.cleanUpFailedOpen()
			t.Fatal("a new cluster")
		}
		if !errors.Is(err, fault.Conflict) {
			t.Error(err)
		}
	})
}

// A peer that was killed while it created its cluster has created nothing, and can try again.
func TestInterruptedClusterCreationCanBeRetried(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		cfg := newConfig(t, t.TempDir())
		node, err := Open(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		if err := node.cleanUpFailedOpen(); err != nil { // before it ran
			t.Fatal(err)
		}
		startPeer(t, cfg.Data).writeFile("f", testBlocks(1))
	})
}

// If a peer ends right after its join, it is a member that has never served. It comes back at an address that no other
// peer knows, so it must know theirs.
func TestInterruptedJoinCompletesOnRestart(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a := startPeer(t, filepath.Join(t.TempDir(), "a"))
		cfg := newConfig(t, t.TempDir(), func(c *Config) { c.Log = a.log })
		a.withNewToken()(&cfg)
		node := &Node{cfg: cfg, log: cfg.Log, data: datadir.New(cfg.Data, cfg.Lock, cfg.Existing, cfg.Log)}
		_, err := node.identify(t.Context())
		must(t, err)
		must(t, node.port.Close())
		startPeer(t, cfg.Data)
	})
}

// If the directory of a running peer is deleted, the peer ends. It does not promise durability for deleted files.
func TestPeerExitsWhenDataDirIsRemoved(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	t.Parallel()
	for _, part := range []string{".", "log", "blocks", "state", "identity"} {
		t.Run(part, func(t *testing.T) {
			t.Parallel() // on the real clock, because such a peer leaves its databases open
			data := filepath.Join(t.TempDir(), "a")
			a := startPeer(t, data)
			a.writeFile("f", testBlocks(1))
			must(t, os.Rename(filepath.Join(data, part), filepath.Join(t.TempDir(), "away")))
			if err := a.waitForExit(); !errors.Is(err, fault.Conflict) || !strings.Contains(err.Error(), "removed") {
				t.Errorf("it ended with %v", err)
			}
		})
	}
}
