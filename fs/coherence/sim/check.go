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
	w     *blockWrite // for a block, the write that the answer showed
}

// freshnessChecker is the state of the checker. For each object it knows the oldest version that an answer may show,
// from which moment on. A moment is the number of calls begun or ended so far, so no two are equal.
type freshnessChecker struct {
	moment   uint64
	byView   map[mountView][]versionFloor
	answered map[uint64]bool // changes whose authors have their result
	author   func(index uint64) (mount int)
	local    map[localKey]*blockWrite // the last returned write of a block, by mount
	faults   []string
	shown    int // number of checked versions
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

func newFloors() *freshnessChecker {
	return &freshnessChecker{
		byView:   map[mountView][]versionFloor{},
		answered: map[uint64]bool{},
		local:    map[localKey]*blockWrite{},
	}
}

// begin returns the moment at which a call begins.
func (f *freshnessChecker) begin() uint64 {
	f.moment++
	return f.moment
}

// floorAt returns the oldest version of key that a call on a mount may show if it began at the given moment.
func (f *freshnessChecker) floorAt(key any, mount int, begun uint64) uint64 {
	all := f.byView[mountView{key, mount}]
	n, _ := slices.BinarySearchFunc(all, begun, func(a versionFloor, m uint64) int {
		if a.moment < m {
			return -1
		}
		return 1
	})
	if n == 0 {
		return 0
	}
	return all[n-1].index
}

// raise notes that from now on no answer may show an older version. There is one exception. While a mount changes a
// name, its own programs may see the old version until their kernel has the reply.
func (f *freshnessChecker) raise(key any, index uint64) {
	if index == 0 {
		return
	}
	_, named := dirOf(key)
	for m := range mountsMax {
		if named && m == f.author(index) && !f.answered[index] {
			continue
		}
		v := mountView{key, m}
		all := f.byView[v]
		if n := len(all); n == 0 || all[n-1].index < index {
			f.byView[v] = append(all, versionFloor{f.moment, index})
		}
	}
}

// checkCall checks what a call has shown and changed. changed lists the objects whose newest version has the given
// index.
func (f *freshnessChecker) checkCall(
	l *systemCall, mount int, begun, committed uint64, saw []observation, changed []any, index uint64,
) {
	for _, s := range saw {
		f.shown++
		if s.w != nil && s.w.index == 0 {
			if s.w.mount != mount {
				f.fail("%v: %v shows mount %d's write before it was flushed", l, keyName(s.key), s.w.mount)
			}
			continue
		}
		if s.w != nil {
			s.index = s.w.index
		}
		if least := f.floorAt(s.key, mount, begun); s.index < least {
			f.fail("%v: %v shows version %d, but version %d was there before the call began",
				l, keyName(s.key), s.index, least)
		}
		if s.index > committed {
			f.fail("%v: %v shows version %d, which is not committed", l, keyName(s.key), s.index)
		}
	}

	f.moment++
	f.answered[index] = true
	for _, s := range saw {
		if s.w == nil {
			f.raise(s.key, s.index)
			// A mount sees its own writes before others do.
		} else if s.w.index != 0 && (s.w.mount != mount || f.answered[s.w.index]) {
			f.raise(s.key, s.w.index)
		}
	}
	for _, key := range changed {
		f.raise(key, index)
	}
}

// checkOwnWrites checks that a read of a block shows the mount's own writes. first is the last write that had returned
// when the read began.
func (f *freshnessChecker) checkOwnWrites(l *systemCall, mount int, s observation, first *blockWrite) {
	first = first.last()
	switch {
	case first == nil:
	case s.w != nil && s.w.mount == mount && s.w.order >= first.order:
	case first.index != 0 && s.w != nil && s.w.index > first.index:
	default:
		f.fail("%v: %v does not show an earlier write of the same mount", l, keyName(s.key))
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
	if o.w != nil {
		return fmt.Sprintf("%s@%d by %d.%d", keyName(o.key), o.w.index, o.w.mount, o.w.order)
	}
	return fmt.Sprintf("%s@%d", keyName(o.key), o.index)
}
