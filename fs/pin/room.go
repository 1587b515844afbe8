package pin

import (
	"cmp"
	"slices"

	"dfs/blockstore"
)

// allocateCacheRoom decides which trees fit into the cache together. The others use only the room that is left.
//
// Trees that fitted before come first, so a new pin displaces none. Among them, the one that has grown most comes last.
// After a start that history is unknown, and the trees that lack least come first.
func (set *Set) allocateCacheRoom() {
	if len(set.trees) == 0 {
		return
	}

	var fittedBefore, others, fitting []*pinnedTree
	demand := map[*pinnedTree]int64{}
	for _, t := range set.trees {
		switch {
		case t.fitsInCache:
			fittedBefore = append(fittedBefore, t)
			demand[t] = t.neededBytes - t.lastNeededBytes
		case !set.firstScanDone:
			others = append(others, t)
			demand[t] = t.absentBytes()
		case len(t.staleInodes) == 0: // otherwise its size is not known yet
			others = append(others, t)
			demand[t] = t.neededBytes
		}
	}
	byDemand := func(a, b *pinnedTree) int {
		return cmp.Or(cmp.Compare(demand[a], demand[b]), cmp.Compare(a.neededBytes, b.neededBytes))
	}
	slices.SortStableFunc(fittedBefore, byDemand)
	slices.SortStableFunc(others, byDemand)

	roomLeft := set.opts.Cache.Capacity()
	for _, t := range append(fittedBefore, others...) {
		t.lastNeededBytes = t.neededBytes
		if slices.ContainsFunc(fitting, t.isWithin) {
			t.setFits(true)
			continue
		}

		// Pins inside this one have been counted already.
		need := t.neededBytes
		for _, inner := range fitting {
			if inner.isWithin(t) {
				need -= inner.neededBytes
			}
		}

		t.setFits(need <= roomLeft)
		if t.fitsInCache {
			roomLeft -= need
			fitting = append(slices.DeleteFunc(fitting, func(inner *pinnedTree) bool { return inner.isWithin(t) }), t)
		}
	}
}

// isWithin reports whether t is a part of outer, and so needs no room of its own.
func (t *pinnedTree) isWithin(outer *pinnedTree) bool {
	return t.neededBytes <= outer.neededBytes && outer.nodes[t.root] != nil
}

// absentBytes returns the bytes of t that are not in the cache.
func (t *pinnedTree) absentBytes() (bytes int64) {
	for _, n := range t.nodes {
		for _, s := range n.spans {
			present, _ := t.set.opts.Cache.Has(s)
			bytes += int64(s.Count-present) * blockstore.Size
		}
	}
	return bytes
}

// setFits exchanges the holds of t if they are of the other kind.
func (t *pinnedTree) setFits(fits bool) {
	if fits == t.fitsInCache {
		return
	}

	// The new holds come before the release, so that no extent is evicted in between.
	for _, n := range t.nodes {
		t.holdSpans(n.spans, fits)
		t.releaseSpans(n.spans)
	}
	t.fitsInCache = fits
}
