package sim

import (
	"fmt"
	"slices"

	"dfs/fs/coherence"
)

// observation is one version of one object that an answer showed. key is a coherence.CachedObject or a blockKey.
type observation struct {
	key   any
	index uint64      // of the last change; 0 if the object never changed
	write *blockWrite // for a block, the write that the answer showed
}

// freshnessChecker is the state of the checker. For each object it knows the oldest version that an answer may show,
// from which moment on. A moment is the number of calls begun or ended so far, so no two are equal.
type freshnessChecker struct {
	moment          uint64
	byView          map[mountView][]versionFloor
	answered        map[uint64]bool // changes whose authors have their result
	author          func(index uint64) (mount int)
	lastLocalWrite  map[localKey]*blockWrite // the last returned write of a block, by mount
	faults          []string
	versionsChecked int // number of checked versions
}

type versionFloor struct{ moment, index uint64 }

// mountView is one object as seen by the programs of one mount.
type mountView struct {
	key   any
	mount int
}

const mountsMax = 3

type localKey struct {
	mount int
	block blockKey
}

func newFreshnessChecker() *freshnessChecker {
	return &freshnessChecker{
		byView:         map[mountView][]versionFloor{},
		answered:       map[uint64]bool{},
		lastLocalWrite: map[localKey]*blockWrite{},
	}
}

// begin returns the moment at which a call begins.
func (f *freshnessChecker) begin() uint64 {
	f.moment++
	return f.moment
}

// floorAt returns the oldest version of key that a call on a mount may show if it began at the given moment.
func (f *freshnessChecker) floorAt(key any, mount int, begun uint64) uint64 {
	floors := f.byView[mountView{key, mount}]
	n, _ := slices.BinarySearchFunc(floors, begun, func(a versionFloor, m uint64) int {
		if a.moment < m {
			return -1
		}
		return 1
	})
	if n == 0 {
		return 0
	}
	return floors[n-1].index
}

// raiseFloor notes that from now on no answer may show an older version. There is one exception. While a mount changes
// a name, its own programs may see the old version until their kernel has the reply.
func (f *freshnessChecker) raiseFloor(key any, index uint64) {
	if index == 0 {
		return
	}
	_, named := dirOf(key)
	for m := range mountsMax {
		if named && m == f.author(index) && !f.answered[index] {
			continue
		}
		v := mountView{key, m}
		floors := f.byView[v]
		if n := len(floors); n == 0 || floors[n-1].index < index {
			f.byView[v] = append(floors, versionFloor{f.moment, index})
		}
	}
}

// checkCall checks what a call has shown and changed. changed lists the objects whose newest version has the given
// index.
func (f *freshnessChecker) checkCall(
	call *systemCall, mount int, begun, committed uint64, observations []observation, changed []any, index uint64,
) {
	for _, seen := range observations {
		f.versionsChecked++
		if seen.write != nil && seen.write.index == 0 {
			if seen.write.mount != mount {
				f.fail("%v: %v shows mount %d's write before it was flushed", call, keyName(seen.key), seen.write.mount)
			}
			continue
		}
		if seen.write != nil {
			seen.index = seen.write.index
		}
		if floor := f.floorAt(seen.key, mount, begun); seen.index < floor {
			f.fail("%v: %v shows version %d, but version %d was there before the call began",
				call, keyName(seen.key), seen.index, floor)
		}
		if seen.index > committed {
			f.fail("%v: %v shows version %d, which is not committed", call, keyName(seen.key), seen.index)
		}
	}

	f.moment++
	f.answered[index] = true
	for _, seen := range observations {
		if seen.write == nil {
			f.raiseFloor(seen.key, seen.index)
			// A mount sees its own writes before others do.
		} else if seen.write.index != 0 && (seen.write.mount != mount || f.answered[seen.write.index]) {
			f.raiseFloor(seen.key, seen.write.index)
		}
	}
	for _, key := range changed {
		f.raiseFloor(key, index)
	}
}

// checkOwnWrites checks that a read of a block shows the mount's own writes. first is the last write that had returned
// when the read began.
func (f *freshnessChecker) checkOwnWrites(call *systemCall, mount int, seen observation, first *blockWrite) {
	first = first.last()
	switch {
	case first == nil:
	case seen.write != nil && seen.write.mount == mount && seen.write.order >= first.order:
	case first.index != 0 && seen.write != nil && seen.write.index > first.index:
	default:
		f.fail("%v: %v does not show an earlier write of the same mount", call, keyName(seen.key))
	}
}

func (f *freshnessChecker) fail(format string, args ...any) {
	f.faults = append(f.faults, fmt.Sprintf(format, args...))
}

func keyName(key any) string {
	switch k := key.(type) {
	case coherence.CachedObject:
		return k.String()
	case blockKey:
		return fmt.Sprintf("block(%d,%d)", k.ino, k.block)
	}
	return fmt.Sprint(key)
}

func (o observation) String() string {
	if o.write != nil {
		return fmt.Sprintf("%s@%d by %d.%d", keyName(o.key), o.write.index, o.write.mount, o.write.order)
	}
	return fmt.Sprintf("%s@%d", keyName(o.key), o.index)
}
