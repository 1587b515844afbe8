package integration

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/level"
	"dfs/integration/harness"
)

// Three peers of each release crash, two of them with unsent journals. Two are updated while the third is away.
func TestUpdateKeepsAllDataOfEveryRelease(t *testing.T) {
	harness.Parallel(t)
	harness.EachRelease(t, func(t *testing.T, r *harness.Release) {
		harness.Parallel(t)
		d := newOldDrive(t, r, 3)
		absent := d.crashWithUnsentJournal(d.Peers())
		present := otherPeers(d.Cluster, absent)
		restartPeers(present)
		d.queueTasks(present[0])
		crashed := d.crashWithUnsentJournal(present)

		d.Update(present...)

		d.wantReplayed(crashed)
		d.checkReturn(absent, present)
	})
}

// The only voter of the first release is updated alone. That release would install a snapshot of any level.
func TestUpdateKeepsAllDataOfTwoPeersOfFirstRelease(t *testing.T) {
	harness.Parallel(t)
	d := newOldDrive(t, harness.Releases[0], 2)
	absent := d.crashWithUnsentJournal(d.Peers())
	present := otherPeers(d.Cluster, absent)
	restartPeers(present)
	d.queueTasks(present[0])

	d.Update(present...)

	d.checkReturn(absent, present)
}

// A peer is updated too early. It waits and names the others, which work on until their own update.
func TestUpdatedPeerWaitsAmongRunningOldOnes(t *testing.T) {
	harness.Parallel(t)
	d := newOldDrive(t, harness.ReleaseOf("0.9.0"), 3)
	first, second, early := d.Peer(1), d.Peer(2), d.Peer(3)

	early.StopForUpdate()
	early.Up()

	waitUntil(t, "the status names the old peers", func() bool {
		st, err := early.Admin.Status(t.Context())
		return err == nil && strings.Contains(st.Self.Reason, "peer-1 runs an older dfs, peer-2 runs an older dfs")
	})
	d.queueTasks(first)
	second.StopForUpdate()
	d.writeLater(first, "with the vote of the waiting peer")
	if st := early.Status(); st.Self.Ready || st.Cluster.FormatLevel != d.release.Level {
		t.Errorf("beside an old peer: ready %v, level %d", st.Self.Ready, st.Cluster.FormatLevel)
	}

	d.Update(first, second)
	early.WaitReady()

	d.checkUpdated()
}

// oldDrive is a cluster that a release has created and filled.
type oldDrive struct {
	*harness.Cluster
	t       *testing.T
	release *harness.Release

	stored   harness.TreeDigest // as the release has shown it
	model    string             // a local directory that gets the same changes as laterDir
	attempts int                // to leave an unsent journal
	unsent   map[*harness.Peer]string

	betweenSaves string // a time
	snapshot     harness.TreeDigest
	blocker      string            // the task that keeps the others queued
	queued       map[string]string // the expected output by task
}

// laterDir has all changes since the drive was filled.
const laterDir = "later"

func newOldDrive(t *testing.T, r *harness.Release, peers int) *oldDrive {
	harness.NeedFUSE(t)
	opts := harness.Options{ProgramsDir: r.Programs(t), Args: longCutOffArgs, Env: []string{"DFS_LOG_KEEP=20"}}
	d := &oldDrive{
		Cluster: harness.Start(t, peers, opts),
		t:       t,
		release: r,
		model:   t.TempDir(),
		unsent:  map[*harness.Peer]string{},
	}
	p := d.Peer(1)

	writeEveryFileKind(t, p)
	must(t, syscall.Setxattr(p.Path("tiny"), "user.colour", []byte("red"), 0))
	must(t, os.Mkdir(p.Path(laterDir), 0o755))
	if r.Level >= level.Stripes {
		d.writeStripes(p)
	}
	if r.Level >= level.Safety {
		d.writeHistory(p)
	}

	ctlOK(t, p, "wait", "durable", p.Mount)
	d.stored = readStored(t, d.Peer(2))
	return d
}

func (d *oldDrive) writeStripes(p *harness.Peer) {
	must(d.t, os.Mkdir(p.Path("coded"), 0o755))
	ctlOK(d.t, p, "layout", "set", p.Path("coded"), "ec=2+1")
	must(d.t, writeSynced(p.Path("coded", "film"), seededBytes(3, 3<<20)))
	ctlOK(d.t, p, "layout", "convert", "--wait", p.Path("coded"))
}

// writeHistory leaves files that only the trash or a snapshot has.
func (d *oldDrive) writeHistory(p *harness.Peer) {
	t := d.t
	save := func(name string, seed uint64) {
		must(t, writeSynced(p.Path(name+".new"), seededBytes(seed, 70_000)))
		must(t, os.Rename(p.Path(name+".new"), p.Path(name)))
	}

	must(t, os.Mkdir(p.Path("thesis"), 0o755))
	save("thesis/text", 4)
	d.snapshot = harness.ReadTree(t, p.Path("thesis"))
	ctlOK(t, p, "snapshot", "create", p.Path("thesis"), "draft")
	save("thesis/text", 5)

	save("removed", 6)
	must(t, os.Remove(p.Path("removed")))

	save("letter", 7)
	d.betweenSaves = time.Now().Format(time.RFC3339Nano)
	save("letter", 8)
}

