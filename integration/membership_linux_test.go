package integration

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/integration/harness"
	"dfs/net/cluster"
)

// The cluster grows from one peer to five and shrinks back to one, by leaving and by removal of dead peers, while
// programs work in one mount. They see no error, the number of voters is right at every size, and no closed file is
// lost. The first peer leads at the start and is the first to leave.
func TestMembershipChangesUnderLoadLoseNoFile(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 1, harness.Options{})
	load := newWorkload(t)
	load.interval = 30 * time.Millisecond // all data must be copied several times
	stopLoad := load.start(c.Peer(1))

	wantVoters := func(members int) {
		t.Helper()
		c.WaitHealthy()
		st := c.Peer(2).Status()
		if st.Cluster.Voters != cluster.VotersFor(members) || len(st.Peers) != members {
			t.Fatalf("%d peers: %d vote, want %d: %+v", len(st.Peers), st.Cluster.Voters, cluster.VotersFor(members),
				st.Peers)
		}
	}

	for n := 2; n <= 5; n++ {
		c.Add()
		wantVoters(n)
	}
	t.Log(stopLoad())

	survivor, dead := c.Peer(2), c.Peer(3)
	stopLoad = load.start(survivor)
	c.Peer(1).Leave()
	wantVoters(4)

	dead.Kill()
	removeDeadPeer(t, survivor, "peer-3")
	dead.MarkRemoved()
	wantVoters(3)

	c.Peer(5).Leave()
	wantVoters(2)
	c.Peer(4).Leave()
	wantVoters(1)

	t.Log(stopLoad())
	load.verifyOnPeers([]*harness.Peer{survivor})
	for _, p := range c.Peers() { // no map placed a replica on a peer that did not have it
		if n := p.CountInLog("replica: missing"); n > 0 {
			t.Errorf("%s lacked %d replicas that the maps placed on it", p.Name(), n)
		}
	}

	if t.Failed() {
		return
	}
	// A peer that was removed while it was dead learns that on its return. It knows only one of the remaining peers.
	dead.Up()
	if code := dead.WaitExitCode(); code != 4 {
		t.Errorf("the removed peer ended with exit code %d", code)
	}
}

// removeDeadPeer waits until p sees the member as dead, and removes it.
func removeDeadPeer(t *testing.T, p *harness.Peer, name string) {
	t.Helper()
	waitUntil(t, name+" is seen as dead", func() bool { return memberState(p, name) == "dead" })
	if out, code := p.Ctl("peer", "remove", name); code != 0 {
		t.Fatalf("remove %s: %d %s", name, code, out)
	}
	if s := memberState(p, name); s != "" {
		t.Fatalf("%s was removed and is %s", name, s)
	}
}

// memberState returns the state of a member as p sees it, or "" if there is no such member.
func memberState(p *harness.Peer, name string) string {
	for _, m := range p.Status().Peers {
		if m.Name == name {
			return m.State
		}
	}
	return ""
}

// waitUntil waits until condition returns true, and fails the test after a generous time.
func waitUntil(t *testing.T, what string, condition func() bool) {
	t.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	timeout := time.After(90 * time.Second)
	for !condition() {
		select {
		case <-tick.C:
		case <-timeout:
			t.Fatalf("waited in vain until %s", what)
		}
	}
}

