package human

import (
	"strings"
	"testing"
	"time"
)

func TestParsePast(t *testing.T) {
	now := time.Date(2026, 12, 30, 14, 30, 20, 0, time.FixedZone("", 3600)) // a Wednesday
	for want, texts := range map[string]string{
		"30 14:20:20":     "10 minutes ago|10m|10 Min AGO\r|600s ago",
		"30 13:30:20":     "an hour ago|1h|2026-12-30T12:30:20Z|2026-12-30 13:30:20 +0100|2026-12-30 12:30:20 UTC",
		"30 14:30:20":     "now|@1798637420",
		"30 09:00:59.999": "9am|09:00|today at 9|2026-12-30T09:00",
		"30 09:00:05.999": "09:00:05|2026-12-30 09:00:05",
		"30 09:00:05.25":  "2026-12-30 09:00:05.25|2026-12-30T09:00:05,25+01:00",
		"29 17:00:59.999": "17:00|Yesterday 5pm|tuesday 17:00|5pm yesterday|5 pm last Tuesday",
		"23 23:59:59.999": "2026-12-23|last Wednesday|23 Dec|December 23rd, 2026|23.12.2026|23.12.|23.12.26|wed",
		"23 14:30:20":     "last week|seven days ago",
		"30 12:30:20":     "two hours ago|Two Hours",
		"30 14:00:20":     "half an hour ago",
		"02 14:10:59.999": "Dec  2 14:10|2 dec at 2:10 pm|14:10 on 2.12.2026|2 Dec 2026, 14:10",
		"29 15:00:00":     "14:00 UTC|yesterday 2pm GMT|16:00 +02:00|Tue Dec 29 14:00:00 UTC 2026",
	} {
		for text := range strings.SplitSeq(texts, "|") {
			got, err := ParsePast(text, now)
			if err != nil || got.In(now.Location()).Format("2006-01-02 15:04:05.999") != "2026-12-"+want {
				t.Errorf("%q is %v (%v), want %s", text, got, err, want)
			}
		}
	}

	for text, want := range map[string]string{"2 Jan": "2026-01-02", "31 Dec": "2025-12-31", "29 Feb": "2024-02-29"} {
		if got, err := ParsePast(text, now); err != nil || got.Format(time.DateOnly) != want {
			t.Errorf("%q is %v (%v), want %s", text, got, err, want)
		}
	}

	const refused = "|10|ago|10 ago|6M ago|today|tomorrow|2026-02-30|12/11/2026|-5m|@|30 Feb|12.28.2026|last|UTC|Dec|" +
		"twenty two hours|yesterday monday|14:00 XYZ|Mon Dec 29 2026|2 Jan letter|last 5m"
	for text := range strings.SplitSeq(refused, "|") {
		if got, err := ParsePast(text, now); err == nil {
			t.Errorf("%q is taken for %v", text, got)
		}
	}
}