// queueTasks submits tasks that wait for a resource, and one that holds it.
func (d *oldDrive) queueTasks(p *harness.Peer) {
	tasks := taskClient{d.t, p}
	submit := func(args ...string) string {
		flags := []string{"run", "--detach", "--claim", "licence=1", "--timeout", "1h"}
		return strings.Fields(tasks.mustCtl(append(flags, args...)...))[0]
	}

	tasks.mustCtl("bank", "resource", "licence=1")
	d.blocker = submit("--priority", "1", "--", "sleep", "999")
	tasks.awaitState(d.blocker, "running", "")

	letters := "4\n"
	if d.release.Level < level.NoSurprises { // such a script has no language, and stays Starlark
		letters = "5\n"
	}
	d.queued = map[string]string{
		submit("--", "sh", "-c", "echo $((6 * 7))"):     "42\n",
		submit(writeScript(d.t, "cafe.py", cafeScript)): letters,
	}
}

// crashWithUnsentJournal kills the running peers, and returns one that has answered changes which no other peer has.
func (d *oldDrive) crashWithUnsentJournal(running []*harness.Peer) *harness.Peer {
	t := d.t
	for range 20 { // on a busy machine, the lease may end before the changes do
		var leader, writer *harness.Peer
		waitUntil(t, "a peer leads", func() bool {
			for _, p := range running {
				if st := p.Status(); st.Cluster.Leader == st.Self.ID {
					leader = p
				} else {
					writer = p
				}
			}
			return leader != nil && writer != nil
		})

		d.attempts++
		dir := fmt.Sprint("journaled-", d.attempts)
		model := filepath.Join(d.model, dir)
		must(t, errors.Join(prepareChanges(model), makeChanges(model), prepareChanges(writer.Path(laterDir, dir))))

		others := slices.DeleteFunc(slices.Clone(running), func(p *harness.Peer) bool { return p == writer })
		for _, p := range others {
			p.FreezeDaemon()
		}
		answered := make(chan error, 1)
		go func() { answered <- makeChanges(writer.Path(laterDir, dir)) }()

		select {
		case err := <-answered:
			must(t, err)
			d.KillAll() // the frozen peers lose the messages that they have not read
			d.unsent[writer] = dir
			return writer
		case <-time.After(time.Second):
		}

		for _, p := range others {
			p.Thaw()
		}
		must(t, <-answered)
	}
	t.Fatal("no peer has answered changes without the others")
	return nil
}

// prepareChanges creates a directory, which is then delegated, and brings it into the log.
func prepareChanges(dir string) error {
	return errors.Join(
		os.Mkdir(dir, 0o755),
		writeSynced(filepath.Join(dir, "private"), seededBytes(1, 5000)),
		writeSynced(filepath.Join(dir, "old name"), seededBytes(2, 5000)),
		writeSynced(filepath.Join(dir, "removed"), seededBytes(3, 5000)),
	)
}

// makeChanges changes a prepared directory with calls that its holder answers alone.
func makeChanges(dir string) error {
	return errors.Join(
		os.Chmod(filepath.Join(dir, "private"), 0o600),
		os.Rename(filepath.Join(dir, "old name"), filepath.Join(dir, "new name")),
		os.Remove(filepath.Join(dir, "removed")),
		os.Mkdir(filepath.Join(dir, "sub"), 0o750),
		os.Symlink("../private", filepath.Join(dir, "sub", "link")),
		os.WriteFile(filepath.Join(dir, "sub", "closed"), seededBytes(4, 20_000), 0o644),
	)
}

// restartPeers starts peers that need each other, and waits until they serve.
func restartPeers(peers []*harness.Peer) {
	for _, p := range peers {
		p.Up()
	}
	for _, p := range peers {
		p.WaitReady()
	}
}

// wantReplayed checks that p has sent the changes of its journal.
func (d *oldDrive) wantReplayed(p *harness.Peer) {
	d.t.Helper()
	dir := d.unsent[p]
	harness.WantSameTree(d.t, "the journaled changes of "+p.Name(), harness.ReadTree(d.t, p.Path(laterDir, dir)),
		harness.ReadTree(d.t, filepath.Join(d.model, dir)))
}

// writeLater adds a file through p.
func (d *oldDrive) writeLater(p *harness.Peer, name string) {
	d.t.Helper()
	content := seededBytes(uint64(len(name)), 100_000)
	must(d.t, writeSynced(p.Path(laterDir, name), content))
	must(d.t, writeSynced(filepath.Join(d.model, name), content))
}