// A peer's data directory is deleted while it runs, or parts of it belong to another peer. The peer then does not
// serve. It reports the reason and ends, and the drive continues. A peer that lost its data joins again as a new one,
// and all copies are restored.
func TestPeerRefusesRemovedOrSwappedDataDirectory(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	first := c.Peer(1)
	want := map[string][]byte{}

	writeSeeded := func(p *harness.Peer, name string, seed uint64) {
		t.Helper()
		want[name] = seededBytes(seed, 200_000)
		if err := os.WriteFile(p.Path(name), want[name], 0o644); err != nil {
			t.Fatal(err)
		}
	}

	verifyFiles := func(peers ...*harness.Peer) {
		t.Helper()
		for _, p := range peers {
			for name, data := range want {
				if got, err := os.ReadFile(p.Path(name)); err != nil || string(got) != string(data) {
					t.Fatalf("%s on %s: %d bytes, %v", name, p.Mount, len(got), err)
				}
			}
		}
	}

	for i := range 20 {
		writeSeeded(c.Peer(i%3+1), fmt.Sprintf("f%d", i), uint64(i))
	}

	// Deleted while the peer runs: the process ends by itself and is not restarted.
	victim := c.Peer(3)
	if err := os.RemoveAll(victim.Data); err != nil {
		t.Log(err) // files that the peer creates meanwhile
	}
	if code := victim.WaitExitCode(); code != 7 {
		t.Errorf("it ended with exit code %d", code)
	}
	if victim.CountInLog("removed under") == 0 {
		t.Error("it does not say why")
	}

	wantDeadMounts(t, "without the data directory", victim.Mount)
	writeSeeded(first, "meanwhile", 100)
	verifyFiles(first, c.Peer(2))

	os.RemoveAll(victim.Data) // the lock files
	if out, code := victim.Dfsd("up"); code != 2 || !strings.Contains(out, "next:") {
		t.Errorf("an empty directory that remembers nothing: %d %s", code, out)
	}

	os.RemoveAll(victim.Data)
	victim.Join(first.Token())
	removeDeadPeer(t, first, "peer-3")
	c.WaitHealthy()
	verifyFiles(c.Peers()...)
	harness.CheckCopies(t, first, ".", 2)

	// A part is deleted while the peer is stopped: the peer refuses to start with the rest.
	victim = c.Peer(2)
	victim.Terminate()
	for _, part := range []string{"log", "blocks", "identity"} {
		asidePath := victim.Data + "." + part
		rename := func(from, to string) {
			t.Helper()
			if err := os.Rename(from, to); err != nil {
				t.Fatal(err)
			}
		}
		rename(filepath.Join(victim.Data, part), asidePath)
		out, code := victim.Dfsd("up")
		if code != 7 || !strings.Contains(out, "missing") || !strings.Contains(out, "next:") {
			t.Errorf("without its %s: %d %s", part, code, out)
		}
		os.RemoveAll(filepath.Join(victim.Data, part))
		rename(asidePath, filepath.Join(victim.Data, part))
	}
	victim.Restart()
	c.WaitHealthy()

	// Two peers' parts are exchanged.
	second, third := c.Peer(2), c.Peer(3)
	second.Terminate()
	third.Terminate()

	swapPart := func(part string) {
		t.Helper()
		a, b := filepath.Join(second.Data, part), filepath.Join(third.Data, part)
		for _, step := range [][2]string{{a, a + ".x"}, {b, a}, {a + ".x", b}} {
			if err := os.Rename(step[0], step[1]); err != nil {
				t.Fatal(err)
			}
		}
	}

	ids := map[*harness.Peer]string{}
	for _, p := range []*harness.Peer{second, third} {
		for _, member := range first.Status().Peers {
			if member.Name == fmt.Sprintf("peer-%s", filepath.Base(p.Data)) ||
				strings.HasPrefix(member.Name, fmt.Sprintf("peer-%s-", filepath.Base(p.Data))) {
				ids[p] = member.ID[:7]
			}
		}
	}

	for _, part := range []string{"log", "blocks", "identity"} {
		swapPart(part)
		for _, p := range []*harness.Peer{second, third} {
			out, code := p.Dfsd("up")
			if code != 7 || !strings.Contains(out, ids[second]) || !strings.Contains(out, ids[third]) ||
				!strings.Contains(out, "next:") {
				t.Errorf("on the %s of another: %d %s", part, code, out)
			}
		}
		swapPart(part)
	}

	second.Restart()
	third.Restart()
	c.WaitHealthy()
	verifyFiles(c.Peers()...)
	harness.CheckCopies(t, first, ".", 2)
}

