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
	load.pace = 30 * time.Millisecond // all data must be copied several times
	end := load.start(c.Peer(1))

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
	t.Log(end())

	last, dead := c.Peer(2), c.Peer(3)
	end = load.start(last)
	c.Peer(1).Leave()
	wantVoters(4)

	dead.Kill()
	removeDeadPeer(t, last, "peer-3")
	dead.MarkRemoved()
	wantVoters(3)

	c.Peer(5).Leave()
	wantVoters(2)
	c.Peer(4).Leave()
	wantVoters(1)

	t.Log(end())
	load.verifyOnPeers([]*harness.Peer{last})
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
	if code := dead.WaitEnd(); code != 4 {
		t.Errorf("the removed peer ended with exit code %d", code)
	}
}

// removeDeadPeer waits until p sees the member as dead, and removes it.
func removeDeadPeer(t *testing.T, p *harness.Peer, name string) {
	t.Helper()
	waitUntil(t, name+" is seen as dead", func() bool { return stateOf(p, name) == "dead" })
	if out, code := p.Ctl("peer", "remove", name); code != 0 {
		t.Fatalf("remove %s: %d %s", name, code, out)
	}
	if s := stateOf(p, name); s != "" {
		t.Fatalf("%s was removed and is %s", name, s)
	}
}

// stateOf returns the state of a member as p sees it, or "" if there is no such member.
func stateOf(p *harness.Peer, name string) string {
	for _, m := range p.Status().Peers {
		if m.Name == name {
			return m.State
		}
	}
	return ""
}

