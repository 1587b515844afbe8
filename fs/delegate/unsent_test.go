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
func (r *mountFixture) countUnsent(dir string, boot disk.MountID) delegate.UnsentCounts {
	r.t.Helper()
	_, left, err := journal.Open(dir, 99, journal.Options{Boot: fixedBoot(boot)})
	if err != nil {
		r.t.Fatal(err)
	}

	kv, index := r.log.Newest()
	v := meta.NewView(kv, index)
	defer v.Close()
	skip, err := vfs.RevokedRecords(left, v)
	if err != nil {
		r.t.Fatal(err)
	}
	u, err := delegate.CountUnsent(kv, left, r.fs, skip)
	if err != nil {
		r.t.Fatal(err)
	}
	return u
}

// Changes and closed files count as unsent until the log has them.
func TestUnsentRecordsAreCounted(t *testing.T) {
	dir := t.TempDir()
	r := newMount(t, dir)
	tree := r.startJournaledTree(t)
	mkdir(t, tree, "before")
	r.fs.FlushAll(t.Context())
	if err := r.manager.WaitLogged(t.Context()); err != nil {
		t.Fatal(err)
	}
	if u := r.countUnsent(dir, "this"); u != (delegate.UnsentCounts{}) {
		t.Errorf("everything was sent: %+v", u)
	}

	r.log.freeze()
	full := r.fillDrive()
	defer func() { // the end need not wait until it gives up
		full.Store(false)
		r.log.setPaused(false)
	}()
	mkdir(t, tree, "later")
	writeFile(t, tree, "f", "closed")
	writeFile(t, tree, "f", "closed again")
	writeFile(t, tree, "g", "too")

	if u := r.countUnsent(dir, "this"); u.Files != 2 || u.Ops < 3 || u.Unknown {
		t.Errorf("a directory and two files were not sent: %+v", u)
	}
	if u := r.countUnsent(dir, "another"); !u.Unknown {
		t.Errorf("a journal from before a restart of the machine may have had more: %+v", u)
	}
}
