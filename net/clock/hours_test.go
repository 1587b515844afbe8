package clock

import (
	"testing"
	"time"
	_ "time/tzdata"
)

func TestParseHours(t *testing.T) {
	const h = time.Hour
	for text, want := range map[string]DailyWindow{
		"2-5": {2 * h, 3 * h}, "22:30-01": {22*h + h/2, 2*h + h/2}, "0-24": {0, Day}, "24-1": {0, h},
		"": {}, "2": {}, "2-2": {}, "24-0": {}, "2-25": {}, "-1-3": {}, "2:60-5": {}, "2-5-7": {},
		"11pm-5am": {23 * h, 6 * h}, "2-5am": {2 * h, 3 * h}, "10 PM to midnight": {22 * h, 2 * h},
		"1am-5pm": {h, 16 * h}, "1-5pm": {}, "11-5am": {}, "1pm-5": {}, "noon-5": {},
	} {
		if got, err := ParseHours(text); got != want || (err != nil) != (want == DailyWindow{}) {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
}

// Daylight saving time skips or repeats the first hour of each window.
func TestDailyWindowBeginsOncePerDayAcrossDST(t *testing.T) {
	for _, name := range []string{"Europe/Berlin", "America/New_York", "America/Santiago"} {
		zone, err := time.LoadLocation(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, window := range []DailyWindow{{2 * time.Hour, time.Hour}, {0, time.Hour}} {
			days := map[time.Time]bool{}
			for now := time.Date(2025, 1, 1, 3, 0, 0, 0, zone); now.Year() == 2025; now = now.Add(time.Hour) {
				last, next := window.Around(now)
				days[last] = true
				if last.After(now) || !next.After(now) {
					t.Fatalf("%v is not between %v and %v", now, last, next)
				}
			}
			if len(days) != 365 {
				t.Errorf("%s: %v began %d times", name, window, len(days))
			}
		}
	}
}

func TestDailyWindowStringIsNormalized(t *testing.T) {
	for text, want := range map[string]string{"2 - 5": "2:00-5:00", "22:30–1": "22:30-1:00", "0-24": "0:00-24:00"} {
		if window, err := ParseHours(text); err != nil || window.String() != want {
			t.Errorf("%q is %v (%v), want %s", text, window, err, want)
		}
	}
}

func TestParseTimeOfDay(t *testing.T) {
	for text, want := range map[string]string{
		"03:00": "03:00", "3am": "03:00", "11:30 PM": "23:30", "11:30\u202fp.m.": "23:30", " 23\r": "23:00",
		"12am": "00:00", "12:15pm": "12:15", "24": "00:00", "Noon": "12:00", "3.30": "03:30",
		"": "", "24:01": "", "13pm": "", "0am": "", "3:60": "", "3.5": "", "300": "", "-3": "", "3h": "",
	} {
		if got, err := ParseTimeOfDay(text); (err != nil) != (want == "") ||
			(err == nil && TimeOfDayText(got) != want) {
			t.Errorf("%q: %v, %v; want %q", text, got, err, want)
		}
	}
}

func FuzzHours(f *testing.F) {
	f.Add("11:30 pm to 5")
	f.Fuzz(func(t *testing.T, text string) {
		if window, err := ParseHours(text); err == nil {
			if reparsed, err := ParseHours(window.String()); err != nil || reparsed != window {
				t.Errorf("%q is %v, and that is %v: %v", text, window, reparsed, err)
			}
		}
	})
}
