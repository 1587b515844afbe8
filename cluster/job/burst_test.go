package job

import (
	"slices"
	"testing"
	"time"

	"dfs/net/clock"
)

func TestMaintenanceWindowMakesUpMissedHours(t *testing.T) {
	var now time.Time
	start := func() *DailyMaintenanceWindow {
		return &DailyMaintenanceWindow{
			Hours: clock.DailyWindow{From: 2 * time.Hour, Length: 3 * time.Hour},
			Now:   func() time.Time { return now },
		}
	}

	b := start()
	for _, x := range []struct {
		why           string
		day, from, to int // the machine runs in these hours
		restart       bool
		want          []int
	}{
		{"new", 1, 12, 24, false, []int{12, 13, 14}},
		{"always on", 2, 0, 24, false, []int{2, 3, 4}},
		{"suspended at 3", 3, 0, 3, false, []int{2}},
		{"resumed", 3, 8, 9, false, []int{8}},
		{"restarted", 3, 10, 15, true, []int{10}},
		{"restarted when all is done", 3, 16, 20, true, nil},
		{"off for a week", 10, 4, 24, true, []int{4, 5, 6}},
		{"its clock was set back", 5, 9, 24, false, []int{9, 10, 11}},
	} {
		if x.restart {
			saved := b.State()
			b = start()
			b.Resume(saved)
		}

		var open []int
		for minute := x.from * 60; minute <= x.to*60; minute++ {
			now = time.Date(2025, 1, x.day, 0, minute, 0, 0, time.UTC)
			if b.IsOpen() && minute < x.to*60 {
				open = append(open, now.Hour())
			}
		}
		if minutes := len(open); minutes != 60*len(x.want) || !slices.Equal(slices.Compact(open), x.want) {
			t.Errorf("%s: open for %d minutes, want the hours %v", x.why, minutes, x.want)
		}
	}

	for work, want := range map[time.Duration]time.Duration{1: 3, 3: 5, 4: 27} { // from midnight
		if got := b.TimeToFinish(work * time.Hour); got != want*time.Hour {
			t.Errorf("%d hours of work need %v", work, got)
		}
	}
}
