package meta_test

import (
	"fmt"
	"strings"
	"testing"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/net/testenv"
)

const (
	tombstoneTree = "mkdir 755 top; mkdir 755 top/d; touch 644 top/d/f; symlink 777 top/d/l; mkdir 700 top/private;"
	saveByRename  = "touch 644 top/d/new; mv top/d/new top/d/f;"
	saveAside     = "mv top/d/f top/d/f~; then touch 644 top/d/f; then rm top/d/f~;"
	saveAfterRm   = "rm top/d/f; touch 644 top/d/f;"
	moveToPrivate = "mv top/d/f top/private/f;"
)

// followingPruner prunes a drive as the leader does: after its first pass, it judges only what has changed.
type followingPruner struct {
	d       *closingDrive
	tracker meta.SnapshotChangeTracker
	pruner  meta.HistoryPruner
}

func (d *closingDrive) newPruner() *followingPruner {
	p := &followingPruner{d: d}
	d.Machine().Subscribe(&p.tracker)
	p.prune()
	return p
}

// prune runs passes until one changes nothing, and returns how many keys they have read.
func (p *followingPruner) prune() (reads int) {
	for count := uint64(0); count != p.tracker.Count(); {
		count = p.tracker.Count()
		p.pruner.Follow(&p.tracker)
		reads += p.d.prunePass(&p.pruner)
	}
	return reads
}

func (d *closingDrive) prunePass(pruner *meta.HistoryPruner) (reads int) {
	for done := false; !done; {
		v := metatest.CountingView(d.Machine(), &reads)
		op, last, err := pruner.Next(v)
		v.Close()
		d.must(err)
		for r := (meta.Result{More: !op.Empty()}); r.More; {
			r, err = d.Apply(d.t.Context(), op)
			d.must(err)
		}
		done = last
	}
	return reads
}

// countKeys counts the keys of the metadata with a prefix: "It" for tombstones, and "I" for all their keys.
func (d *closingDrive) countKeys(prefix string) (n int) {
	r, _ := d.Machine().At(0)
	defer r.Close()
	d.must(r.Scan(append([]byte{state.TagMeta}, prefix...), nil, func(_, _ []byte) bool {
		n++
		return true
	}))
	return n
}

func TestTombstonesKeepDeletedFilesClosed(t *testing.T) {
	const replaceLink = "symlink 777 top/d/new; mv top/d/new top/d/l;"
	for _, c := range []struct {
		name, path, script string
		closed             bool
	}{
		{"closed, deleted", "f", "chmod 600 top/d/f; rm top/d/f", true},
		{"closed, discarded", "f", "chmod 600 top/d/f; discard top/d/f", true},
		{"closed by an ACL, deleted", "f", "deny top/d/f; rm top/d/f", true},
		{"closed, replaced by a public file", "f", "chmod 600 top/d/f;" + saveByRename, true},
		{"moved, deleted", "f", moveToPrivate + "rm top/private/f", true},
		{"moved, replaced", "f", moveToPrivate + "touch 644 top/new; mv top/new top/private/f", true},
		{"moved to a new directory, deleted with it", "f", "mkdir 700 p; mv top/d/f p/f; rm p/f; rmdir p", true},
		{"moved two levels down, deleted with both", "f",
			"mkdir 700 p; mkdir 755 p/q; mv top/d/f p/q/f; rm p/q/f; rmdir p/q; rmdir p", true},
		{"moved, deleted, last directory closed", "f", "mkdir 755 p; mv top/d/f p/f; rm p/f; chmod 700 p", true},
		{"last link was private", "f", "ln top/d/f top/private/f; rm top/d/f; rm top/private/f", true},
		{"directory closed, deleted", "f", "chmod 700 top/d; rm top/d/f; rm top/d/l; rmdir top/d", true},
		{"listing closed, deleted", ".", "chmod 711 top/d; rm top/d/f; rm top/d/l; rmdir top/d", true},

		{"saved by rename, moved", "f", saveByRename + saveByRename + moveToPrivate, true},
		{"saved aside, moved", "f", saveAside + saveAside + moveToPrivate, true},
		{"saved after removal, moved", "f", saveAfterRm + saveAfterRm + moveToPrivate, true},
		{"saved by exchange, moved", "f",
			"touch 644 top/d/new; swap top/d/new top/d/f; then rm top/d/new;" + moveToPrivate, true},
		{"saved with a backup, moved", "f",
			"mv top/d/f top/d/f~; then touch 644 top/d/f;" + moveToPrivate + "rm top/d/f~", true},
		{"saved, closed, deleted", "f", saveByRename + "chmod 600 top/d/f; rm top/d/f", true},
		{"closed between saves", "f", saveByRename + "chmod 600 top/d/f;" + saveByRename + saveByRename, true},
		{"saved, moved, deleted", "f", saveByRename + moveToPrivate + "rm top/private/f", true},
		{"link replaced, moved", "l", replaceLink + replaceLink + "mv top/d/l top/private/l", true},
		{"link created again, moved", "l", "rm top/d/l; symlink 777 top/d/l; mv top/d/l top/private/l", true},

		{"deleted", "f", "rm top/d/f", false},
		{"closed, opened, deleted", "f", "chmod 600 top/d/f; chmod 644 top/d/f; rm top/d/f", false},
		{"moved, deleted, directory opened", "f", moveToPrivate + "rm top/private/f; chmod 755 top/private", false},
		{"moved to a public directory, deleted with it", "f", "mkdir 755 p; mv top/d/f p/f; rm p/f; rmdir p", false},
		{"saved in all ways", "f", saveByRename + saveAside + saveAfterRm, false},
		{"successor moved and moved back", "f", saveByRename + moveToPrivate + "mv top/private/f top/f", false},
		{"name taken by another type", "f", "rm top/d/f; mkdir 700 top/d/f", false},
		{"link replaced", "l", replaceLink, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newClosingDrive(t, level.Newest)
			d.run(tombstoneTree + "snapshot top/s")
			file := d.stat("top/.snapshots/s/d/" + c.path)
			pruner := d.newPruner()

			d.run(c.script)
			d.requireClosed(file, c.closed)

			pruner.prune()
			d.requireClosed(file, c.closed)

			d.run("drop top/s")
			pruner.prune()
			if n := d.countKeys("I"); n != 0 {
				t.Errorf("%d keys of tombstones outlive the last snapshot", n)
			}
		})
	}
}

