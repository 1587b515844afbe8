package meta_test

import (
	"fmt"
	"strings"
	"testing"

	"dfs/blockstore/kv"
	"dfs/blockstore/kv/mem"
	"dfs/cluster/level"
)

// readCountingStore counts the reads of transactions: each Get, each Scan and each key that a Scan visits.
type readCountingStore struct {
	kv.Store
	reads int
}

func (s *readCountingStore) Begin(version uint64) kv.Txn {
	return readCountingTxn{s.Store.Begin(version), &s.reads}
}

type readCountingTxn struct {
	kv.Txn
	reads *int
}

func (t readCountingTxn) Get(key []byte) ([]byte, bool, error) {
	*t.reads++
	return t.Txn.Get(key)
}

func (t readCountingTxn) Scan(prefix, from []byte, fn func(k, v []byte) bool) error {
	*t.reads++
	return t.Txn.Scan(prefix, from, func(k, v []byte) bool {
		*t.reads++
		return fn(k, v)
	})
}

func TestReadsOfOpsDoNotGrowWithCopiesInSnapshots(t *testing.T) {
	const build = "mkdir 770 d; mkdir 770 d/a; mkdir 770 d/a/b; touch 660 d/a/b/f;"
	const clean = "rm d/a/b/f; rmdir d/a/b; rmdir d/a; rmdir d;"
	scripts := []string{
		"touch 660 d/a/b/new; mv d/a/b/new d/a/b/g; rm d/a/b/g",
		"mkdir 770 d/a/b/new; mv d/a/b/new d/a/g; rmdir d/a/g",
		"touch 660 d/a/b/new; mv d/a/b/new d/a/b/f",
		"rm d/a/b/f; rmdir d/a/b; rmdir d/a",
	}
	readsWith := func(copies int) (reads []int) {
		store := &readCountingStore{Store: mem.New()}
		d := newClosingDriveOn(t, store, level.Newest)
		d.run(build)
		for i := range copies {
			d.run(fmt.Sprintf("snapshot s%d;", i) + clean + build)
		}
		d.run("snapshot last")

		for _, script := range scripts {
			before := store.reads
			d.run(script)
			reads = append(reads, store.reads-before)
		}
		return reads
	}

	few, many := readsWith(2), readsWith(60)

	for i, script := range scripts {
		if many[i] > few[i] {
			t.Errorf("%s: %d reads with 60 copies, but %d with 2", script, many[i], few[i])
		}
	}
}

func TestHeirIsRecordedUnderEachNameInSnapshots(t *testing.T) {
	const link = "touch 644 top/d/x; ln top/d/x top/d/f;"
	for _, c := range []struct{ name, before, removal string }{
		{"renamed", "touch 644 top/d/f", "mv top/d/f top/d/g; rm top/d/g"},
		{"renamed to another case", "touch 644 top/d/f", "mv top/d/f top/d/F; rm top/d/F"},
		{"renamed between snapshots", "touch 644 top/d/e; snapshot top/first; mv top/d/e top/d/f",
			"mv top/d/f top/d/g; snapshot top/last; mv top/d/g top/d/h; rm top/d/h"},
		{"second link", link, "rm top/d/f; rm top/d/x"},
		{"remaining link, renamed", link + "rm top/d/x", "mv top/d/f top/d/g; rm top/d/g"},
		{"replaced", "touch 644 top/d/f", "touch 644 top/n; mv top/n top/d/f; rm top/d/f"},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newClosingDrive(t, level.Newest)
			d.run("mkdir 755 top; mkdir 755 top/d;" + c.before + "; snapshot top/s")
			file := d.stat("top/.snapshots/s/d/f")

			d.run(c.removal + "; rmdir top/d; mkdir 755 top/d; touch 600 top/d/f; rm top/d/f")

			d.requireClosed(file, true)
		})
	}
}

// The index is in the order of hashes, so it takes several modes to put that of the heir both first and last.
func TestHeirIsRecordedIfOnlySomePredecessorsHadItsPermissions(t *testing.T) {
	for _, mode := range []string{"600", "640", "660", "400"} {
		d := newHeirDrive(t, level.Newest)
		replace := replacements["removed, created"]

		// The first copy is deleted before the original, which therefore does not get its permissions.
		d.run(strings.ReplaceAll("mv top/d top/old;"+makeTree("top/d")+"chmod MODE top/d/sub/f; snapshot top/s2;"+
			replace+removeTree("top/old")+"chmod MODE top/d/sub/f; rm top/d/sub/f", "MODE", mode))

		d.requireClosed(d.stat("top/.snapshots/s/d/sub/f"), true)
	}
}
