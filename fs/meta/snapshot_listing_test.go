package meta

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"testing"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// TestSnapshotListingsMatchLookups applies random histories with renames, links, restores, exclusions, and dropped and
// pruned snapshots. The fast ways to read a snapshot must give the same answers as a look-up of each name.
func TestSnapshotListingsMatchLookups(t *testing.T) {
	seed := testenv.Seed(t)
	for run := range testenv.ByTier[uint64](3, 10, 300) {
		t.Run(fmt.Sprint(run), func(t *testing.T) {
			w := &snapshotWorkload{randomWorkload: newRandomWorkload(t, seed, run), excluded: map[Ino]bool{}}
			w.followHistory()
			w.applyFact(state.RaiseFormatLevel{Level: level.Newest})
			w.applyToBoth(SetTrashRetention{Dir: Root, Keep: 7 * 24 * 3600})
			for w.mustApply(AddBacklinks{}).More {
			}

			// Enough neighbours for a scan of inodes.
			for i := range 60 {
				w.applyToBoth(Create{Dir: Root, Name: strconv.Itoa(i), Type: File, Mode: 0o644})
			}

			for n := range 600 {
				w.applyNamespaceStep()
				if n%40 == 39 {
					w.compareListings()
					w.checkUntouched()
				}
			}
		})
	}
}

// applyNamespaceStep is like applyRandomStep, but takes more snapshots, so that keys get many versions.
func (w *snapshotWorkload) applyNamespaceStep() {
	v := w.view()
	w.model.nextIno = must(readCounters(v.r)).nextIno // shadows take numbers, too
	v.Close()

	switch n := w.rng.IntN(100); {
	case n < 6:
		w.takeRandomSnapshot()
	case n < 9 && len(w.snapshots) > 2:
		w.dropRandomSnapshot()
	case n < 12:
		w.pruneStep()
	case n < 17:
		w.restoreFromSnapshot()
	case n < 19:
		w.toggleExclusion()
	case n < 30:
		w.trashStep()
	case n < 35:
		for range 20 {
			w.changeRandomXattr(Time(w.clock))
		}
	default:
		w.applyRandomOp()
	}
	w.recordFreedBlocks()
}

func (w *snapshotWorkload) compareListings() {
	v := w.view()
	defer v.Close()

	// Also ask for inodes that are live, excluded or gone, for shadows, and for a snapshot that does not exist.
	var inos []Ino
	for ino := range w.model.nextIno {
		inos = append(inos, ino, shadowSlot.inoOf(ino), snapshotDirSlot.inoOf(ino), (shadowSlot - 1).inoOf(ino))
	}
	for _, snap := range w.snapshots {
		w.compareVersions(v, snap)
		w.compareListing(v, snapshotDirSlot.inoOf(snap.Dir))
		for _, ino := range slices.Sorted(maps.Keys(snap.files)) {
			if snap.files[ino].typ == Dir {
				w.compareListing(v, snap.slot.inoOf(ino))
			}
		}
		for ino := range w.model.nextIno {
			inos = append(inos, snap.slot.inoOf(ino))
		}
	}

	w.compareStatEach(v, inos)
	for _, oneIn := range []int{2, 8, 40} {
		sample := make([]Ino, len(inos)/oneIn)
		for i := range sample {
			sample[i] = inos[w.rng.IntN(len(inos))] // some come twice, like hard links
		}
		w.compareStatEach(v, sample)
	}
}

