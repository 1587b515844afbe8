package promise

import (
	"slices"
	"testing"
)

func TestEveryRowDecidesSomeCell(t *testing.T) {
	decided := make([]int, len(table))
	for _, c := range Cells("") {
		decided[slices.IndexFunc(table, func(r row) bool { return r.matches(c) })]++
	}

	for i, count := range decided {
		if count == 0 {
			t.Errorf("no cell reaches the row %v", table[i])
		}
	}
}

func TestCheckAllowsOnlyWhatTheManualDoes(t *testing.T) {
	file := func(data string) Observation { return Observation{Exists: true, Data: []byte(data)} }
	written := string(SmallOld.Data())
	old := string(oldData[:smallBytes])

	sees := Cell{Close, SmallOld, WriteThrough, OtherMount, LostLink}
	marker := Cell{Marker, SmallOld, WriteThrough, OtherMount, Nothing}
	mayMiss := Cell{Close, SmallOld, WriteBackTree, OtherMount, LostLink}
	mayMissName := Cell{Close, SmallNew, WriteBackTree, OtherMount, LostLink}
	mayMissRename := Cell{Rename, SmallNew, WriteBackTree, OtherMount, LostLink}
	getsError := Cell{Close, SmallOld, WriteBackTree, Snapshot, LostLink}

	for _, tc := range []struct {
		cell    Cell
		seen    Observation
		allowed bool
	}{
		{sees, file(written), true},
		{sees, file(old), false},
		{marker, file(written), false},
		{mayMiss, file(old), true},
		{mayMiss, file(written[:5] + old[5:]), true},
		{mayMiss, file("\x00" + old[1:]), false},
		{mayMiss, file(""), false},
		{mayMiss, Observation{}, false},
		{mayMissName, file(""), true},
		{mayMissName, Observation{}, true},
		{mayMissRename, file(string(targetData)), true},
		{mayMissRename, file(""), false},
		{getsError, file(old), false},
		{getsError, Observation{Exists: true, Data: []byte(old), Warned: true}, true},
	} {
		if err := tc.cell.Check(tc.seen); (err == nil) != tc.allowed {
			t.Errorf("%v with %q: got %v, want allowed = %v", tc.cell, tc.seen.Data, err, tc.allowed)
		}
	}
}
