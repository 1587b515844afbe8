package repair_test

import (
	"slices"
	"testing"
	"time"

	"dfs/blockstore/placement"
	"dfs/cluster/state"
	"dfs/fs/meta"
)

// newZonedRig returns a rig with one member for each of the zones.
func newZonedRig(t *testing.T, zones ...string) *repairRig {
	r := newRig(t, len(zones))
	for i, zone := range zones {
		r.setZone(i, zone)
	}
	return r
}

func (r *repairRig) setZone(i int, zone string) {
	r.applyFact(state.SetMember{ID: r.ids[i], Mask: state.SetZone, Zone: zone})
	r.mu.Lock()
	defer r.mu.Unlock()
	r.members[i].Zone = zone
}

// requireSurvivesEachZoneLoss reads the files while each zone in turn is away.
func (r *repairRig) requireSurvivesEachZoneLoss(want map[meta.Ino][]byte) {
	r.t.Helper()
	for _, lostMember := range r.members {
		for _, m := range r.members {
			r.setAway(m.Zone == lostMember.Zone, m.ID)
		}
		r.requireContents(want)
	}
	r.setAway(false, r.ids...)
}

func (r *repairRig) safety() meta.SafetySummary {
	r.t.Helper()
	v := r.metaView()
	defer v.Close()
	s, err := v.Safety()
	if err != nil {
		r.t.Fatal(err)
	}
	return s
}

func TestCopiesReachAZoneThatWasAway(t *testing.T) {
	r := newZonedRig(t, "house", "house", "house", "garage")
	r.setAway(true, r.ids[3])
	layout := placement.Layout{Copies: 2, Zones: 2}
	whole, overwritten := r.createFile("whole", layout), r.createFile("holed", layout)
	want := map[meta.Ino][]byte{whole: testBlocks(30, 1), overwritten: testBlocks(30, 2)}
	r.mustWrite(whole, 0, want[whole])
	r.mustWrite(overwritten, 0, want[overwritten])
	// This write leaves pieces, which cannot be copied as they are.
	r.mustWrite(overwritten, 8*512, want[overwritten][8*512:16*512])

	if restored, remaining := r.restoreCopies(); restored != 0 || remaining != 4 || r.safety().Crowded.Extents != 4 {
		t.Fatalf("while the garage is away: raised %d, left %d, %+v", restored, remaining, r.safety())
	}

	r.setAway(false, r.ids[3])
	r.runUntilIdle()
	if r.extentsBelowTarget() != 0 {
		t.Fatalf("%+v", r.safety())
	}
	r.requireSurvivesEachZoneLoss(want)

	r.setAway(true, r.ids[3])
	if n, err := r.DropSurplus(ctx); n != 0 || err != nil {
		t.Fatalf("%d extents were thinned while their only copy in the garage was away: %v", n, err)
	}
	r.setAway(false, r.ids[3])
	if _, err := r.DropSurplus(ctx); err != nil {
		t.Fatal(err)
	}
	r.runUntilIdle()
	if least, most := r.copiesOf(whole); least != 2 || most != 2 || r.extentsBelowTarget() != 0 {
		t.Errorf("%d to %d copies, %+v", least, most, r.safety())
	}
	r.requireSurvivesEachZoneLoss(want)
	r.checkStoresMatchMaps(whole, overwritten)
}

func TestExistingFilesFollowTheNumberOfZones(t *testing.T) {
	r := newZonedRig(t, "house", "house", "garage")
	r.setAway(true, r.ids[2])
	ino := r.createFile("f", placement.Layout{Copies: 2, Zones: 1})
	data := testBlocks(30, 1)
	r.mustWrite(ino, 0, data)
	r.setAway(false, r.ids[2])
	if restored, remaining := r.restoreCopies(); restored+remaining != 0 || r.extentsBelowTarget() != 0 {
		t.Fatalf("one zone is enough, but raised %d, left %d, %+v", restored, remaining, r.safety())
	}

	r.mustApply(meta.SetAttr{Ino: ino, Mask: meta.SetLayout, Layout: placement.Layout{Copies: 2, Zones: 2}})
	if done := r.convert(ino); done.UnderReplicated != 1 {
		t.Fatalf("the conversion does not wait for the copy: %+v", done)
	}
	r.runUntilIdle()
	if done := r.convert(ino); done.UnderReplicated != 0 || len(r.extents(ino)[0].Location.Peers) != 2 {
		t.Fatalf("%+v, %v", done, r.extents(ino))
	}
	r.requireSurvivesEachZoneLoss(map[meta.Ino][]byte{ino: data})
}

func TestShardsMoveUntilAStripeSurvivesAZone(t *testing.T) {
	r := newZonedRig(t, "a", "a", "a", "a", "a", "a", "a", "a", "a", "a")
	r.setAway(true, r.ids[6:]...)
	ino := r.createFile("f", placement.Layout{Data: 4, Parity: 2})
	data := testBlocks(64, 1)
	r.mustWrite(ino, 0, data)
	r.convert(ino)

	r.setAway(false, r.ids...)
	for i, zone := range []string{"b", "b", "c", "c"} {
		r.setZone(6+i, zone)
	}
	if s := r.safety(); s.Crowded.Extents != 4 {
		t.Fatalf("%+v", s)
	}

	r.runUntilIdle()
	if r.extentsBelowTarget() != 0 {
		t.Fatalf("%+v", r.safety())
	}
	r.requireSurvivesEachZoneLoss(map[meta.Ino][]byte{ino: data})
	r.checkStoresMatchMaps(ino)
}

func TestImpossibleLayoutLeavesRepairIdle(t *testing.T) {
	r := newZonedRig(t, "house", "house")
	r.mustWrite(r.createFile("copies", placement.Layout{Copies: 3}), 0, testBlocks(3, 1))
	r.mustWrite(r.createFile("zones", placement.Layout{Copies: 2, Zones: 2}), 0, testBlocks(5, 1))
	s := r.safety()
	if restored, remaining := r.restoreCopies(); restored+remaining != 0 || s.Repairable.Extents != 0 ||
		s.Below.Blocks != 3 {
		t.Errorf("raised %d, left %d, %+v", restored, remaining, s)
	}
}

func TestDefragmentationWaitsForAZone(t *testing.T) {
	r := newZonedRig(t, "house", "house", "garage")
	ino := r.createFile("f", twoCopies)
	data := r.writeFragmented(ino, 512, 400)
	r.settle()

	r.setAway(true, r.ids[2])
	if bytes, _ := r.defragment(-time.Hour); bytes != 0 {
		t.Fatalf("%d bytes lost their copy in the garage", bytes)
	}

	r.setAway(false, r.ids[2])
	if bytes, _ := r.defragment(-time.Hour); bytes == 0 {
		t.Fatal("nothing was defragmented")
	}
	r.requireContent(ino, data)
	for _, e := range r.extents(ino) {
		if !slices.Contains(e.Location.Peers, r.ids[2]) {
			t.Fatalf("%v has no copy in the garage", e)
		}
	}
}
