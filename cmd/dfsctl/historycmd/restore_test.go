package historycmd

import (
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
)

// Without a mount, a path such as /etc/hosts is one of the drive. A printed mv would replace the machine's own file.
func TestUndoWithoutMountPrintsNoLocalCommand(t *testing.T) {
	file := admin.RestoredFile{Path: "/etc/hosts", Aside: "/etc/hosts.before-restore"}
	doc := admin.VersionsRestored{Path: file.Path, Replaced: 1, Files: []admin.RestoredFile{file}}

	var got strings.Builder
	versionRestorePrinter{}.printUndo(&got, doc)

	const want = "to undo: in a mount of the drive, rename /etc/hosts.before-restore to /etc/hosts\n"
	if got.String() != want {
		t.Errorf("got %q, want %q", got.String(), want)
	}
}

func TestSkippedRestoreHintDependsOnToFlag(t *testing.T) {
	doc := admin.VersionsRestored{Skipped: 1, Skips: []admin.SkippedFile{{Path: "/f", Cause: "no-version"}}}
	for to, want := range map[admin.Path]string{"": "--to NEW", "/g": "dfsctl versions FILE"} {
		var out strings.Builder
		printSkipped(&out, locate.DrivePath{}, doc, admin.VersionAsk{To: to})
		if !strings.Contains(out.String(), want) {
			t.Errorf("with --to %q: got %q, want %q", to, out.String(), want)
		}
	}
}