// checkReturn lets the updated peers work without the absent one. That then returns with its old program, and with the
// new one.
func (d *oldDrive) checkReturn(absent *harness.Peer, present []*harness.Peer) {
	t := d.t
	server := present[0]
	st := server.Status().Cluster
	if st.FormatLevel != level.Floor || !strings.Contains(st.FormatReason, absent.Name()) {
		t.Errorf("without %s: level %d, because %q", absent.Name(), st.FormatLevel, st.FormatReason)
	}
	harness.WantSameTree(t, "without "+absent.Name(), readStored(t, server), d.stored)
	if _, err := os.Stat(server.Path(laterDir, d.unsent[absent], "sub")); !errors.Is(err, os.ErrNotExist) {
		t.Fatalf("the journal of %s was not unsent: %v", absent.Name(), err)
	}
	d.cutLogs(present)

	absent.Up()
	waitUntil(t, "the old program is heard or has ended", func() bool {
		return !absent.IsRunning() || slices.ContainsFunc(server.Status().Peers, func(p admin.PeerStatus) bool {
			return p.Name == absent.Name() && p.State == "alive"
		})
	})
	sleep(3 * time.Second) // time for a snapshot that must not come
	d.writeLater(server, "beside")

	d.Update(absent)

	if absent.CountInLog("snapshot begins") == 0 {
		t.Errorf("%s has caught up without a snapshot", absent.Name())
	}
	d.wantReplayed(absent)
	d.checkUpdated()
}

// cutLogs writes entries until the peers have deleted all segments that their logs have now.
func (d *oldDrive) cutLogs(peers []*harness.Peer) {
	var segments []string
	for _, p := range peers {
		found, err := filepath.Glob(filepath.Join(p.Data, "log", "*.log"))
		if len(found) == 0 {
			d.t.Fatalf("%s has no log: %v", p.Name(), err)
		}
		segments = append(segments, found...)
	}

	var seed uint64
	waitUntil(d.t, "the logs are cut", func() bool {
		for range 20 {
			seed++
			must(d.t, syscall.Setxattr(peers[0].Mount, "user.fill", seededBytes(seed, 3000), 0))
		}
		return !slices.ContainsFunc(segments, func(path string) bool {
			_, err := os.Stat(path)
			return err == nil
		})
	})
}

// checkUpdated lets a new peer join the updated ones, and checks all that the drive has got.
func (d *oldDrive) checkUpdated() {
	t := d.t
	joined := d.AddFrom(d.Peer(1).Token(), "")
	d.WaitHealthy()
	waitUntil(t, "the newest level begins", func() bool { return joined.Status().Cluster.FormatLevel == level.Newest })
	d.writeLater(joined, "by the new peer")

	wantLater := readTreeBelow(t, d.model)
	wantAll := readTreeDetails(t, joined.Mount, true)
	for _, p := range d.Peers() {
		harness.WantSameTree(t, "the old files on "+p.Name(), readStored(t, p), d.stored)
		harness.WantSameTree(t, "the later files on "+p.Name(), readTreeBelow(t, p.Path(laterDir)), wantLater)
		harness.WantSameTree(t, "all details on "+p.Name(), readTreeDetails(t, p.Mount, true), wantAll)
	}

	d.checkTasks(joined)
	if d.release.Level >= level.Safety {
		d.checkHistory(joined)
	} else if keep := joined.Status().Trash.Keep; keep != "off" {
		t.Errorf("the update has set the trash to %s", keep)
	}
	ctlOK(t, joined, "fsck")
}

func (d *oldDrive) checkTasks(p *harness.Peer) {
	tasks := taskClient{d.t, p}
	tasks.mustCtl("task", "cancel", d.blocker)
	for id, want := range d.queued {
		tasks.mustCtl("task", "wait", id)
		if got := tasks.mustCtl("task", "logs", id); got != want {
			d.t.Errorf("task %s has printed %q, want %q", id, got, want)
		}
	}
}

func (d *oldDrive) checkHistory(p *harness.Peer) {
	t := d.t
	harness.WantSameTree(t, "the snapshot", harness.ReadTree(t, p.Path("thesis", ".snapshots", "draft")), d.snapshot)

	ctlOK(t, p, "trash", "restore", p.Path("removed"))
	mustRead(t, p.Path("removed"), seededBytes(6, 70_000))

	// The release has recorded no moves, so the restore may warn that the name could have changed.
	output, code := p.Ctl("restore", p.Path("letter"), "--at", d.betweenSaves, "--yes")
	if code != 0 && (code != 6 || !strings.Contains(output, "its name may have changed")) {
		t.Errorf("restore has exited with code %d: %s", code, output)
	}
	mustRead(t, p.Path("letter"), seededBytes(7, 70_000))
}

// readStored reads p's drive without laterDir.
func readStored(t *testing.T, p *harness.Peer) harness.TreeDigest {
	t.Helper()
	tree := readTreeDetails(t, p.Mount, false)
	maps.DeleteFunc(tree, func(name, _ string) bool { return strings.HasPrefix(name, laterDir) })
	return tree
}

// readTreeBelow is harness.ReadTree without dir itself.
func readTreeBelow(t *testing.T, dir string) harness.TreeDigest {
	t.Helper()
	tree := harness.ReadTree(t, dir)
	delete(tree, ".")
	return tree
}
