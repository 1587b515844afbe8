package integration

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"dfs/integration/harness"
)

// While one of two peers is off, fsync succeeds, but nothing new is durable unless its layout asks for one copy.
func TestDurableAwaitsTheAbsentPeer(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{
		Args: []string{"--plane", "off", "--repair-after", "1s", "--repair-after-stop", "1s"}})
	p, absent := c.Peer(1), c.Peer(2)
	must(t, os.Mkdir(p.Path("single"), 0o755))
	ctlOK(t, p, "layout", "set", p.Path("single"), "copies=1")
	must(t, writeSynced(p.Path("old"), seededBytes(1, 100_000)))
	ctlOK(t, p, "wait", "durable", p.Mount)

	mustStop(t, absent)
	must(t, errors.Join(os.Rename(p.Path("old"), p.Path("renamed")), os.Mkdir(p.Path("dir"), 0o755)))
	for name, size := range map[string]int{"empty": 0, "tiny": 20, "large": 100_000} {
		must(t, writeSynced(p.Path(name), seededBytes(2, size)))
		must(t, writeSynced(p.Path("single", name), seededBytes(2, size)))
	}

	checkDurability := func(when string) {
		ctlOK(t, p, "wait", "durable", p.Path("single"))
		for _, name := range []string{"empty", "tiny", "large", "renamed", "dir"} {
			if ok, err := p.Admin.Durable(t.Context(), "/"+name); ok || err != nil {
				t.Errorf("%s: %s is durable: %v, %v", when, name, ok, err)
			}
		}
		for _, name := range []string{"/tiny", "/large"} {
			if w, err := p.Admin.Where(t.Context(), name); w.Unsafe == "" || err != nil {
				t.Errorf("%s: where calls %s safe: %v", when, name, err)
			}
		}
	}

	checkDurability("at once")
	waitUntil(t, "the grace time is over", func() bool { return p.CountInLog("has been offline for a long time") > 0 })
	checkDurability("after the grace time")

	absent.Restart()
	ctlOK(t, p, "wait", "durable", p.Mount, "--timeout", "3m")
}

func TestDurableAwaitsSaferStripedLayout(t *testing.T) {
	harness.Parallel(t)
	p := harness.Start(t, 3, harness.Options{Args: []string{"--plane", "off"}}).Peer(1)
	must(t, os.Mkdir(p.Path("photos"), 0o755))
	ctlOK(t, p, "layout", "set", p.Path("photos"), "copies=1")
	must(t, os.Mkdir(p.Path("photos/old"), 0o755))
	for _, name := range []string{"photos/old/one", "other"} {
		must(t, writeSynced(p.Path(name), seededBytes(1, 1<<20)))
	}
	ctlOK(t, p, "wait", "durable", p.Mount)

	ctlOK(t, p, "layout", "set", p.Path("photos"), "ec=2+1")
	for _, path := range []string{"/", "/photos", "/photos/old/one"} {
		if ok, err := p.Admin.Durable(t.Context(), path); ok || err != nil {
			t.Errorf("%s with one replica is durable: %v, %v", path, ok, err)
		}
	}
	ctlOK(t, p, "wait", "durable", p.Path("other"))
	waitUntil(t, "the status names the file and the remedy", func() bool {
		out, code := p.Ctl("status")
		return code == 6 && strings.Contains(out, "photos/old/one") && strings.Contains(out, "dfsctl layout convert")
	})

	ctlOK(t, p, "layout", "convert", "--wait", p.Path("photos"))
	ctlOK(t, p, "wait", "healthy")
	ctlOK(t, p, "wait", "durable", p.Mount)
}

func TestHealthyAwaitsRaisedReplicaCount(t *testing.T) {
	harness.Parallel(t)
	p := harness.Start(t, 3, harness.Options{Args: []string{"--plane", "off"}}).Peer(1)
	must(t, errors.Join(os.MkdirAll(p.Path("photos/old"), 0o755), os.Mkdir(p.Path("photos/scratch"), 0o755)))
	ctlOK(t, p, "layout", "set", p.Path("photos/scratch"), "copies=1")
	replicas := map[string]int{"/photos/old/one": 3, "/photos/scratch/one": 1, "/other": 2}
	for path := range replicas {
		must(t, writeSynced(p.Path(path), seededBytes(1, 1<<20)))
	}
	ctlOK(t, p, "wait", "healthy")

	ctlOK(t, p, "layout", "set", p.Path("photos"), "copies=3")
	ctlOK(t, p, "wait", "healthy")

	for path, want := range replicas {
		where, err := p.Admin.Where(t.Context(), path)
		must(t, err)
		if got := len(where.Extents[0].Replicas); got != want {
			t.Errorf("the cluster is healthy, and %s has %d replicas, want %d", path, got, want)
		}
	}
}

// The second server rests, and its log is slow. The voter is destroyed as soon as a call has promised safety.
func TestSyncedNamesSurviveLossOfOnlyVoter(t *testing.T) {
	harness.Parallel(t)
	content := seededBytes(1, 20)
	syncFile := func(t *testing.T, p *harness.Peer) { must(t, writeSynced(p.Path("new"), content)) }
	for name, makeDurable := range map[string]func(*testing.T, *harness.Peer){
		"fsync":             syncFile,
		"fsync on a laptop": syncFile,
		"fsync of a directory": func(t *testing.T, p *harness.Peer) {
			must(t, os.Rename(p.Path("old"), p.Path("new")))
			dir, err := os.Open(p.Mount)
			must(t, err)
			must(t, errors.Join(dir.Sync(), dir.Close()))
		},
		"wait durable on a laptop": func(t *testing.T, p *harness.Peer) {
			must(t, os.Rename(p.Path("old"), p.Path("new")))
			ctlOK(t, p, "wait", "durable", p.Path("new"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := harness.Start(t, 2, harness.Options{
				Env:  []string{"DFS_REST_AFTER=1s"},
				Args: []string{"--plane", "off"},
			})
			writer, second := c.Peer(1), c.Peer(2)
			if strings.HasSuffix(name, "laptop") {
				writer = c.AddWithFlags("--no-store")
			}
			must(t, writeSynced(writer.Path("old"), content))

			mustStop(t, second)
			var slow atomic.Bool
			second.UpDelaying(time.Second/2, func(path string) bool {
				return slow.Load() && filepath.Dir(path) == filepath.Join(second.Data, "log") &&
					filepath.Ext(path) == ".log"
			})
			second.WaitReady()
			c.WaitHealthy()
			awaitRest(t, c, second)

			slow.Store(true)
			makeDurable(t, writer)
			c.KillAll()

			second.Up()
			recoverAlone(t, second)
			mustReadUncached(t, second, map[string][]byte{"new": content}, "after the recovery")
		})
	}
}
