package echo

import (
	"fmt"
	"maps"
	"testing"

	"dfs/fs/meta"
)

const fdinfo = `pos:	0
flags:	02004000
mnt_id:	16
ino:	1057
inotify wd:4 ino:ffffffffffffffff sdev:2f mask:fff ignored_mask:0
inotify wd:3 ino:7ef82a sdev:2f mask:800afce ignored_mask:0 fhandle-bytes:c fhandle-type:81 f_handle:2af87e00220ffd73
inotify wd:2 ino:5 sdev:2f0 mask:2 ignored_mask:0
inotify wd:1 ino:6 sdev:80002f mask:2 ignored_mask:0
inotify wd:5 ino:7 sdev:2f`

func TestWatchParserSkipsOtherDevicesAndTruncatedLines(t *testing.T) {
	marks := map[meta.Ino]bool{1: true}
	addWatchedInodes(marks, fdinfo, 0x2f)
	if !maps.Equal(marks, map[meta.Ino]bool{1: true, 0x7ef82a: true, 1<<64 - 1: true}) {
		t.Error(marks)
	}
}

// A valid line inside arbitrary text adds only its own inode.
func FuzzAddMarks(f *testing.F) {
	f.Add(fdinfo, uint64(9), uint64(0x2f))
	f.Add(" sdev:0  ino:1\n ino: sdev:0 ", uint64(0), uint64(0))
	f.Fuzz(func(t *testing.T, text string, ino, device uint64) {
		got, want := map[meta.Ino]bool{}, map[meta.Ino]bool{meta.Ino(ino): true}
		addWatchedInodes(want, text, device)
		addWatchedInodes(got, fmt.Sprintf("%s\ninotify wd:1 ino:%x sdev:%x mask:2\n%[1]s", text, ino, device), device)
		if !maps.Equal(got, want) {
			t.Errorf("%v, want %v", got, want)
		}
	})
}
