package writeback

import (
	"slices"
	"testing"

	"dfs/blockstore/placement"
)

// stepWithLayout begins a flush of a file with a layout, and returns its first action after reading the state.
func (l *fileFixture) stepWithLayout(fl *Flush, layout placement.Layout) FlushAction {
	state := l.performAction(l.file.Step(l.now(), fl, nil)).(FileStateResult)
	state.Inode.Layout = layout
	return l.file.Step(l.now(), fl, state)
}

func TestThirdWindowWaitsOnlyWithSingleBlocks(t *testing.T) {
	for unit, wantWait := range map[uint32]bool{1: true, 128: false, 0: false} {
		l := newFileFixture(t)
		layout := placement.Layout{UnitBlocks: unit}
		first, second, third := l.writeWindow(0), l.writeWindow(1), l.writeWindow(2)
		placeFirst := l.stepWithLayout(first, layout).(PlacePayloads)
		_ = l.stepWithLayout(second, layout).(PlacePayloads)

		_, waits := l.stepWithLayout(third, layout).(AwaitFlush)

		if waits != wantWait {
			t.Errorf("with a unit of %d blocks, the third window waits: %v", unit, waits)
		}
		l.file.Step(l.now(), first, l.performAction(placeFirst))
		if _, places := l.file.Step(l.now(), third, nil).(PlacePayloads); !places {
			t.Errorf("with a unit of %d blocks, the third window does not follow the first", unit)
		}
	}
}

func TestLargeFlushOfSingleBlocksIsStoredInTurnsAndSynced(t *testing.T) {
	l := newFileFixture(t)
	for w := range int64(5) {
		l.write(w*WindowBytes, windowOfX)
	}
	fl := l.file.TakeFlush(FlushOptions{})

	var turns []int
	action := l.stepWithLayout(fl, placement.Layout{UnitBlocks: 1})
	for place, is := action.(PlacePayloads); is; place, is = action.(PlacePayloads) {
		turns = append(turns, len(place.Payloads))
		action = l.file.Step(l.now(), fl, l.performAction(place))
	}

	if !slices.Equal(turns, []int{2, 2, 1}) {
		t.Errorf("windows in each turn: %v", turns)
	}
	if _, syncs := action.(SyncExtents); !syncs {
		t.Fatalf("%T follows, but only the last turn was synced", action)
	}
	l.performAction(l.file.Step(l.now(), fl, l.performAction(action)))
	if len(l.ops) != 1 || len(l.ops[0].Extents) != 5 || l.committedSize != 5*WindowBytes {
		t.Errorf("ops %+v", l.ops)
	}
}
