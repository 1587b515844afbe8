package mount

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"dfs/net/mountinfo"
)

func TestNestedMountsOnTheDriveAreFound(t *testing.T) {
	const drives = "2 1 0:9 / /dfs rw - fuse.dfs d rw\n3 1 0:9 /a/b /vol rw - fuse.dfs d rw\n"
	for _, c := range []struct {
		line, wantNames string
		wantAny         bool
	}{
		{"4 1 0:5 / /volume rw - tmpfs t rw", "", false},
		{"4 2 0:5 / /dfs rw - tmpfs t rw", "", false},
		{"4 2 0:5 / /dfs/c rw - tmpfs t rw", "c", true},
		{"4 3 0:5 / /vol rw - tmpfs t rw", "a b", true},
		{"4 3 0:9 /x /vol/c/d rw - fuse.dfs d rw", "a b c d", true},
		{"4 1 0:5 / /o rw - overlay o lowerdir=/l:/dfs/l", "", true},
	} {
		table, err := mountinfo.Parse(drives + c.line)
		found := NestedMounts{Names: map[string]bool{}, Bound: map[string]bool{}}
		NewNestedMountFinder("/dfs", "0:9").collect(&found, table)
		if err != nil || found.Any != c.wantAny ||
			strings.Join(slices.Sorted(maps.Keys(found.Names)), " ") != c.wantNames {
			t.Errorf("%s: %+v, %v", c.line, found, err)
		}
	}
}
