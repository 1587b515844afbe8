package repair_test

import (
	"slices"
	"testing"
	"time"

	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/meta"
)

// newZones returns a rig with one member for each of the zones, at the newest level.
func newZones(t *testing.T, zones ...string) *rig {
	r := newRig(t, len(zones))
	r.fact(state.RaiseFormatLevel{Level: level.Newest})
	for i, zone := range zones {
		r.setZone(i, zone)
	}
	return r
}

func (r *rig) setZone(i int, zone string) {
	r.fact(state.SetMember{ID: r.ids[i], Mask: state.SetZone, Zone: zone})
	r.mu.Lock()
	defer r.mu.Unlock()
	r.members[i].Zone = zone
}

// readableWithoutEachZone reads the files while each zone in turn is away.
func (r *rig) readableWithoutEachZone(want map[meta.Ino][]byte) {
	r.t.Helper()
	for _, gone := range r.members {
		for _, m := range r.members {
			r.setAway(m.Zone == gone.Zone, m.ID)
		}
		r.sameAll(want)
	}
	r.setAway(false, r.ids...)
}

func (r *rig) safety() meta.SafetySummary {
	r.t.Helper()
	v := r.image()
	defer v.Close()
	s, err := v.Safety()
	if err != nil {
		r.t.Fatal(err)
	}
	return s
}

func TestCopiesReachAZoneThatWasAway(t *testing.T) {
	r := newZones(t, "house", "house", "house", "garage")
	r.setAway(true, r.ids[3])
	w := placement.Layout{Copies: 2, Zones: 2}
	whole, holed := r.file("whole", w), r.file("holed", w)
	want := map[meta.Ino][]byte{whole: blocks(30, 1), holed: blocks(30, 2)}
	r.mustWrite(whole, 0, want[whole])
	r.mustWrite(holed, 0, want[holed])
	r.mustWrite(holed, 8*512, want[holed][8*512:16*512]) // leaves pieces, which cannot be copied as they are

	if raised, left := r.raise(); raised != 0 || left != 4 || r.safety().Crowded.Extents != 4 {
		t.Fatalf("while the garage is away: raised %d, left %d, %+v", raised, left, r.safety())
	}

	r.setAway(false, r.ids[3])
	r.quiet()
	if r.below() != 0 {
		t.Fatalf("%+v", r.safety())
	}
	r.readableWithoutEachZone(want)

	r.setAway(true, r.ids[3])
	if n, err := r.DropSurplus(ctx); n != 0 || err != nil {
		t.Fatalf("%d extents were thinned while their only copy in the garage was away: %v", n, err)
	}
	r.setAway(false, r.ids[3])
	if _, err := r.DropSurplus(ctx); err != nil {
		t.Fatal(err)
	}
	r.quiet()
	if least, most := r.copiesOf(whole); least != 2 || most != 2 || r.below() != 0 {
		t.Errorf("%d to %d copies, %+v", least, most, r.safety())
	}
	r.readableWithoutEachZone(want)
	r.exact(whole, holed)
}

func TestExistingFilesFollowTheNumberOfZones(t *testing.T) {
	r := newZones(t, "house", "house", "garage")
	r.setAway(true, r.ids[2])
	ino := r.file("f", placement.Layout{Copies: 2, Zones: 1})
	data := blocks(30, 1)
	r.mustWrite(ino, 0, data)
	r.setAway(false, r.ids[2])
	if raised, left := r.raise(); raised+left != 0 || r.below() != 0 {
		t.Fatalf("one zone is enough, but raised %d, left %d, %+v", raised, left, r.safety())
	}

	r.do(meta.SetAttr{Ino: ino, Mask: meta.SetLayout, Layout: placement.Layout{Copies: 2, Zones: 2}})
	if done := r.convert(ino); done.Lacking != 1 {
		t.Fatalf("the conversion does not wait for the copy: %+v", done)
	}
	r.quiet()
	if done := r.convert(ino); done.Lacking != 0 || len(r.extents(ino)[0].Location.Peers) != 2 {
		t.Fatalf("%+v, %v", done, r.extents(ino))
	}
	r.readableWithoutEachZone(map[meta.Ino][]byte{ino: data})
}

func TestShardsMoveUntilAStripeSurvivesAZone(t *testing.T) {
	r := newZones(t, "a", "a", "a", "a", "a", "a", "a", "a", "a", "a")
	r.setAway(true, r.ids[6:]...)
	ino := r.file("f", placement.Layout{Data: 4, Parity: 2})
	data := blocks(64, 1)
	r.mustWrite(ino, 0, data)
	r.convert(ino)

	r.setAway(false, r.ids...)
	for i, zone := range []string{"b", "b", "c", "c"} {
		r.setZone(6+i, zone)
	}
	if s := r.safety(); s.Crowded.Extents != 4 {
		t.Fatalf("%+v", s)
	}

	r.quiet()
	if r.below() != 0 {
		t.Fatalf("%+v", r.safety())
	}
	r.readableWithoutEachZone(map[meta.Ino][]byte{ino: data})
	r.exact(ino)
}

func TestAnImpossibleLayoutLeavesRepairIdle(t *testing.T) {
	r := newZones(t, "house", "house")
	r.mustWrite(r.file("copies", placement.Layout{Copies: 3}), 0, blocks(3, 1))
	r.mustWrite(r.file("zones", placement.Layout{Copies: 2, Zones: 2}), 0, blocks(5, 1))
	s := r.safety()
	if raised, left := r.raise(); raised+left != 0 || s.Repairable.Extents != 0 || s.Below.Blocks != 3 {
		t.Errorf("raised %d, left %d, %+v", raised, left, s)
	}
}

func TestDefragmentationWaitsForAZone(t *testing.T) {
	r := newZones(t, "house", "house", "garage")
	ino := r.file("f", two)
	data := r.scatter(ino, 512, 400)
	r.settle()

	r.setAway(true, r.ids[2])
	if bytes, _ := r.defragment(-time.Hour); bytes != 0 {
		t.Fatalf("%d bytes lost their copy in the garage", bytes)
	}

	r.setAway(false, r.ids[2])
	if bytes, _ := r.defragment(-time.Hour); bytes == 0 {
		t.Fatal("nothing was defragmented")
	}
	r.same(ino, data)
	for _, e := range r.extents(ino) {
		if !slices.Contains(e.Location.Peers, r.ids[2]) {
			t.Fatalf("%v has no copy in the garage", e)
		}
	}
}