// waitUntil waits until ok returns true, and fails the test after a generous time.
func waitUntil(t *testing.T, what string, ok func() bool) {
	t.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	late := time.After(90 * time.Second)
	for !ok() {
		select {
		case <-tick.C:
		case <-late:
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

	write := func(p *harness.Peer, name string, seed uint64) {
		t.Helper()
		want[name] = seededBytes(seed, 200_000)
		if err := os.WriteFile(p.Path(name), want[name], 0o644); err != nil {
			t.Fatal(err)
		}
	}

	check := func(peers ...*harness.Peer) {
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
		write(c.Peer(i%3+1), fmt.Sprintf("f%d", i), uint64(i))
	}

	// Deleted while the peer runs: the process ends by itself and is not restarted.
	victim := c.Peer(3)
	if err := os.RemoveAll(victim.Data); err != nil {
		t.Log(err) // files that the peer creates meanwhile
	}
	if code := victim.WaitEnd(); code != 7 {
		t.Errorf("it ended with exit code %d", code)
	}
	if victim.CountInLog("removed under") == 0 {
		t.Error("it does not say why")
	}

	mustBeDeadMounts(t, "without the data directory", victim.Mount)
	write(first, "meanwhile", 100)
	check(first, c.Peer(2))

	os.RemoveAll(victim.Data) // the lock files
	if out, code := victim.Dfsd("up"); code != 2 || !strings.Contains(out, "next:") {
		t.Errorf("an empty directory that remembers nothing: %d %s", code, out)
	}

	os.RemoveAll(victim.Data)
	victim.Join(first.Token())
	removeDeadPeer(t, first, "peer-3")
	c.WaitHealthy()
	check(c.Peers()...)
	harness.CheckCopies(t, first, ".", 2)

	// A part is deleted while the peer is stopped: the peer refuses to start with the rest.
	victim = c.Peer(2)
	victim.Terminate()
	for _, part := range []string{"log", "blocks", "identity"} {
		aside := victim.Data + "." + part
		rename := func(from, to string) {
			t.Helper()
			if err := os.Rename(from, to); err != nil {
				t.Fatal(err)
			}
		}
		rename(filepath.Join(victim.Data, part), aside)
		out, code := victim.Dfsd("up")
		if code != 7 || !strings.Contains(out, "missing") || !strings.Contains(out, "next:") {
			t.Errorf("without its %s: %d %s", part, code, out)
		}
		os.RemoveAll(filepath.Join(victim.Data, part))
		rename(aside, filepath.Join(victim.Data, part))
	}
	victim.Restart()
	c.WaitHealthy()

	// Two peers' parts are exchanged.
	two, three := c.Peer(2), c.Peer(3)
	two.Terminate()
	three.Terminate()

	swap := func(part string) {
		t.Helper()
		a, b := filepath.Join(two.Data, part), filepath.Join(three.Data, part)
		for _, step := range [][2]string{{a, a + ".x"}, {b, a}, {a + ".x", b}} {
			if err := os.Rename(step[0], step[1]); err != nil {
				t.Fatal(err)
			}
		}
	}

	ids := map[*harness.Peer]string{}
	for _, p := range []*harness.Peer{two, three} {
		for _, m := range first.Status().Peers {
			if m.Name == fmt.Sprintf("peer-%s", filepath.Base(p.Data)) ||
				strings.HasPrefix(m.Name, fmt.Sprintf("peer-%s-", filepath.Base(p.Data))) {
				ids[p] = m.ID[:7]
			}
		}
	}

	for _, part := range []string{"log", "blocks", "identity"} {
		swap(part)
		for _, p := range []*harness.Peer{two, three} {
			out, code := p.Dfsd("up")
			if code != 7 || !strings.Contains(out, ids[two]) || !strings.Contains(out, ids[three]) ||
				!strings.Contains(out, "next:") {
				t.Errorf("on the %s of another: %d %s", part, code, out)
			}
		}
		swap(part)
	}

	two.Restart()
	three.Restart()
	c.WaitHealthy()
	check(c.Peers()...)
	harness.CheckCopies(t, first, ".", 2)
}

// A peer was away while the log was truncated, and catches up by snapshot: after a kill, after kills during the
// snapshot, and in the running process after it was frozen. Its mount then shows every change, and its store frees the
// deleted data.
func TestAbsentPeerCatchesUpByRaftSnapshot(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{NoTrash: true, Env: []string{"DFS_LOG_KEEP=50"}})
	first := c.Leader(t, c.Peer(1))
	away := (*harness.Peer)(nil)
	for _, p := range c.Peers() {
		if p != first {
			away = p
		}
	}

	round := 0
	began := time.Now()
	path := func(p *harness.Peer, kind string) string { return p.Path(fmt.Sprintf("%s-%d", kind, round)) }
	kinds := []string{"stays", "changes", "goes", "moves", "shrinks", "appears"}
	now, then := seededBytes(1, 300_000), seededBytes(2, 300_001)

	writeAndCache := func() {
		t.Helper()
		round++
		for _, kind := range kinds[:5] {
			must(t, os.WriteFile(path(away, kind), now, 0o644))
		}
		for _, kind := range kinds[:5] { // now its kernel caches them
			if got, err := os.ReadFile(path(away, kind)); err != nil || !bytes.Equal(got, now) {
				t.Fatalf("%s: %d bytes, %v", kind, len(got), err)
			}
		}
		os.Stat(path(away, "appears"))
		os.ReadDir(away.Path())
	}

	rest := otherPeers(c, away)
	// awaitUnlinked waits until nothing is sent to the peer. The kernel of a frozen one would keep entries for later.
	awaitUnlinked := func() {
		t.Helper()
		linked := func(q admin.PeerStatus) bool { return q.Name == away.Name() && q.Link != "" }
		for _, p := range rest {
			waitUntil(t, "the link has ended", func() bool { return !slices.ContainsFunc(p.Status().Peers, linked) })
		}
	}

	// truncateLogs writes until no log has the entries that the peer needs. Either other peer may lead on its return.
	var names atomic.Int64
	truncateLogs := func() {
		t.Helper()
		needed := 1 + max(rest[0].Metric("dfs_raft_commit_index"), rest[1].Metric("dfs_raft_commit_index"))
		var full atomic.Bool
		var work sync.WaitGroup
		defer work.Wait()
		defer full.Store(true)

		for k := range 8 { // one directory for each
			work.Go(func() {
				dir := filepath.Join(path(first, "many"), fmt.Sprint(k))
				err := os.MkdirAll(dir, 0o755)
				for n := 0; err == nil && !full.Load(); n++ {
					err = os.Symlink(strings.Repeat("x", 4000), filepath.Join(dir, fmt.Sprint(names.Add(1))))
					if n > 5000 {
						err = errors.New("the log is never cut")
					}
				}
				if err != nil {
					t.Error(err)
					full.Store(true)
				}
			})
		}

		waitUntil(t, "the logs are cut", func() bool {
			return full.Load() ||
				min(rest[0].Metric("dfs_raft_first_index"), rest[1].Metric("dfs_raft_first_index")) > needed
		})
	}

	// changeAndTruncateLogs changes the cached files, and then truncates the logs.
	changeAndTruncateLogs := func() {
		t.Helper()
		for range 20 { // some of them for the peer, which the others do not miss yet
			f, err := os.OpenFile(path(first, "synced"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
			must(t, err)
			_, err = f.Write(now[:4096])
			must(t, errors.Join(err, f.Sync(), f.Close()))
		}

		awaitUnlinked()
		must(t, os.WriteFile(path(first, "changes"), then, 0o644))
		must(t, os.Remove(path(first, "goes")))
		must(t, os.Rename(path(first, "moves"), path(first, "moved")))
		must(t, os.Truncate(path(first, "shrinks"), 100))
		must(t, os.WriteFile(path(first, "appears"), then, 0o644))
		must(t, os.Mkdir(path(first, "many"), 0o755))
		truncateLogs()
	}

	verifyChanges := func() {
		t.Helper()
		for _, kind := range []string{"stays", "changes", "moved", "shrinks", "appears"} {
			want := map[string][]byte{
				"stays":   now,
				"changes": then,
				"moved":   now,
				"shrinks": now[:100],
				"appears": then,
			}[kind]
			got, err := os.ReadFile(path(away, kind))
			if err != nil || !bytes.Equal(got, want) {
				t.Errorf("round %d, %s: %d bytes, %v", round, kind, len(got), err)
			}
		}
		for _, kind := range []string{"goes", "moves"} {
			if _, err := os.Lstat(path(away, kind)); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("round %d, %s: %v", round, kind, err)
			}
		}

		for k := range 8 {
			here, err := os.ReadDir(filepath.Join(path(first, "many"), fmt.Sprint(k)))
			must(t, err)
			if there, err := os.ReadDir(filepath.Join(path(away, "many"), fmt.Sprint(k))); err != nil ||
				len(there) != len(here) {
				t.Errorf("round %d: %d names, want %d, %v", round, len(there), len(here), err)
			}
		}

		waitUntil(t, "every replica of what was synced is there", func() bool {
			w, err := first.Admin.Where(t.Context(), fmt.Sprintf("/synced-%d", round))
			return err == nil && len(w.Extents) > 0 && !slices.ContainsFunc(w.Extents, func(e admin.Extent) bool {
				return len(e.Replicas) < 2 || slices.ContainsFunc(e.Replicas,
					func(r admin.Replica) bool { return r.State != "ok" })
			})
		})
		t.Logf("round %d took until %v", round, time.Since(began).Round(time.Millisecond))
	}

	const begins = "snapshot begins"

	writeAndCache()
	away.Kill()
	changeAndTruncateLogs()
	seen := away.CountInLog(begins)
	away.Restart()
	if away.CountInLog(begins) == seen {
		t.Error("it caught up, but not by snapshot")
	}
	verifyChanges()
	c.WaitHealthy()

	// The peer is killed several times during the snapshot.
	writeAndCache()
	away.Kill()
	changeAndTruncateLogs()

	interrupt := func() (begun bool) {
		t.Helper()
		seen := away.CountInLog(begins)
		away.Up()
		defer away.Kill()
		waitUntil(t, "the snapshot begins, or the peer serves", func() bool {
			st, err := away.Admin.Status(t.Context())
			begun = away.CountInLog(begins) > seen
			return begun || (err == nil && st.Self.Ready)
		})
		return begun
	}

	for i := range 3 {
		if interrupt() {
			continue
		}
		truncateLogs() // the last snapshot was complete before its kill
		if i == 0 || !interrupt() {
			t.Fatal("it caught up, but not by snapshot")
		}
	}
	away.Restart()
	verifyChanges()
	c.WaitHealthy()

	// The peer is frozen. It keeps its process, its kernel's cache and the files that its programs have open: one that
	// others delete meanwhile, and one that is being written.
	writeAndCache()
	orphan, err := os.Open(path(away, "goes"))
	must(t, err)
	defer orphan.Close()
	draft, err := os.Create(path(away, "draft"))
	must(t, err)
	defer draft.Close()
	_, err = draft.Write(now)
	must(t, err)

	away.Freeze()
	changeAndTruncateLogs()
	seen = away.CountInLog(begins)
	away.Thaw()
	verifyChanges()

	if got, err := io.ReadAll(orphan); err != nil || !bytes.Equal(got, now) {
		t.Errorf("a file that was open when others deleted it: %d bytes, %v", len(got), err)
	}
	_, err = draft.Write(then)
	must(t, errors.Join(err, draft.Close()))
	if got, err := os.ReadFile(path(first, "draft")); err != nil ||
		!bytes.Equal(got, append(bytes.Clone(now), then...)) {
		t.Errorf("a file that was being written: %d bytes, %v", len(got), err)
	}

	must(t, orphan.Close())
	waitUntil(t, "it has caught up by snapshot", func() bool { return away.CountInLog(begins) > seen })
	c.WaitHealthy()

	// The peer's store has freed everything that was deleted meanwhile: it contains exactly what the maps name.
	waitUntil(t, "its store holds nothing else", func() bool {
		var i admin.PeerInfo
		if code := first.CtlJSON(&i, "peer", "info", away.Name()); code != 0 {
			t.Fatalf("exit code %d", code)
		}
		return i.StoredBytes == i.HeldBytes
	})
	if away.CountInLog("panic") > 0 {
		t.Error("a panic")
	}
}

// A peer was off while others joined, and knows only one of the three others. It returns while a new peer leads, the
// only one from which it can get the log.
func TestReturningPeerFindsUnknownLeader(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})
	first, away := c.Peer(1), c.Peer(2)
	away.Terminate()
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
	away.Restart()
	if got, err := os.ReadFile(away.Path("meanwhile")); err != nil || !bytes.Equal(got, want) {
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
