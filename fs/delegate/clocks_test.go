package delegate_test

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"dfs/cluster/level"
	"dfs/fs/delegate/journal"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/fs/writeback"
	"dfs/net/fault"
	"dfs/net/wire"
)

// A replay and a late batch keep another mount's chmod, and lose none of their own, whatever that mount's clock says.
func TestLateChmodsIgnoreClockSkew(t *testing.T) {
	for _, skew := range []time.Duration{-5 * time.Second, 5 * time.Second} {
		for _, crash := range []bool{true, false} {
			t.Run(fmt.Sprint(skew, ", crash ", crash), func(t *testing.T) { checkLateChmods(t, skew, crash) })
		}
	}
}

func checkLateChmods(t *testing.T, skew time.Duration, crash bool) {
	dir := t.TempDir()
	ctx := t.Context()
	mount := newMount(t, dir)
	tree := mount.startJournaledTree(t)
	names := []string{"secret", "written", "renamed", "plain"}
	must(t, tree.Mkdir("dir"))
	for _, name := range names {
		writeFile(t, tree, name, "old")
	}
	mount.fs.FlushAll(ctx)

	mount.log.freeze()
	writtenIno := inoOf(t, tree, "written")
	now := meta.Time(time.Now().UnixNano())
	_, err := mount.manager.Apply(ctx, meta.Commit{
		Ino:   writtenIno,
		End:   9,
		Time:  now,
		Attrs: meta.SetAttr{Ino: writtenIno, Mask: meta.SetMode, Mode: 0o664, Time: now},
	})
	must(t, err)
	for _, name := range append(names, "dir") {
		must(t, tree.Chmod(name, 0o640))
	}

	_, err = mount.log.Local.Apply(ctx, meta.EndDelegation{Session: mount.log.Session()})
	must(t, err)
	otherLog, err := mount.log.Local.Join(77, 1)
	must(t, err)
	other := subtree{fstest.Paths(newPlainFS(otherLog, mount.blocks,
		vfs.Options{Now: func() time.Time { return time.Now().Add(skew) }})), "own"}
	for name, mode := range map[string]uint32{"secret": 0o600, "written": 0o600, "dir": 0o700} {
		_, err := otherLog.Apply(ctx, meta.SetAttr{
			Ino:  inoOf(t, other, name),
			Mask: meta.SetMode,
			Mode: mode,
			Time: meta.Time(time.Now().Add(skew).UnixNano()),
		})
		must(t, err)
	}
	must(t, other.Rename("renamed", "moved"))

	if crash {
		successor := mount.startSuccessor(dir)
		replayJournal(t, successor, successor.leftovers)
	} else {
		mount.log.setPaused(false)
		mount.fs.LoseDelegations()
		mount.fs.FlushAll(ctx)
		_ = mount.manager.WaitLogged(ctx) // it may report the refusals
	}

	for name, want := range map[string]uint32{
		"dir":     0o700,
		"secret":  0o600,
		"written": 0o600,
		"moved":   0o640,
		"plain":   0o640,
	} {
		if st, err := other.Stat(name); err != nil || st.Perm != want {
			t.Errorf("%s has mode %o, want %o (%v)", name, st.Perm, want, err)
		}
	}

	if got := readText(t, other, "written"); len(got) != 9 {
		t.Errorf("the late write is lost: %q", got)
	}
}

// Changes from before a mount has acquired a file do not count against it, but those of a later holder do.
func TestLateChmodYieldsOnlyToALaterHolder(t *testing.T) {
	mount := newMount(t, "")
	firstLog := mount.log.Local
	secondLog, err := firstLog.Join(77, 1)
	must(t, err)
	applyOps := func(l meta.Store, ops ...meta.Op) (res meta.Result) {
		for _, op := range ops {
			res, err = l.Apply(t.Context(), op)
			must(t, err)
		}
		return res
	}
	ino := applyOps(secondLog, meta.Create{Dir: meta.Root, Name: "f", Type: meta.File, Time: 1}).Inode.Ino
	acquire := meta.AcquireDelegations{Inos: []meta.Ino{ino}}
	chmod := meta.SetAttr{Ino: ino, Mask: meta.SetMode, Time: 1}

	applyLateChmod := func(n uint64, wantRefused int) {
		t.Helper()
		failures, err := secondLog.ApplyBatch(meta.Batch{For: 77, Upto: n, Ops: []meta.Op{chmod}})
		if err != nil || len(failures) != wantRefused {
			t.Errorf("%v, %v; want %d refusals", failures, err, wantRefused)
		}
	}

	applyOps(firstLog, chmod)
	applyOps(secondLog, acquire, meta.EndDelegation{Session: 77})
	applyLateChmod(1, 0)
	applyOps(firstLog, acquire, chmod, meta.EndDelegation{Session: firstLog.Session()})
	applyLateChmod(2, 1)
}

// intentOf returns the record with which mounts before level.Homes announced a commit.
func intentOf(commit meta.Commit) journal.Record {
	last := commit.Extents[len(commit.Extents)-1]
	body := wire.AppendUint(nil, uint64(commit.Ino))
	body = wire.AppendUint(body, commit.Record)
	body = wire.AppendInt(body, last.Off)
	body = wire.AppendUint(body, uint64(last.Span.First))
	return journal.Record{Kind: writeback.KindIntent, Body: append(body, last.Span.Extent[:]...)}
}

// The daemon dies between a commit and the revocation of the record that it completes.
func TestReplaySkipsRecordSupersededByACommit(t *testing.T) {
	for _, format := range []uint32{level.Safety, level.Newest} {
		dir := t.TempDir()
		ctx := t.Context()
		mount := newMountAtLevel(t, dir, format)
		mount.startJournaledTree(t)
		fs := mount.newFS() // without flushes in the background
		tree := subtree{fstest.Paths(fs), "own"}

		laterText := strings.Repeat("later", 200)
		writeFile(t, tree, "f", "closed")
		ino := inoOf(t, tree, "f")
		opened, err := fs.Open(ctx, ino, vfs.OpenMode{Write: true})
		must(t, err)
		_, err = fs.Write(ctx, opened.Handle, 0, []byte(laterText), false)
		must(t, err)

		mount.manager.MarkEnding(ino) // so the commit is not journaled
		var leftovers []journal.Leftover
		mount.log.mu.Lock()
		mount.log.failCommit = func(commit meta.Commit) error {
			leftovers = mount.readLeftovers(dir)
			if format < level.Homes {
				leftovers[0].Records = append(leftovers[0].Records, intentOf(commit))
				commit.Record = 0
			}
			_, err := mount.log.Local.Apply(ctx, commit)
			return cmp.Or(err, error(fault.Closed))
		}
		mount.log.mu.Unlock()

		if err := fs.Flush(ctx, opened.Handle); !errors.Is(err, fault.Closed) {
			t.Fatalf("the flush returns %v, want the daemon's end", err)
		}
		replayJournal(t, mount.startSuccessor(""), leftovers)

		if got := readText(t, mount.otherMount(), "f"); leftovers == nil || got != laterText {
			t.Errorf("level %d: %.20q after the replay of %d journals", format, got, len(leftovers))
		}
	}
}
