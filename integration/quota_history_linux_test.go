package integration

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"dfs/cluster/admin"
	"dfs/integration/harness"
	"dfs/net/testenv"
)

func (fx clusterFixture) quotaHistory(peer int) (history admin.QuotaHistory) {
	fx.t.Helper()
	if code := fx.Peer(peer).CtlJSON(&history, "quota", "list", "--history"); code != 0 {
		fx.t.Fatalf("exit code %d", code)
	}
	return history
}

// Carl stays within his quota, and fills the drive by rewriting a file between snapshots.
func TestQuotaHistoryAttributesSnapshotSpace(t *testing.T) {
	testenv.NeedAll(t, "it fills two disks")
	harness.Parallel(t)
	c := startSmallDiskCluster(t, 2)
	fx := clusterFixture{c.Cluster, t}
	p := c.Peer(1)

	for _, name := range []string{"ann", "carl"} {
		fx.must(os.Mkdir(p.Path(name), 0o755))
		fx.ctl(1, 0, "", "quota", "set", p.Path(name), "bytes=30M")
	}

	// Ann's removed file lives on in a copy, so only the file outside of the quotas is history.
	fx.save(p.Path("ann", "original"), seededBytes(100, 8*mib))
	fx.save(p.Path("loose"), seededBytes(101, 4*mib))
	harness.Shell(t, p.Mount, "cp ann/original ann/copy; sync ann/copy")
	fx.ctl(1, 0, "", "snapshot", "create", p.Mount, "s0")
	fx.must(os.Remove(p.Path("ann", "original")), os.Remove(p.Path("loose")))

	for peer := 1; peer <= 2; peer++ {
		c.leaveFree(peer, 256*mib+54*mib+70*mib) // for the log, for compaction, for data
	}

	snapshots := []string{"s0"}
	for i := 1; ; i++ {
		err := writeSynced(p.Path("carl", "file"), seededBytes(uint64(i), 12*mib))
		if errors.Is(err, syscall.ENOSPC) {
			break
		}
		fx.must(err)
		snapshots = append(snapshots, fmt.Sprint("s", i))
		fx.ctl(1, 0, "", "snapshot", "create", p.Mount, snapshots[i])
	}
	waitUntil(t, "the alert names the command", func() bool {
		out, _ := c.Peer(2).Ctl("events")
		return strings.Contains(out, "dfsctl quota list --history")
	})

	history := fx.quotaHistory(2)
	ann, carl := history.Directories[0], history.Directories[1]
	if *ann.HistoryBytes != 0 || ann.Bytes != 8*mib || carl.Bytes > 12*mib || history.History.OutsideBytes != 4*mib ||
		*carl.HistoryBytes < int64(len(snapshots)-2)*12*mib || history.History.Bytes != *carl.HistoryBytes+4*mib {
		t.Fatalf("%d snapshots: %+v, Ann %d, Carl %d", len(snapshots), history, *ann.HistoryBytes, *carl.HistoryBytes)
	}
	out, _ := p.Ctl("quota", "list", "--history")
	t.Log("\n" + out)
	if !strings.Contains(strings.Join(strings.Fields(out), " "), "(outside any quota) - 4.2 MB") {
		t.Error("the row for the rest is missing")
	}

	// Each peer has one copy of everything.
	storedBytes := func() int64 {
		status := p.Status()
		i := slices.IndexFunc(status.Peers, func(s admin.PeerStatus) bool { return s.Name == p.Name() })
		return status.Peers[i].StoredBytes
	}

	awaitStored := func(what string, want int64) int64 {
		var got int64
		eventually(t, what, func() error {
			if got = storedBytes(); got < want || got > want+want/16 { // checksums take room, too
				return fmt.Errorf("%d bytes are stored, want about %d", got, want)
			}
			return nil
		})
		return got
	}

	before := awaitStored("files and history are all", ann.Bytes+carl.Bytes+history.History.Bytes)
	fx.ctl(1, 0, "", append([]string{"snapshot", "remove", p.Mount}, snapshots...)...)
	fx.ctl(1, 0, "", "trash", "empty", p.Path("carl", "file"), "--yes") // the old contents of a failed save need that
	fx.ctl(1, 0, "", "trash", "empty", p.Mount, "--yes")
	after := awaitStored("the room of the history is back", ann.Bytes+carl.Bytes)
	t.Logf("%d bytes were history, and %d came back", history.History.Bytes, before-after)
	if remaining := fx.quotaHistory(1).History.Bytes; remaining != 0 {
		t.Errorf("%d bytes of history are left", remaining)
	}
}

// A file manager moves files out of their quotas, into either kind of trash.
func TestQuotaHistoryListsDesktopTrash(t *testing.T) {
	testenv.Need(t, testenv.OtherUsers)
	harness.NeedProgram(t, "gio", "libglib2.0-bin")
	harness.Parallel(t)
	fx := clusterFixture{harness.Start(t, 2, harness.Options{}), t}
	p := fx.Peer(1)
	fx.must(os.Chmod(filepath.Dir(t.TempDir()), 0o755), os.Chmod(p.Mount, 0o777))

	fillTrash := func(name string, uid, mibs int) {
		fx.must(os.Mkdir(p.Path(name), 0o700), os.Chown(p.Path(name), uid, uid))
		fx.ctl(1, 0, "", "quota", "set", p.Path(name), "bytes=3M")
		harness.Shell(t, p.Path(name), `exec setpriv --reuid $0 --regid $0 --clear-groups env -i HOME=/ sh -ec '
			for i in $(seq $0); do head -c 2M /dev/urandom >$i; gio trash $i; done' $1`,
			fmt.Sprint(uid), fmt.Sprint(mibs/2))
	}

	fillTrash("ann", 70001, 2)
	harness.Shell(t, p.Mount, "mkdir -m 1777 .Trash; ln -s ann .Trash-5; mkdir .Trash/6 .Trash-x; seq 9 >.Trash-x/f")
	fillTrash("carl", 70002, 6)

	history := fx.quotaHistory(2)
	var got []string
	for _, d := range history.History.DesktopTrash {
		got = append(got, fmt.Sprint(d.Path, " ", d.UID, " ", d.Bytes/mib))
	}
	if want := []string{"/.Trash/70002 70002 6", "/.Trash-70001 70001 2"}; !slices.Equal(got, want) ||
		history.Directories[1].Bytes != 0 || history.History.Bytes >= mib {
		t.Fatalf("%q, want %q: %+v", got, want, history)
	}
	fx.ctl(1, 0, "/.Trash/70002", "quota", "list", "--history")
	if out, _ := p.Ctl("--json", "quota", "list"); strings.Contains(out, "history") {
		t.Errorf("without the flag: %s", out)
	}

	// Root of an ordinary member is nobody on the drive.
	fx.ctl(1, 0, "", "peer", "role", fx.Peer(2).Name(), "user")
	waitUntil(t, "the trash of others is hidden", func() bool {
		h := fx.quotaHistory(2).History
		return len(h.DesktopTrash) == 0 && h.Unlisted == 2
	})
	fx.ctl(2, 0, "you may not list 2 folders", "quota", "list", "--history")
}