func TestFilesDeletedBeforeTheLevelKeepTheirRule(t *testing.T) {
	d := newClosingDrive(t, level.SafeDefaults)
	d.run(tombstoneTree + "touch 644 top/d/g; snapshot top/s; chmod 600 top/d/f; chmod 600 top/d/g; rm top/d/f")
	if n := d.countKeys("I"); n != 0 {
		t.Errorf("%d keys of tombstones below their level", n)
	}

	_, err := d.Propose(state.Encode(state.RaiseFormatLevel{Level: level.Cooperation}))
	d.must(err)
	d.run("rm top/d/g; rm top/d/l; rmdir top/d")

	d.requireClosed(d.stat("top/.snapshots/s/d/f"), false)
	d.requireClosed(d.stat("top/.snapshots/s/d/g"), true)
}

func TestNoTombstonesWithoutSnapshots(t *testing.T) {
	d := newClosingDrive(t, level.Newest)

	d.run(tombstoneTree + saveByRename + "snapshot top/s; drop top/s;" + saveAfterRm)

	if n := d.countKeys("I"); n != 0 {
		t.Errorf("%d keys of tombstones, want none", n)
	}
}

func TestRestoredFileFollowsItsPresentRights(t *testing.T) {
	d := newClosingDrive(t, level.Newest)
	d.run(tombstoneTree + "trash .; snapshot top/s; chmod 600 top/d/f; rm top/d/f")
	file := d.stat("top/.snapshots/s/d/f")
	key := meta.TrashKey{Keep: 1 << 20, Index: d.Machine().Applied()}
	d.requireClosed(file, true)

	to := meta.NameInDir{Dir: d.stat("top").Ino, Name: "back"}
	_, err := d.Apply(t.Context(), meta.RestoreFromTrash{Names: []meta.RestoreTarget{{Key: key, To: to}}})
	d.must(err)
	d.run("chmod 644 top/back")
	d.requireClosed(file, false)

	d.run("rm top/back")
	d.requireClosed(file, false)

	d.run("drop top/s")
	d.newPruner()
	if n := d.countKeys("I"); n != 0 {
		t.Errorf("%d keys of tombstones outlive the last snapshot", n)
	}
}

func TestPruningKeepsOnlyTombstonesThatSnapshotsReach(t *testing.T) {
	d := newClosingDrive(t, level.Newest)
	d.run(tombstoneTree + "touch 644 outside; snapshot top/s; mkdir 700 p; mv top/d/f p/f; rm p/f; rmdir p; rm outside")
	for i := range 600 { // more than one op drops
		d.run(fmt.Sprintf("mkdir 755 t%d; touch 644 t%[1]d/f; rm t%[1]d/f; rmdir t%[1]d", i))
	}

	d.newPruner()

	if n := d.countKeys("It"); n != 2 {
		t.Errorf("%d tombstones, want those of the file and its last directory", n)
	}
}

