package backup

import (
	"slices"
	"strings"
	"testing"
)

func TestHalvedSourceIsFlaggedUntilAccepted(t *testing.T) {
	for name, tc := range map[string]struct {
		sizes []int64 // negative: accepted
		want  bool
	}{
		"growing":       {[]int64{0, 0, 10, 100}, false},
		"a bit smaller": {[]int64{100, 51}, false},
		"step by step":  {[]int64{100, 80, 60, 45}, true},
		"filled again":  {[]int64{100, 0, 100}, true},
		"accepted":      {[]int64{100, 10, -10, 9}, false},
		"once more":     {[]int64{100, -10, 5}, true},
	} {
		var byFiles, byBytes []retentionRunRecord
		for _, n := range tc.sizes {
			byFiles = append(byFiles, retentionRunRecord{Files: max(n, -n), Bytes: 7, Resumed: n < 0})
			byBytes = append(byBytes, retentionRunRecord{Files: 7, Bytes: max(n, -n), Resumed: n < 0})
		}
		if hasHalved(byFiles) != tc.want || hasHalved(byBytes) != tc.want {
			t.Errorf("%s: want %v", name, tc.want)
		}
	}
}

func TestRetentionCountsOnlyRecordedAndPresentRuns(t *testing.T) {
	var snapshots []resticSnapshot
	addRun := func(id, backup string, tags ...string) {
		snapshots = append(snapshots,
			resticSnapshot{ID: id + "0", Paths: []string{"/.snapshots/backup-" + backup}, Tags: append(tags, "dfs")},
			resticSnapshot{
				ID:    "s" + id + "0",
				Paths: []string{"/" + settingsFile(backup)},
				Tags:  []string{settingsTag},
			})
	}

	for id := range strings.FieldsSeq("old manual twin twin2 kept new") {
		addRun(id, "ab")
	}
	addRun("foreign", "cd")
	addRun("tagged", "ab", "wedding")

	var runs []retentionRunRecord
	for id := range strings.FieldsSeq("foreign tagged twin old kept elsewhere new") {
		runs = append(runs, retentionRunRecord{Snapshot: id, Settings: "s" + id})
	}

	surplus, ids := surplusRuns(runs, snapshots, "ab", 2)
	if !slices.Equal(ids, []string{"old0", "sold0"}) || len(withoutRuns(runs, surplus)) != len(runs)-1 {
		t.Errorf("it would remove %q", ids)
	}
}
