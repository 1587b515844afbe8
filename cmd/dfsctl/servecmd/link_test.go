package servecmd

import (
	"testing"
	"time"
)

func TestParseLinkExpiry(t *testing.T) {
	now := time.Date(2026, 12, 30, 17, 0, 0, 0, time.FixedZone("", -8*3600)) // a Wednesday
	for typed, want := range map[string]string{
		"today": "12-30 23:59", "Tomorrow": "12-31 23:59", "friday": "01-01 23:59", "Friday at 6 pm": "01-01 18:00",
		"18:30": "12-30 18:30", "midnight": "12-30 23:59", "2027-01-05": "01-05 23:59", "2027-1-5T9:00": "01-05 09:00",
		"7d": "", "23": "", "23.12": "", "1/2/2027": "", "never": "", "2027-02-30": "", "today 25:00": "",
	} {
		end, err := parseLinkExpiry("7d", typed, now)
		if (err != nil) != (want == "") || (err == nil && end.In(now.Location()).Format("01-02 15:04") != want) {
			t.Errorf("%s: %v, %v; want %s", typed, end, err, want)
		}
	}
}
