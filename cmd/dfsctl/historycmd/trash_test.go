package historycmd

import (
	"fmt"
	"strings"
	"testing"

	"dfs/cluster/admin"
)

func TestTrashListFoldsRemovedDirectories(t *testing.T) {
	var entries []admin.TrashEntry
	for _, p := range strings.Fields("/d/newer /d/ /d/sub/ /d/sub/f /d/g") {
		e := admin.TrashEntry{Path: p, Type: "file", Size: 10}
		if dir, ok := strings.CutSuffix(p, "/"); ok {
			e.Path = dir
			e.Type = "directory"
		}
		entries = append(entries, e)
	}

	for _, c := range []struct {
		dir      string
		unfolded bool
		want     string
	}{
		{"/", false, "/d/newer:0:0 /d:3:20"},
		{"/d", false, "/d/newer:0:0 /d:0:0 /d/sub:1:10 /d/g:0:0"},
		{"/", true, "/d/newer:0:0 /d:0:0 /d/sub:0:0 /d/sub/f:0:0 /d/g:0:0"},
	} {
		var got []string
		for _, r := range foldTrashRows(admin.TrashList{Path: c.dir, Entries: entries}, c.unfolded) {
			got = append(got, fmt.Sprintf("%s:%d:%d", r.Path, r.foldedEntries, r.foldedBytes))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
