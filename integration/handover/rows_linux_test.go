package handover

import (
	"slices"
	"strings"
	"testing"

	"dfs/net/testenv"
)

func (r row) values() []string {
	return []string{r.writing.name, "then " + r.handover.name, "seen by " + r.reading.name, string(r.descriptor),
		string(r.mount), string(r.folder)}
}

func (r row) String() string { return strings.Join(r.values(), ", ") }

// allRows returns all meaningful rows.
func allRows() []row {
	rows := []row{{}}
	rows = cross(rows, writeMethods, func(r *row, v *writeMethod) { r.writing = v })
	rows = cross(rows, handovers, func(r *row, v *handover) { r.handover = v })
	rows = cross(rows, readMethods, func(r *row, v *readMethod) { r.reading = v })
	rows = cross(rows, []descriptor{oldDescriptor, newDescriptor}, func(r *row, v descriptor) { r.descriptor = v })
	rows = cross(rows, []mount{sameMount, otherMount}, func(r *row, v mount) { r.mount = v })
	rows = cross(rows, []folder{oldFolder, newFolder}, func(r *row, v folder) { r.folder = v })
	return slices.DeleteFunc(rows, func(r row) bool { return !r.isMeaningful() })
}

func cross[V any](rows []row, values []V, set func(*row, V)) (crossed []row) {
	for _, r := range rows {
		for _, v := range values {
			set(&r, v)
			crossed = append(crossed, r)
		}
	}
	return crossed
}

// pairwiseRows returns few rows that have every meaningful pair of values. The test's seed chooses them.
func pairwiseRows(t *testing.T) (chosen []row) {
	rows := allRows()
	testenv.Rand(t).Shuffle(len(rows), func(i, j int) { rows[i], rows[j] = rows[j], rows[i] })

	covered := map[pair]bool{}
	for gain := len(rows[0].pairs()); gain > 0; gain-- {
		for _, r := range rows {
			uncovered := slices.DeleteFunc(r.pairs(), func(p pair) bool { return covered[p] })
			if len(uncovered) < gain {
				continue
			}
			chosen = append(chosen, r)
			for _, p := range uncovered {
				covered[p] = true
			}
		}
	}
	return chosen
}

type pair [2]string

func (r row) pairs() (pairs []pair) {
	values := r.values()
	for i, a := range values {
		for _, b := range values[:i] {
			pairs = append(pairs, pair{a, b})
		}
	}
	return pairs
}
