package writeback

import (
	"slices"
	"testing"

	"dfs/blockstore/placement"
)

// stepWithLayout begins a flush of a file with a layout, and returns its first action after reading the state.
func (fx *fileFixture) stepWithLayout(flush *Flush, layout placement.Layout) FlushAction {
	state := fx.performAction(fx.file.Step(fx.nextEvent(), flush, nil)).(FileStateResult)
	state.Inode.Layout = layout
	return fx.file.Step(fx.nextEvent(), flush, state)
}

func TestThirdWindowWaitsOnlyWithSingleBlocks(t *testing.T) {
	for unit, wantWait := range map[uint32]bool{1: true, 128: false, 0: false} {
		fx := newFileFixture(t)
		layout := placement.Layout{UnitBlocks: unit}
		first, second, third := fx.writeWindow(0), fx.writeWindow(1), fx.writeWindow(2)
		placeFirst := fx.stepWithLayout(first, layout).(PlacePayloads)
		_ = fx.stepWithLayout(second, layout).(PlacePayloads)

		_, waits := fx.stepWithLayout(third, layout).(AwaitFlush)

		if waits != wantWait {
			t.Errorf("with a unit of %d blocks, the third window waits: %v", unit, waits)
		}
		fx.file.Step(fx.nextEvent(), first, fx.performAction(placeFirst))
		if _, places := fx.file.Step(fx.nextEvent(), third, nil).(PlacePayloads); !places {
			t.Errorf("with a unit of %d blocks, the third window does not follow the first", unit)
		}
	}
}

func TestLargeFlushOfSingleBlocksIsStoredInTurnsAndSynced(t *testing.T) {
	fx := newFileFixture(t)
	for w := range int64(5) {
		fx.write(w*WindowBytes, windowOfX)
	}
	flush := fx.file.TakeFlush(FlushOptions{})

	var turns []int
	action := fx.stepWithLayout(flush, placement.Layout{UnitBlocks: 1})
	for place, isPlace := action.(PlacePayloads); isPlace; place, isPlace = action.(PlacePayloads) {
		turns = append(turns, len(place.Payloads))
		action = fx.file.Step(fx.nextEvent(), flush, fx.performAction(place))
	}

	if !slices.Equal(turns, []int{2, 2, 1}) {
		t.Errorf("windows in each turn: %v", turns)
	}
	if _, syncs := action.(SyncExtents); !syncs {
		t.Fatalf("%T follows, but only the last turn was synced", action)
	}
	fx.performAction(fx.file.Step(fx.nextEvent(), flush, fx.performAction(action)))
	if len(fx.ops) != 1 || len(fx.ops[0].Extents) != 5 || fx.committedSize != 5*WindowBytes {
		t.Errorf("ops %+v", fx.ops)
	}
}
