package historycmd

import (
	"errors"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/net/fault"
)

func TestSnapshotIsChosenByTimeOrName(t *testing.T) {
	zone := time.FixedZone("", -8*3600)
	timeAt := func(day, hour int) time.Time { return time.Date(2026, 12, day, hour, 0, 0, 0, zone) }
	listed := admin.Snapshots{Path: "/a", Snapshots: []admin.Snapshot{
		{ID: "@1", Dir: "/a", Time: timeAt(20, 9).UTC(), Name: "2026-12-31"},
		{ID: "@2", Dir: "/", Time: timeAt(28, 23).UTC()},
		{ID: "@3", Dir: "/a", Time: timeAt(29, 0).UTC()},
		{ID: "@4", Dir: "/a/part", Time: timeAt(29, 1).UTC(), Name: "latest"},
	}}
	all := append([]admin.Snapshot{{Dir: "/", Name: "2026-12-30"}, {Dir: "/ab", Name: "today"}}, listed.Snapshots...)

	for typed, want := range map[string]string{
		"latest": "@3", "today": "@3", "Yesterday": "@2", "2026-12-28": "@2", "2026-12-27": "@1",
		"2026-12-28 22:59": "@1", "2026-12-28 23:00:00": "@2", "2026-12-19": "", "yesterday 3pm": "@1",

		"2026-12-31": "2026-12-31", "2026-12-30": "2026-12-30", "2026-02-30": "2026-02-30", "monday": "monday",
	} {
		choice := snapshotChoice{argument: typed}
		err := error(nil)
		if end, ok := parseEndTime(typed, timeAt(29, 20)); ok {
			choice.matchedByTime, err = newestBefore(end, typed, listed, all)
		}
		if errors.Is(err, fault.NotExist) != (want == "") || (err == nil && choice.name() != want) {
			t.Errorf("%s: %s, %v; want %s", typed, choice.name(), err, want)
		}
	}
}
