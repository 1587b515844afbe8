package rules

import (
	"regexp"
	"strings"
	"testing"
)

// directChange matches the functions with which a program changes files, or gets a handle that can.
var directChange = regexp.MustCompile(`\b(os|unix|syscall|windows)\.(Create|CreateTemp|CreateFile|OpenFile|OpenRoot|` +
	`WriteFile|CopyFS|Rename|MoveFileEx|Remove|RemoveAll|Unlink|Rmdir|Mkdir|MkdirAll|MkdirTemp|Link|Symlink|Truncate|` +
	`Ftruncate|Fallocate|Pwritev?|Chmod|Chown|Chtimes|Fsync|Fdatasync|Syncfs)(at2?)?\b`)

// changesDirectly has the reasons of the exceptions, by the beginnings of their paths.
var changesDirectly = map[string]string{
	"blockstore/disk/":        "it makes the calls for the others",
	"blockstore/kv/badger/":   "badger maps its files, so no driver could see their changes",
	"blockstore/dirlock/":     "a lock has no data, and ends with its process",
	"cluster/admin/public.go": "a socket has no data, and ends with its process",
	"fs/ledger/":              "its file is shared memory, which no power cut leaves behind",
	"fs/mount/":               "mount points and the kernel's own files have no data of the drive",
	"fs/salvage/":             "its target is no disk of a peer, and needs owners, links and times",
	"fs/synced/folder/":       "it writes a user's files; tests cut the power behind synced.Tree",
	"fs/fstest/":              "it tests mounts, as a program uses them",
}

// A change that bypasses package disk survives every power cut in integration/home, so no test would miss its sync.
func TestStorageChangesFilesThroughDisk(t *testing.T) {
	comment := regexp.MustCompile(`//.*`)
	used := map[string]bool{}
files:
	for _, f := range parseTree(t) {
		if f.Test || !anyWithin(f.Dir, []string{"blockstore", "cluster", "fs"}) {
			continue
		}
		found := directChange.Find(comment.ReplaceAll(f.Source, nil))
		if found == nil {
			continue
		}
		for prefix := range changesDirectly {
			if strings.HasPrefix(f.Path, prefix) {
				used[prefix] = true
				continue files
			}
		}
		t.Errorf("%s uses %s; change files through blockstore/disk", f.Path, found)
	}
	for prefix := range changesDirectly {
		if !used[prefix] {
			t.Errorf("%s needs no exception", prefix)
		}
	}
}
