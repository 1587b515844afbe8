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
func TestADirectoryBelongsTogether(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := up(t, filepath.Join(dir, "a"))
		b := up(t, filepath.Join(dir, "b"), a.token())
		a.write("f", content(3))
		b.until("it has a copy", func() bool { return b.holds("/f", content(3)) })
		stranger := up(t, filepath.Join(dir, "stranger"))
		b.stop()
		stranger.stop()
		ida := a.id.ID().Short()
		idb := b.id.ID().Short()
		ids := stranger.id.ID().Short()
		a.stop()

		away := filepath.Join(dir, "away")
		remove := func(part string) func() func() {
			return func() func() {
				must(t, os.Rename(filepath.Join(b.data, part), away))
				return func() {
					os.RemoveAll(filepath.Join(b.data, part))
					must(t, os.Rename(away, filepath.Join(b.data, part)))
				}
			}
		}
		swap := func(part string, with *live) func() func() {
			return func() func() {
				back := remove(part)()
				must(t, os.Rename(filepath.Join(with.data, part), filepath.Join(b.data, part)))
				return func() {
					must(t, os.Rename(filepath.Join(b.data, part), filepath.Join(with.data, part)))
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
			n, err := Open(t.Context(), config(t, b.data))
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

		// where the others look for it
		at := func(l *live) func(*Config) { return l.samePort }
		a = up(t, a.data, at(a))
		b = up(t, b.data, at(b))
		if !b.holds("/f", content(3)) || !a.holds("/f", content(3)) {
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
func TestAPeerIsNotBegunTwice(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		n, err := Open(t.Context(), config(t, t.TempDir(), func(c *Config) { c.Existing = true }))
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
func TestACreationThatWasCutShortIsForgotten(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		cfg := config(t, t.TempDir())
		n, err := Open(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		if err := n.cleanUpFailedOpen(); err != nil { // before it ran
			t.Fatal(err)
		}
		up(t, cfg.Data).write("f", content(1))
	})
}

// If a peer ends right after its join, it is a member that has never served. It comes back at an address that no other
// peer knows, so it must know theirs.
func TestAJoinThatWasCutShortIsFinished(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		a := up(t, filepath.Join(t.TempDir(), "a"))
		cfg := config(t, t.TempDir(), func(c *Config) { c.Log = a.log })
		a.token()(&cfg)
		n := &Node{cfg: cfg, log: cfg.Log, data: datadir.New(cfg.Data, cfg.Lock, cfg.Existing, cfg.Log)}
		_, err := n.identify(t.Context())
		must(t, err)
		must(t, n.port.Close())
		up(t, cfg.Data)
	})
}

// If the directory of a running peer is deleted, the peer ends. It does not promise durability for deleted files.
func TestARemovedDirectoryEndsThePeer(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	t.Parallel()
	for _, part := range []string{".", "log", "blocks", "state", "identity"} {
		t.Run(part, func(t *testing.T) {
			t.Parallel() // on the real clock, because such a peer leaves its databases open
			data := filepath.Join(t.TempDir(), "a")
			a := up(t, data)
			a.write("f", content(1))
			must(t, os.Rename(filepath.Join(data, part), filepath.Join(t.TempDir(), "away")))
			if err := a.end(); !errors.Is(err, fault.Conflict) || !strings.Contains(err.Error(), "removed") {
				t.Errorf("it ended with %v", err)
			}
		})
	}
}