func TestSavesLeaveNoChainOfTombstones(t *testing.T) {
	otherMode := "touch 664 top/d/new; mv top/d/new top/d/f;"
	for _, save := range []string{saveByRename, saveAside, saveAfterRm, saveByRename + otherMode} {
		d := newClosingDrive(t, level.Newest)
		d.run(tombstoneTree + "snapshot top/s")
		pruner := d.newPruner()

		d.run(strings.Repeat(save, 50) + moveToPrivate)
		pruner.prune()

		if n := d.countKeys("It"); n != 1 {
			t.Errorf("%s has left %d tombstones, want 1", save, n)
		}
		d.requireClosed(d.stat("top/.snapshots/s/d/f"), true)
	}
}

func TestPruningReadsOnlyNewTombstones(t *testing.T) {
	const files = 300
	d := newClosingDrive(t, level.Newest)
	d.run(tombstoneTree)
	for i := range files {
		d.run(fmt.Sprintf("touch 644 top/%d", i))
	}
	d.run("snapshot top/s")
	for i := range files {
		d.run(fmt.Sprintf("rm top/%d", i))
	}
	pruner := d.newPruner()

	d.run("touch 644 temporary; rm temporary")
	reads := pruner.prune()

	if reads > files/3 {
		t.Errorf("%d keys were read", reads)
	}
	if n := d.countKeys("It"); n != files {
		t.Errorf("%d tombstones, want %d", n, files)
	}
}

// After pruning, the history of the name a/f has the file from b, although no snapshot has it there.
func TestFileThatHadANameOnlyBetweenSnapshotsGetsNoHeirThere(t *testing.T) {
	d := newClosingDrive(t, level.Newest)
	d.run("mkdir 755 top; mkdir 755 top/b; touch 644 top/b/f; snapshot top/s")
	file := d.stat("top/.snapshots/s/b/f")
	d.run("mkdir 755 top/a; touch 644 top/a/f; swap top/a/f top/b/f")
	d.newPruner().prune()

	d.run("mv top/a/f top/b/f; rm top/b/f; touch 600 top/a/f; rm top/a/f")

	d.requireClosed(file, false)
}

// Two drives get the same random commands, and only one of them is pruned.
func TestPruningOfTombstonesChangesNoVerdict(t *testing.T) {
	rng := testenv.Rand(t)
	pick := func(list ...string) string { return list[rng.IntN(len(list))] }
	for range testenv.ByTier(20, 200, 2000) {
		pruned, whole := newClosingDrive(t, level.Newest), newClosingDrive(t, level.Newest)
		var history string
		run := func(script string) {
			history += script + ";"
			pruned.run(script)
			whole.run(script)
		}
		run("mkdir 755 top; mkdir 755 top/a; mkdir 755 top/b; touch 644 top/a/f; touch 644 top/b/f; snapshot top/s")
		files := []meta.Inode{whole.stat("top/.snapshots/s/a/f"), whole.stat("top/.snapshots/s/b/f")}
		pruner := pruned.newPruner()

		for range 15 { // each step ends with a file f in both directories
			dir := pick("top/a", "top/b")
			create := "touch " + pick("644", "644", "664", "444", "604", "644", "644", "600")
			mode := pick("755", "755", "751", "700")
			run(strings.NewReplacer("DIR", dir, "CREATE", create, "MODE", mode).Replace(pick(
				"CREATE DIR/new; mv DIR/new DIR/f",
				"mv DIR/f DIR/f~; then CREATE DIR/f; then rm DIR/f~",
				"mv DIR/f DIR/f~; then CREATE DIR/f; rm DIR/f~",
				"rm DIR/f; CREATE DIR/f",
				"mv top/a/f top/b/f; CREATE top/a/f",
				"swap top/a/f top/b/f",
				"mkdir MODE p; mv DIR/f p/f; rm p/f; rmdir p; CREATE DIR/f",
				"rm DIR/f; rmdir DIR; mkdir MODE DIR; CREATE DIR/f",
				"chmod MODE DIR",
			)))
			if rng.IntN(3) == 0 {
				pruner.prune()
			}
			for _, file := range files {
				if got, want := pruned.isClosed(closingReader, file), whole.isClosed(closingReader, file); got != want {
					t.Fatalf("inode %d is closed: %v, but without pruning: %v, after %s", file.Ino, got, want, history)
				}
			}
		}

		run("drop top/s")
		pruner.prune()
		if n := pruned.countKeys("I"); n != 0 {
			t.Fatalf("%d keys of tombstones are left after %s", n, history)
		}
	}
}
