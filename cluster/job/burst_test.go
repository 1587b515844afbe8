package job

import (
	"slices"
	"testing"
	"time"

	"dfs/net/clock"
)

func TestMaintenanceWindowMakesUpMissedHours(t *testing.T) {
	var now time.Time
	newWindow := func() *DailyMaintenanceWindow {
		return &DailyMaintenanceWindow{
			Hours: clock.DailyWindow{From: 2 * time.Hour, Length: 3 * time.Hour},
			Now:   func() time.Time { return now },
		}
	}

	window := newWindow()
	for _, step := range []struct {
		name          string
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
		if step.restart {
			saved := window.State()
			window = newWindow()
			window.Resume(saved)
		}

		var openHours []int
		for minute := step.from * 60; minute <= step.to*60; minute++ {
			now = time.Date(2025, 1, step.day, 0, minute, 0, 0, time.UTC)
			if window.IsOpen() && minute < step.to*60 {
				openHours = append(openHours, now.Hour())
			}
		}
		if minutes := len(openHours); minutes != 60*len(step.want) ||
			!slices.Equal(slices.Compact(openHours), step.want) {
			t.Errorf("%s: open for %d minutes, want the hours %v", step.name, minutes, step.want)
		}
	}

	for work, want := range map[time.Duration]time.Duration{1: 3, 3: 5, 4: 27} { // from midnight
		if got := window.TimeToFinish(work * time.Hour); got != want*time.Hour {
			t.Errorf("%d hours of work need %v", work, got)
		}
	}
}
