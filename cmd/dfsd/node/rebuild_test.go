package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/blockstore/disk"
	"dfs/cluster/checkpoint"
	"dfs/cluster/datadir"
	"dfs/fs/meta"
	"dfs/net/fault"
	"dfs/net/testenv"
)

func withShortLog(c *Config) { c.LogKeep = 5 }

// fillLogUntilCompacted fills the log until it has lost its beginning. The checkpoint must never fall behind that.
func (peer *testPeer) fillLogUntilCompacted() {
	peer.t.Helper()
	for range 60 {
		_, err := peer.store.Apply(peer.t.Context(),
			meta.SetXattr{Ino: meta.Root, Name: "user.fill", Value: bytes.Repeat([]byte{1}, 10_000)})
		if err != nil {
			peer.t.Fatal(err)
		}
	}
	peer.waitUntil("the log is cut", func() bool { return peer.store.Group.Status().First > 1 })
	if first, index := peer.store.Group.Status().First, peer.upkeep.Checkpoints.Index(); first > index+1 {
		peer.t.Fatalf("the log begins at %d, and the checkpoint is of %d", first, index)
	}
}

func (peer *testPeer) pathExists(path string) bool {
	return peer.WithInode(peer.t.Context(), path,
		func(*meta.StateView, meta.Inode) error { return nil }) == nil
}

// flipBit inverts a bit of the first file in data that matches.
func flipBit(t *testing.T, data, pattern string) {
	t.Helper()
	paths, _ := filepath.Glob(filepath.Join(data, pattern))
	if len(paths) == 0 {
		t.Fatalf("no file %s", pattern)
	}
	content, err := os.ReadFile(paths[0])
	must(t, err)

	offset := 100
	if pattern == stateTablesGlob { // damage to a compressed run of zeros may leave it the same, so take the index
		offset = len(content) - 40
	}
	content[offset] ^= 1
	must(t, os.WriteFile(paths[0], content, 0o600))
}

// metadataFiles returns the contents of the files that hold metadata.
func metadataFiles(t *testing.T, data string) map[string]string {
	t.Helper()
	contents := map[string]string{}
	for _, pattern := range []string{"state/*/*.sst", "state/*/MANIFEST", "log/*.log", "checkpoint/*"} {
		paths, _ := fs.Glob(os.DirFS(data), pattern)
		for _, path := range paths {
			b, err := os.ReadFile(filepath.Join(data, path))
			must(t, err)
			if strings.HasSuffix(path, ".log") { // closing a log appends a record
				b = b[:1000]
			}
			contents[path] = string(b)
		}
	}
	return contents
}

const stateTablesGlob = "state/0*/*.sst"

// A single peer loses nothing by damage to one copy of its metadata. With damage to both it refuses to start, says what
// to do, and leaves everything in place.
func TestSinglePeerSurvivesDamageToOneMetadataCopy(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	runOnFakeClock(t, func(t *testing.T) {
		data := t.TempDir()
		a := startPeer(t, data, withShortLog)
		a.fillLogUntilCompacted()

		for i, damage := range []func(){
			func() { flipBit(t, data, stateTablesGlob) },
			func() { must(t, os.RemoveAll(filepath.Join(data, "state"))) },
			func() { flipBit(t, data, "checkpoint/state") },
			func() { flipBit(t, data, "log/*.log") },
			func() { flipBit(t, data, stateTablesGlob) },
		} {
			a.writeFile(fmt.Sprint(i), testBlocks(i+1))
			a.stop()
			damage()
			a = startPeer(t, data, withShortLog)

			for j := range i + 1 {
				if !a.storesFile(fmt.Sprint("/", j), testBlocks(j+1)) {
					t.Fatalf("after harm %d, file %d is lost", i, j)
				}
			}
			must(t, a.upkeep.VerifyMetadata(t.Context()))
			_, err := checkpoint.Verify(checkpoint.Path(a.Node.data.PartPath(datadir.CheckpointDir)),
				a.Node.data.Cipher)
			if err != nil || disk.HasDamaged(filepath.Join(data, "state")) ||
				disk.HasDamaged(filepath.Join(data, "log")) {
				t.Fatalf("after harm %d, damage is left: %v", i, err)
			}
		}

		a.stop()
		flipBit(t, data, stateTablesGlob)
		flipBit(t, data, "checkpoint/state")
		before := metadataFiles(t, data)
		_, err := Open(t.Context(), newConfig(t, data))
		if !errors.Is(err, fault.Corrupt) || !strings.Contains(fault.NextStep(err), "dfsd salvage") {
			t.Fatalf("%v, next %q", err, fault.NextStep(err))
		}

		if !maps.Equal(before, metadataFiles(t, data)) {
			t.Fatal("the refusal has changed files")
		}

		flipBit(t, data, "checkpoint/state")
		if !startPeer(t, data).pathExists("/4") {
			t.Fatal("a file is lost")
		}
	})
}

// After a crash the state is behind the log. Damage to an entry that the state has does not cost the later ones.
func TestLogEntriesAfterDamagedEntryAreApplied(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		data := t.TempDir()
		oldState := filepath.Join(t.TempDir(), "state")
		startPeer(t, data).stop()
		must(t, os.CopyFS(oldState, os.DirFS(filepath.Join(data, "state"))))

		a := startPeer(t, data)
		a.writeFile("f", testBlocks(1))
		a.stop()

		must(t, errors.Join(os.RemoveAll(filepath.Join(data, "state")),
			os.Rename(oldState, filepath.Join(data, "state"))))
		flipBit(t, data, "log/*.log")
		if !startPeer(t, data).storesFile("/f", testBlocks(1)) {
			t.Fatal("the file is lost")
		}
	})
}

// A peer that has neither a state nor a checkpoint says what it waits for. Its damaged state stays until another peer
// has sent a new one.
func TestPeerWithDamagedStateWaitsForReplacement(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	runOnFakeClock(t, func(t *testing.T) {
		a := startPeer(t, t.TempDir(), withShortLog)
		b := startPeer(t, t.TempDir(), withShortLog, a.withNewToken())
		b.fillLogUntilCompacted()
		b.writeFile("f", testBlocks(1))

		b.stop()
		a.stop()
		flipBit(t, b.dataDir, stateTablesGlob)
		flipBit(t, b.dataDir, "checkpoint/state")

		node, err := Open(t.Context(), newConfig(t, b.dataDir))
		must(t, err)
		ctx, cancel := context.WithCancel(context.Background())
		runErr := make(chan error, 1)
		go func() { runErr <- node.Run(ctx) }()
		defer func() {
			cancel()
			must(t, <-runErr)
		}()

		stateDir := filepath.Join(b.dataDir, "state")
		if _, reason := node.Ready(); !strings.Contains(reason, "dfsd salvage") || !disk.HasDamaged(stateDir) {
			t.Fatalf("it says %q, and has put %v aside", reason, disk.QuarantineDirs(stateDir))
		}

		startPeer(t, a.dataDir, a.withSamePort)
		b = &testPeer{Node: node, t: t}
		b.waitUntil("the state is replaced", func() bool { return b.pathExists("/f") && !disk.HasDamaged(stateDir) })
	})
}