// A peer was away while the log was truncated, and catches up by snapshot: after a kill, after kills during the
// snapshot, and in the running process after it was frozen. Its mount then shows every change, and its store frees the
// deleted data.
func TestAbsentPeerCatchesUpByRaftSnapshot(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{NoTrash: true, Env: []string{"DFS_LOG_KEEP=50"}})
	leader := c.Leader(t, c.Peer(1))
	absent := (*harness.Peer)(nil)
	for _, p := range c.Peers() {
		if p != leader {
			absent = p
		}
	}

	round := 0
	start := time.Now()
	filePath := func(p *harness.Peer, kind string) string { return p.Path(fmt.Sprintf("%s-%d", kind, round)) }
	kinds := []string{"stays", "changes", "goes", "moves", "shrinks", "appears"}
	oldContent, newContent := seededBytes(1, 300_000), seededBytes(2, 300_001)

	writeAndCache := func() {
		t.Helper()
		round++
		for _, kind := range kinds[:5] {
			must(t, os.WriteFile(filePath(absent, kind), oldContent, 0o644))
		}
		for _, kind := range kinds[:5] { // now its kernel caches them
			if got, err := os.ReadFile(filePath(absent, kind)); err != nil || !bytes.Equal(got, oldContent) {
				t.Fatalf("%s: %d bytes, %v", kind, len(got), err)
			}
		}
		os.Stat(filePath(absent, "appears"))
		os.ReadDir(absent.Path())
	}

	others := otherPeers(c, absent)
	// awaitUnlinked waits until nothing is sent to the peer. The kernel of a frozen one would keep entries for later.
	awaitUnlinked := func() {
		t.Helper()
		isLinked := func(q admin.PeerStatus) bool { return q.Name == absent.Name() && q.Link != "" }
		for _, p := range others {
			waitUntil(t, "the link has ended", func() bool { return !slices.ContainsFunc(p.Status().Peers, isLinked) })
		}
	}

	// truncateLogs writes until no log has the entries that the peer needs. Either other peer may lead on its return.
	var nameCount atomic.Int64
	truncateLogs := func() {
		t.Helper()
		neededIndex := 1 + max(others[0].Metric("dfs_raft_commit_index"), others[1].Metric("dfs_raft_commit_index"))
		var done atomic.Bool
		var wg sync.WaitGroup
		defer wg.Wait()
		defer done.Store(true)

		for k := range 8 { // one directory for each
			wg.Go(func() {
				dir := filepath.Join(filePath(leader, "many"), fmt.Sprint(k))
				err := os.MkdirAll(dir, 0o755)
				for n := 0; err == nil && !done.Load(); n++ {
					err = os.Symlink(strings.Repeat("x", 4000), filepath.Join(dir, fmt.Sprint(nameCount.Add(1))))
					if n > 5000 {
						err = errors.New("the log is never cut")
					}
				}
				if err != nil {
					t.Error(err)
					done.Store(true)
				}
			})
		}

		waitUntil(t, "the logs are cut", func() bool {
			return done.Load() ||
				min(others[0].Metric("dfs_raft_first_index"), others[1].Metric("dfs_raft_first_index")) > neededIndex
		})
	}

	// changeAndTruncateLogs changes the cached files, and then truncates the logs.
	changeAndTruncateLogs := func() {
		t.Helper()
		for range 20 { // some of them for the peer, which the others do not miss yet
			f, err := os.OpenFile(filePath(leader, "synced"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
			must(t, err)
			_, err = f.Write(oldContent[:4096])
			must(t, errors.Join(err, f.Sync(), f.Close()))
		}

		awaitUnlinked()
		must(t, os.WriteFile(filePath(leader, "changes"), newContent, 0o644))
		must(t, os.Remove(filePath(leader, "goes")))
		must(t, os.Rename(filePath(leader, "moves"), filePath(leader, "moved")))
		must(t, os.Truncate(filePath(leader, "shrinks"), 100))
		must(t, os.WriteFile(filePath(leader, "appears"), newContent, 0o644))
		must(t, os.Mkdir(filePath(leader, "many"), 0o755))
		truncateLogs()
	}

	verifyChanges := func() {
		t.Helper()
		for _, kind := range []string{"stays", "changes", "moved", "shrinks", "appears"} {
			want := map[string][]byte{
				"stays":   oldContent,
				"changes": newContent,
				"moved":   oldContent,
				"shrinks": oldContent[:100],
				"appears": newContent,
			}[kind]
			got, err := os.ReadFile(filePath(absent, kind))
			if err != nil || !bytes.Equal(got, want) {
				t.Errorf("round %d, %s: %d bytes, %v", round, kind, len(got), err)
			}
		}
		for _, kind := range []string{"goes", "moves"} {
			if _, err := os.Lstat(filePath(absent, kind)); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("round %d, %s: %v", round, kind, err)
			}
		}

		for k := range 8 {
			wantEntries, err := os.ReadDir(filepath.Join(filePath(leader, "many"), fmt.Sprint(k)))
			must(t, err)
			if gotEntries, err := os.ReadDir(filepath.Join(filePath(absent, "many"), fmt.Sprint(k))); err != nil ||
				len(gotEntries) != len(wantEntries) {
				t.Errorf("round %d: %d names, want %d, %v", round, len(gotEntries), len(wantEntries), err)
			}
		}

		waitUntil(t, "every replica of what was synced is there", func() bool {
			w, err := leader.Admin.Where(t.Context(), fmt.Sprintf("/synced-%d", round))
			return err == nil && len(w.Extents) > 0 && !slices.ContainsFunc(w.Extents, func(e admin.Extent) bool {
				return len(e.Replicas) < 2 || slices.ContainsFunc(e.Replicas,
					func(r admin.Replica) bool { return r.State != "ok" })
			})
		})
		t.Logf("round %d took until %v", round, time.Since(start).Round(time.Millisecond))
	}

	const snapshotLogLine = "snapshot begins"

	writeAndCache()
	absent.Kill()
	changeAndTruncateLogs()
	countBefore := absent.CountInLog(snapshotLogLine)
	absent.Restart()
	if absent.CountInLog(snapshotLogLine) == countBefore {
		t.Error("it caught up, but not by snapshot")
	}
	verifyChanges()
	c.WaitHealthy()

	// The peer is killed several times during the snapshot.
	writeAndCache()
	absent.Kill()
	changeAndTruncateLogs()

	interruptSnapshot := func() (begun bool) {
		t.Helper()
		countBefore := absent.CountInLog(snapshotLogLine)
		absent.Up()
		defer absent.Kill()
		waitUntil(t, "the snapshot begins, or the peer serves", func() bool {
			st, err := absent.Admin.Status(t.Context())
			begun = absent.CountInLog(snapshotLogLine) > countBefore
			return begun || (err == nil && st.Self.Ready)
		})
		return begun
	}

	for i := range 3 {
		if interruptSnapshot() {
			continue
		}
		truncateLogs() // the last snapshot was complete before its kill
		if i == 0 || !interruptSnapshot() {
			t.Fatal("it caught up, but not by snapshot")
		}
	}
	absent.Restart()
	verifyChanges()
	c.WaitHealthy()

	// The peer is frozen. It keeps its process, its kernel's cache and the files that its programs have open: one that
	// others delete meanwhile, and one that is being written.
	writeAndCache()
	orphan, err := os.Open(filePath(absent, "goes"))
	must(t, err)
	defer orphan.Close()
	draft, err := os.Create(filePath(absent, "draft"))
	must(t, err)
	defer draft.Close()
	_, err = draft.Write(oldContent)
	must(t, err)

	absent.Freeze()
	changeAndTruncateLogs()
	countBefore = absent.CountInLog(snapshotLogLine)
	absent.Thaw()
	verifyChanges()

	if got, err := io.ReadAll(orphan); err != nil || !bytes.Equal(got, oldContent) {
		t.Errorf("a file that was open when others deleted it: %d bytes, %v", len(got), err)
	}
	_, err = draft.Write(newContent)
	must(t, errors.Join(err, draft.Close()))
	if got, err := os.ReadFile(filePath(leader, "draft")); err != nil ||
		!bytes.Equal(got, append(bytes.Clone(oldContent), newContent...)) {
		t.Errorf("a file that was being written: %d bytes, %v", len(got), err)
	}

	must(t, orphan.Close())
	waitUntil(t, "it has caught up by snapshot", func() bool {
		return absent.CountInLog(snapshotLogLine) > countBefore
	})
	c.WaitHealthy()

	// The peer's store has freed everything that was deleted meanwhile: it contains exactly what the maps name.
	waitUntil(t, "its store holds nothing else", func() bool {
		var i admin.PeerInfo
		if code := leader.CtlJSON(&i, "peer", "info", absent.Name()); code != 0 {
			t.Fatalf("exit code %d", code)
		}
		return i.StoredBytes == i.HeldBytes
	})
	if absent.CountInLog("panic") > 0 {
		t.Error("a panic")
	}
}

// A peer was off while others joined, and knows only one of the three others. It returns while a new peer leads, the
// only one from which it can get the log.
func TestReturningPeerFindsUnknownLeader(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})
	first, absent := c.Peer(1), c.Peer(2)
	absent.Terminate()
	c.Add()
	newest := c.Add()
	waitUntil(t, "the newcomers vote", func() bool { return newest.Status().Cluster.Voters == 3 })

	first.Terminate() // another peer becomes the leader
	first.Restart()
	if st := first.Status(); st.Cluster.Leader == st.Self.ID {
		t.Fatal("the first peer leads again")
	}

	want := seededBytes(1, 200_000)
	must(t, os.WriteFile(newest.Path("meanwhile"), want, 0o644))
	absent.Restart()
	if got, err := os.ReadFile(absent.Path("meanwhile")); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
	c.WaitHealthy()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
