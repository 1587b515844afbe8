package delegate_test

import (
	"testing"

	"dfs/blockstore/disk"
	"dfs/fs/delegate"
	"dfs/fs/delegate/journal"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// countUnsent counts the changes that the journal in dir has and the log lacks.
func (m *mountFixture) countUnsent(dir string, boot disk.MountID) delegate.UnsentCounts {
	m.t.Helper()
	_, leftovers, err := journal.Open(dir, 99, journal.Options{Boot: fixedBoot(boot)})
	if err != nil {
		m.t.Fatal(err)
	}

	kv, index := m.log.Newest()
	v := meta.NewView(kv, index)
	defer v.Close()
	skip, err := vfs.RevokedRecords(leftovers, v)
	if err != nil {
		m.t.Fatal(err)
	}
	counts, err := delegate.CountUnsent(kv, leftovers, m.fs, skip)
	if err != nil {
		m.t.Fatal(err)
	}
	return counts
}

// Changes and closed files count as unsent until the log has them.
func TestUnsentRecordsAreCounted(t *testing.T) {
	dir := t.TempDir()
	mount := newMount(t, dir)
	tree := mount.startJournaledTree(t)
	mkdir(t, tree, "before")
	mount.fs.FlushAll(t.Context())
	if err := mount.manager.WaitLogged(t.Context()); err != nil {
		t.Fatal(err)
	}
	if counts := mount.countUnsent(dir, "this"); counts != (delegate.UnsentCounts{}) {
		t.Errorf("everything was sent: %+v", counts)
	}

	mount.log.freeze()
	full := mount.fillDrive()
	defer func() { // so that the cleanup need not wait for a timeout
		full.Store(false)
		mount.log.setPaused(false)
	}()
	mkdir(t, tree, "later")
	writeFile(t, tree, "f", "closed")
	writeFile(t, tree, "f", "closed again")
	writeFile(t, tree, "g", "too")

	if counts := mount.countUnsent(dir, "this"); counts.Files != 2 || counts.Ops < 3 || counts.Unknown {
		t.Errorf("a directory and two files were not sent: %+v", counts)
	}
	if counts := mount.countUnsent(dir, "another"); !counts.Unknown {
		t.Errorf("a journal from before a restart of the machine may have had more: %+v", counts)
	}
}
