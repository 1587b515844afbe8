package history

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"dfs/fs/meta"
)

// failedSavesIn returns files of a folder that were last changed at one second, and whose saves began at another.
func failedSavesIn(folder string, count int, changed, saved meta.Time) (files []savedFileAtPath) {
	for i := range count {
		file := savedFileAtPath{path: fmt.Sprint(folder, "/", i), restorable: true}
		file.text.Ctime = changed * meta.Time(time.Second)
		file.text.Time = saved * meta.Time(time.Second)
		files = append(files, file)
	}
	return files
}

func TestFolderToRestore(t *testing.T) {
	for name, c := range map[string]struct {
		files, others []savedFileAtPath
		want          string
	}{
		"few files":         {failedSavesIn("/a", 9, 1, 5), nil, ""},
		"one folder":        {failedSavesIn("/a/b", 10, 1, 5), nil, "10 in /a/b before 5"},
		"top folder":        {failedSavesIn("", 10, 1, 5), nil, "10 in / before 5"},
		"two subfolders":    {failedSavesIn("/a/b", 6, 1, 7), failedSavesIn("/a/c", 6, 1, 5), "12 in /a before 5"},
		"a stray file":      {failedSavesIn("/a", 10, 4, 5), failedSavesIn("/ab", 1, 1, 2), "10 in /a before 5"},
		"a newer held text": {failedSavesIn("/a", 10, 1, 5), failedSavesIn("/a/b", 1, 6, 7), ""},
	} {
		folder := folderToRestore(slices.Concat(c.files, c.others))

		got := ""
		if folder.Count > 0 {
			got = fmt.Sprintf("%d in %s before %d", folder.Count, string(folder.Path), folder.At.Unix()+1)
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
