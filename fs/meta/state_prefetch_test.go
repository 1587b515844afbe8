package meta

import (
	"bytes"
	"fmt"
	"testing"

	"dfs/blockstore/kv/mem"
	"dfs/cluster/state"
	"dfs/net/testenv"
)

// getCountingTx counts the reads of single keys.
type getCountingTx struct {
	state.Tx
	gets int
}

func (c *getCountingTx) Get(key []byte) ([]byte, bool, error) {
	c.gets++
	return c.Tx.Get(key)
}

// Reading ahead changes no answer, however the wanted keys lie among the others, and whatever is written after it.
func TestReadAheadChangesNoAnswer(t *testing.T) {
	rng := testenv.PCG(t, 1, 2)
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}

	for _, tc := range []struct {
		stored, wanted int // of 1,000 keys
		wantNoGets     bool
	}{{0, 100, true}, {100, 900, true}, {900, 500, true}, {1000, 40, false}} {
		plain := mem.New().Begin(1)
		for _, i := range rng.Perm(1000)[:tc.stored] {
			check(plain.Set(inodeKey(Ino(i)), make([]byte, i%3)))
		}
		var keys [][]byte
		for _, i := range rng.Perm(1000)[:tc.wanted] {
			keys = append(keys, inodeKey(Ino(i)))
		}

		counting := &getCountingTx{Tx: plain}
		applier := newOpApplier(counting, state.ProposalContext{})
		check(applier.prefetch(keyPrefix('i'), keys))
		tx := applier.history.Tx

		requireSameAnswers := func() {
			for _, k := range keys {
				got, exists, err := tx.Get(k)
				if want, wantExists, _ := plain.Get(k); err != nil || exists != wantExists || !bytes.Equal(got, want) {
					t.Fatalf("%+v: %x is %x, %t (%v), want %x, %t", tc, k, got, exists, err, want, wantExists)
				}
			}
		}
		requireSameAnswers()
		if tc.wantNoGets != (counting.gets == 0) {
			t.Errorf("%+v: %d single reads", tc, counting.gets)
		}

		for i, k := range keys {
			if i%2 == 0 {
				check(tx.Set(k, []byte("new")))
			} else {
				check(tx.Delete(k))
			}
		}
		requireSameAnswers()
		plain.Close()
	}
}

// The directories of a large tree are removed in another order than they were created, so the inodes of consecutive
// entries form groups that lie far apart.
func TestTrashPrefetchReadsDistantGroupsOfInodes(t *testing.T) {
	d := newTrashDrive(t)
	const groupFiles = prefetchKeysMin
	const files = (prefetchSkipMax + 4) * groupFiles
	for i := range files {
		d.write(d.createFile(fmt.Sprint(i)), d.newExtent(0, 1, 2))
		if i < groupFiles || i >= files-groupFiles {
			d.mustApply(Unlink{Dir: Root, Name: fmt.Sprint(i)})
		}
	}
	var keys []TrashKey
	for _, e := range d.trashEntries() {
		keys = append(keys, e.Key)
	}

	counting := &getCountingTx{Tx: copyState(t, d.machine)}
	applier := newOpApplier(counting, state.ProposalContext{})
	if err := applier.prefetchTrashEntries(keys); err != nil {
		t.Fatal(err)
	}
	counting.gets = 0

	for _, e := range d.trashEntries() {
		if _, found, err := getInode(applier.tx, e.Ino); err != nil || !found {
			t.Fatalf("inode %d: got found=%t and error %v, want the inode", e.Ino, found, err)
		}
	}
	if counting.gets != 0 {
		t.Errorf("got %d single reads for %d inodes, want none", counting.gets, len(keys))
	}
}

// copyState returns a transaction with all keys of the machine's newest state.
func copyState(t *testing.T, machine *state.Machine) state.Tx {
	tx := mem.New().Begin(1)
	t.Cleanup(tx.Close)
	view, _ := machine.At(0)
	defer view.Close()

	err := view.Scan(nil, nil, func(key, value []byte) bool {
		if err := tx.Set(key, value); err != nil {
			t.Error(err)
		}
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
	return tx
}

// A restore of many names reports how many it restored, and skips those that are taken.
func TestBulkRestoreCountsNamesAndSkipsTakenOnes(t *testing.T) {
	d := newTrashDrive(t)
	const files = 4 * prefetchKeysMin
	for i := range files {
		d.write(d.createFile(fmt.Sprint(i)), d.newExtent(0, 1, 2))
		d.mustApply(Unlink{Dir: Root, Name: fmt.Sprint(i)})
	}

	var op RestoreFromTrash
	for _, e := range d.trashEntries() {
		op.Names = append(op.Names, RestoreTarget{e.Key, e.NameInDir})
	}
	taken := d.createFile("7")
	op.Names[9].To.Name = "8"

	names, size := d.mustApply(op).RestoreCounts()
	if remaining := d.trashEntries(); names != files-2 || size != 512*(files-2) || len(remaining) != 2 ||
		remaining[1].Name != "9" {
		t.Errorf("%d names with %d bytes; left: %+v", names, size, remaining)
	}

	v := NewView(d.machine.At(0))
	defer v.Close()
	if st, err := v.Lookup(Root, "7"); err != nil || st.Ino != taken {
		t.Errorf("the taken name leads to %+v (%v)", st, err)
	}
}
