package human

import (
	"errors"
	"testing"
	"time"

	"dfs/net/fault"
)

func TestParseSize(t *testing.T) {
	for s, want := range map[string]int64{
		"0": 0, "512": 512, "512B": 512, "64K": 64 << 10, "64k": 64 << 10, "4MiB": 4 << 20, "1.5GB": 15e8,
		" 2 TiB ": 2 << 40, "1kB": 1000, "1P": 1 << 50, "0.1K": 102, "1024.5": 1024, "966367641.6": 966367641,
	} {
		if got, err := ParseSize(s); err != nil || got != want {
			t.Errorf("%q: %d, %v; want %d", s, got, err, want)
		}
	}
	for _, s := range []string{"", "K", "-1", "1X", "1.2.3", "1e3", "9999999P", "NaN", "0x10", "1 2", "0.1",
		"1.5", "1023.5", "1.5B", "0.0001K"} {
		if n, err := ParseSize(s); !errors.Is(err, fault.Invalid) {
			t.Errorf("%q: %d, %v", s, n, err)
		}
	}
}

func TestParseDuration(t *testing.T) {
	for s, want := range map[string]time.Duration{
		"15s": 15 * time.Second, "1h30m": 90 * time.Minute, "7d": 168 * time.Hour, "1w1d1h": 193 * time.Hour, "0": 0,
		"7D": 168 * time.Hour, "1 week": 168 * time.Hour, "2 Days 3 hours": 51 * time.Hour, "10 min": 10 * time.Minute,
		"250ms": 250 * time.Millisecond, "1 month": 720 * time.Hour, "1y": 8760 * time.Hour,
		"1.0d": 24 * time.Hour, "1.5d": 36 * time.Hour, "1 Year 6mo": 545 * 24 * time.Hour, "6m": 6 * time.Minute,
	} {
		if got, err := ParseDuration(s); err != nil || got != want {
			t.Errorf("%q: %v, %v; want %v", s, got, err, want)
		}
	}
	for _, s := range []string{"", "5", "-1s", "d", "1.500d", "-3d", "99999999999d", "1x", "200w9999999h9999999h",
		"1M", "1y6m", "1 0d", "300y", "1e1d", "1,5d"} {
		if d, err := ParseDuration(s); !errors.Is(err, fault.Invalid) {
			t.Errorf("%q: %v, %v", s, d, err)
		}
	}
}

func TestFormatLimitKeepsTypedUnit(t *testing.T) {
	for typed, want := range map[string]string{
		"100G":        "100 GiB",
		"100GB":       "100 GB",
		"1.5T":        "1.5 TiB",
		"1500G":       "1500 GiB",
		"1000M":       "1000 MiB",
		"2.3G":        "2.3 GiB",
		"4TB":         "4 TB",
		"0":           "0 B",
		"123,456,789": "123.5 MB",
		"12.25G":      "12.25 GiB",
	} {
		if n, err := ParseSize(typed); err != nil || FormatLimit(n) != want {
			t.Errorf("%s: %s, %v; want %s", typed, FormatLimit(n), err, want)
		}
	}
}
