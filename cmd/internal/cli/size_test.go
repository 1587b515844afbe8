package cli

import (
	"errors"
	"testing"
	"time"

	"dfs/net/fault"
)

func TestSizes(t *testing.T) {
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

func TestDurations(t *testing.T) {
	for s, want := range map[string]time.Duration{
		"15s": 15 * time.Second, "1h30m": 90 * time.Minute, "7d": 168 * time.Hour, "1w1d1h": 193 * time.Hour, "0": 0,
		"7D": 168 * time.Hour, "1 week": 168 * time.Hour, "2 Days 3 hours": 51 * time.Hour, "10 min": 10 * time.Minute,
		"250ms": 250 * time.Millisecond,
	} {
		if got, err := ParseDuration(s); err != nil || got != want {
			t.Errorf("%q: %v, %v; want %v", s, got, err, want)
		}
	}
	for _, s := range []string{"", "5", "-1s", "d", "1.5d", "-3d", "99999999999d", "1x", "200w9999999h9999999h",
		"1M", "1 month", "1 0d"} {
		if d, err := ParseDuration(s); !errors.Is(err, fault.Invalid) {
			t.Errorf("%q: %v, %v", s, d, err)
		}
	}
}

func FuzzSize(f *testing.F) {
	f.Add("1.5GB")
	f.Add("/mnt/b:2T\nc:d/")
	f.Fuzz(func(t *testing.T, s string) {
		if n, err := ParseSize(s); err == nil && n < 0 {
			t.Errorf("%q is %d", s, n)
		}
		if lines, err := resolveDisks(s, "/"); err == nil {
			if again, err := resolveDisks(lines, "/"); err != nil || again != lines {
				t.Errorf("the disks %q are remembered as %q, and read as %q: %v", s, lines, again, err)
			}
		}
		if d, err := ParseDuration(s); err == nil && d < 0 {
			t.Errorf("%q is %v", s, d)
		}
	})
}
