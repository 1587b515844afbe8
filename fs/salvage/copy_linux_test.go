package salvage

import (
	"maps"
	"testing"

	"dfs/fs/meta"
)

// A damaged table can lose the newest version of an inode, and keep one with an earlier owner.
func TestDoubtfulLinksAndDirectoriesAreListed(t *testing.T) {
	mount := newCrashedMount(t)
	dir := mount.applyToLog(meta.Create{Dir: meta.Root, Name: "d", Type: meta.Dir, Mode: 0o755})
	link := mount.applyToLog(meta.Create{Dir: dir, Name: "link", Type: meta.Symlink, Mode: 0o777, Target: "sound"})
	mount.commitText(mount.applyToLog(meta.Create{Dir: dir, Name: "sound", Type: meta.File, Mode: 0o644}),
		"text", mount.now)
	mount.doubtfulInos = []meta.Ino{dir, link}

	listed := map[string]string{}
	for _, loss := range mount.salvageAndCompare(map[string]string{"d/link.partial": "text"}).Missing {
		listed[loss.Path] = loss.Partial
	}
	want := map[string]string{"/d": "", "/d/link": "d/link.partial"}
	if !maps.Equal(listed, want) {
		t.Errorf("the list has %q, want %q", listed, want)
	}
}