// checkUntouched checks for all pairs of trees that the entries and inodes which a diff skips are the same in both.
func (w *snapshotWorkload) checkUntouched() {
	v := w.view()
	defer v.Close()

	for _, snap := range w.snapshots {
		inos := slices.Sorted(maps.Keys(snap.files))
		top := snap.slot.inoOf(snap.Dir)
		otherTops := []Ino{snap.Dir}
		for _, other := range w.snapshots {
			otherTops = append(otherTops, other.slot.inoOf(other.Dir))
		}

		for _, otherTop := range otherTops {
			changed := must(v.MaybeChanged(top, otherTop, inos))
			for _, ino := range inos {
				a := ino.InTreeOf(top)
				b := ino.InTreeOf(otherTop)
				x, _, errA := v.r.Get(inodeKey(a))
				y, _, errB := v.r.Get(inodeKey(b))
				if err := errors.Join(errA, errB); err != nil {
					w.t.Fatal(err)
				}

				if !bytes.Equal(x, y) && !slices.Contains(changed, ino) {
					w.t.Fatalf("inodes %x and %x differ, but count as unchanged", a, b)
				}
				if snap.files[ino].typ == Dir && must(v.HaveSameEntries(a, b)) {
					w.compareEntries(v, a, b)
				}
			}
		}
	}
}

func (w *snapshotWorkload) compareEntries(v *StateView, a, b Ino) {
	want := must(v.Entries(a, 0, math.MaxInt))
	got := must(v.Entries(b, 0, math.MaxInt))
	for i := range got {
		got[i].Inode.Ino = got[i].Inode.Ino.InTreeOf(a)
	}
	if !reflect.DeepEqual(got, want) {
		w.t.Fatalf("directory %x has the entries %v, want those of %x: %v", b, got, a, want)
	}
}

// compareVersions checks that each inode and each name of a snapshot is its first version from that snapshot on, or
// else the live value.
func (w *snapshotWorkload) compareVersions(v *StateView, snap modelSnapshot) {
	var keys [][]byte
	for ino := range snap.files {
		keys = append(keys, inodeKey(ino))
		for name := range snap.files[ino].names {
			keys = append(keys, dentKey(ino, firstCursor(true, name)))
		}
	}

	for _, key := range keys {
		want, _, err := v.r.Get(key)
		err = errors.Join(err, v.r.Scan(versionPrefix(key), versionKey(key, snap.Number), func(k, b []byte) bool {
			want = must(decodeVersion(v.r, k, b)).value
			return false
		}))
		got, _, getErr := snapshotReader{v.r, snap.Number}.Get(key)
		if err := errors.Join(err, getErr); err != nil || !bytes.Equal(got, want) {
			w.t.Fatalf("snapshot %d: key %x is %x, want %x; error: %v", snap.Number, key, got, want, err)
		}
	}
}

// compareListing lists a directory like a mount, in pages of a random size.
func (w *snapshotWorkload) compareListing(v *StateView, dir Ino) {
	listed := int64(0)
	for after := DirCursor(0); ; {
		page := must(v.ListBare(dir, after, 1+w.rng.IntN(40)))
		if len(page) == 0 {
			break
		}

		var inos []Ino
		for _, e := range page {
			want := must(v.Lookup(dir, e.Name))
			if got := e.Inode.Bare(); !reflect.DeepEqual(got, want.Bare()) {
				w.t.Fatalf("directory %x lists %q as %+v, want %+v", dir, e.Name, got, want.Bare())
			}
			inos = append(inos, e.Inode.Ino)
			after = e.Cursor
			listed++
		}
		w.compareStatEach(v, inos)
	}

	if want := must(v.Stat(dir)).Size; listed != want {
		w.t.Fatalf("directory %x lists %d entries, want %d", dir, listed, want)
	}
}

func (w *snapshotWorkload) compareStatEach(v *StateView, inos []Ino) {
	slices.Sort(inos)
	got := make([]Inode, len(inos))
	if err := v.StatEach(inos, func(i int, n Inode) { got[i] = n }); err != nil {
		w.t.Fatal(err)
	}

	for i, ino := range inos {
		want, err := v.Stat(ino)
		if err != nil && !errors.Is(err, fault.NotExist) {
			w.t.Fatal(err)
		}
		if !reflect.DeepEqual(got[i], want) {
			w.t.Fatalf("inode %x is %+v, want %+v", ino, got[i], want)
		}
	}
}
