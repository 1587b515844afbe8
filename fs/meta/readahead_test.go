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

	for _, c := range []struct {
		stored, wanted int // of 1,000 keys
		cheap          bool
	}{{0, 100, true}, {100, 900, true}, {900, 500, true}, {1000, 40, false}} {
		plain := mem.New().Begin(1)
		for _, i := range rng.Perm(1000)[:c.stored] {
			check(plain.Set(inodeKey(Ino(i)), make([]byte, i%3)))
		}
		var keys [][]byte
		for _, i := range rng.Perm(1000)[:c.wanted] {
			keys = append(keys, inodeKey(Ino(i)))
		}

		below := &getCountingTx{Tx: plain}
		a := newOpApplier(below, state.ProposalContext{})
		check(a.prefetch(keyPrefix('i'), keys))
		tx := a.history.Tx

		compare := func() {
			for _, k := range keys {
				got, there, err := tx.Get(k)
				if want, is, _ := plain.Get(k); err != nil || there != is || !bytes.Equal(got, want) {
					t.Fatalf("%+v: %x is %x, %t (%v), want %x, %t", c, k, got, there, err, want, is)
				}
			}
		}
		compare()
		if c.cheap != (below.gets == 0) {
			t.Errorf("%+v: %d single reads", c, below.gets)
		}

		for i, k := range keys {
			if i%2 == 0 {
				check(tx.Set(k, []byte("new")))
			} else {
				check(tx.Delete(k))
			}
		}
		compare()
		plain.Close()
	}
}

// A restore of many names says how many it gave, and skips those that are taken.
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
	if left := d.trashEntries(); names != files-2 || size != 512*(files-2) || len(left) != 2 || left[1].Name != "9" {
		t.Errorf("%d names with %d bytes; left: %+v", names, size, left)
	}

	v := NewView(d.machine.At(0))
	defer v.Close()
	if st, err := v.Lookup(Root, "7"); err != nil || st.Ino != taken {
		t.Errorf("the taken name leads to %+v (%v)", st, err)
	}
}
