package handover

import (
	"flag"
	"os"
	"slices"
	"testing"

	"dfs/fs/fstest"
	"dfs/integration/harness"
	"dfs/net/testenv"
)

func TestMain(m *testing.M) {
	if dir := os.Getenv(badgerDirVariable); dir != "" {
		serveBadger(dir)
		return
	}

	fstest.IsolateMounts()
	flag.Parse()
	if testenv.OnlyQuick() { // all tests skip, so they need no programs
		m.Run()
		return
	}
	harness.Main(m)
}

func TestHandoverMatchesExt4ForEveryPair(t *testing.T) {
	testenv.NeedAll(t, "it builds the programs, and starts a cluster")
	newExt4Checker(t).checkRows(t, healthy, pairwiseRows(t))
}

func TestHandoverMatchesExt4InCommonCases(t *testing.T) {
	testenv.NeedAll(t, "it fills and stalls drives")
	checker := newExt4Checker(t)
	for _, c := range namedCases {
		t.Run(c.name, func(t *testing.T) { checker.checkRows(t, c.trouble, slices.Repeat(c.rows, c.times)) })
	}
}

func TestHandoverMatchesExt4ForEveryCombination(t *testing.T) {
	testenv.NeedAll(t, "it has thousands of cases")
	checker := newExt4Checker(t)
	// Each handover gets its own drive, because an unlock also flushes the files of other cases.
	for _, h := range handovers {
		t.Run(h.name, func(t *testing.T) {
			checker.checkRows(t, healthy, slices.DeleteFunc(allRows(), func(r row) bool { return r.handover != h }))
		})
	}
}

func TestHandoverMatchesExt4OnFullOrStalledDrives(t *testing.T) {
	testenv.NeedAll(t, "it fills and stalls drives")
	checker := newExt4Checker(t)
	for _, condition := range []driveCondition{full, stalled} {
		t.Run(condition.name, func(t *testing.T) { checker.checkRows(t, condition, pairwiseRows(t)) })
	}
	t.Run(fullAndStalled.name, func(t *testing.T) { checker.checkRows(t, fullAndStalled, pairwiseRows(t)[:batchMax]) })
}
