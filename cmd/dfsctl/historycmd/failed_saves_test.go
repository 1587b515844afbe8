package historycmd

import (
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
)

func TestHintForHardLinkedFailedSaveCopiesItBack(t *testing.T) {
	var out strings.Builder
	saves := admin.FailedSaves{Count: 1, Files: []admin.FailedSave{{Path: "/f", ID: "1.0", HardLinked: true}}}
	printFailedSaves(&out, saves, locate.DrivePath{})

	const want = "dfsctl restore /f --id 1.0 --to /f.restored && cp /f.restored /f && rm /f.restored\n"
	if !strings.HasSuffix(out.String(), want) {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}

func TestFailedSaveStatusSaysHowToFreeHeldContents(t *testing.T) {
	var out strings.Builder
	saves := admin.FailedSaves{Count: 1, Files: []admin.FailedSave{{Path: "/f", ID: "1.0"}}}

	PrintFailedSavesStatus(&out, saves, locate.DrivePath{})

	for _, want := range []string{"removed", "dfsctl trash empty FILE --yes"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q lacks %q", out.String(), want)
		}
	}
}
