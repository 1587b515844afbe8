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

		ida := a.id.ID().Short()
		idb := b.id.ID().Short()
		ids := stranger.id.ID().Short()
		a.stop()

		away := filepath.Join(dir, "away")
		remove := func(part string) func() func() {
			return func() func() {
				must(t, os.Rename(filepath.Join(b.dataDir, part), away))
				return func() {
					os.RemoveAll(filepath.Join(b.dataDir, part))
					must(t, os.Rename(away, filepath.Join(b.dataDir, part)))
				}
			}
		}
		swap := func(part string, with *testPeer) func() func() {
			return func() func() {
				back := remove(part)()
				must(t, os.Rename(filepath.Join(with.dataDir, part), filepath.Join(b.dataDir, part)))
				return func() {
					must(t, os.Rename(filepath.Join(b.dataDir, part), filepath.Join(with.dataDir, part)))
					back()
				}
			}
		}

		for _, c := range []struct {
			what  string
			spoil func() (mend func())
			words []string
		}{
			{"the log is gone", remove("log"), []string{idb, "log"}},
			{"the blocks are gone", remove("blocks"), []string{idb, "blocks"}},
			{"the identity is gone", remove("identity"), []string{idb, "identity"}},
			{"the private key is gone", remove(filepath.Join("identity", "key.pem")),
				[]string{idb, "key.pem is missing"}},
			{"the log of another peer", swap("log", a), []string{ida, idb}},
			{"the blocks of another peer", swap("blocks", a), []string{ida, idb}},
			{"the identity of another peer", swap("identity", a), []string{ida, idb}},
			{"the log of another cluster", swap("log", stranger), []string{ids, idb}},
			{"the blocks of another cluster", swap("blocks", stranger), []string{"cluster", b.id.Cluster.String()}},
			{"the state of another peer", swap("state", a), []string{"state", idb}},
			{"the state of another cluster", swap("state", stranger), []string{"state", b.id.Cluster.String()}},
			{"log and blocks of another peer", func() func() {
				log := swap("log", a)()
				must(t, os.Rename(away, away+".log"))
				blocks := swap("blocks", a)()
				return func() {
					blocks()
					must(t, os.Rename(away+".log", away))
					log()
				}
			}, []string{ida, idb}},
		} {
			mend := c.spoil()
			n, err := Open(t.Context(), newConfig(t, b.dataDir))
			if err == nil {
				n.cleanUpFailedOpen()
				t.Fatalf("%s: it starts", c.what)
			}

			if !errors.Is(err, fault.Conflict) {
				t.Errorf("%s: %v", c.what, err)
			}
			for _, w := range c.words {
				if !strings.Contains(err.Error(), w) {
					t.Errorf("%s: %q does not name %q", c.what, err, w)
				}
			}
			if fault.NextStep(err) == "" {
				t.Errorf("%s: no next step after %q", c.what, err)
			}
			mend()
		}

		// Each peer restarts at the address that the other knows.
		at := func(peer *testPeer) func(*Config) { return peer.withSamePort }
		a = startPeer(t, a.dataDir, at(a))
		b = startPeer(t, b.dataDir, at(b))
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

// A peer that has lived in a directory does not start from scratch when the directory is empty.
func TestExistingPeerRefusesEmptyDataDir(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		n, err := Open(t.Context(), newConfig(t, t.TempDir(), func(c *Config) { c.Existing = true }))
		if err == nil {
			n.cleanUpFailedOpen()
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
		n, err := Open(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		if err := n.cleanUpFailedOpen(); err != nil { // before it ran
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
		n := &Node{cfg: cfg, log: cfg.Log, data: datadir.New(cfg.Data, cfg.Lock, cfg.Existing, cfg.Log)}
		_, err := n.identify(t.Context())
		must(t, err)
		must(t, n.port.Close())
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
