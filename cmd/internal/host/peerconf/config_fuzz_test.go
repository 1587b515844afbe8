package peerconf

import (
	"testing"

	"dfs/cmd/internal/cli/human"
)

func FuzzSize(f *testing.F) {
	f.Add("1.5GB")
	f.Add("/mnt/b:2T\nc:d/")
	f.Fuzz(func(t *testing.T, s string) {
		if n, err := human.ParseSize(s); err == nil && n < 0 {
			t.Errorf("%q is %d", s, n)
		}
		if lines, err := resolveDisks(s, "/"); err == nil {
			if reparsed, err := resolveDisks(lines, "/"); err != nil || reparsed != lines {
				t.Errorf("the disks %q are remembered as %q, and read as %q: %v", s, lines, reparsed, err)
			}
		}
		if d, err := human.ParseDuration(s); err == nil && d < 0 {
			t.Errorf("%q is %v", s, d)
		}
	})
}
