package salvage

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/meta"
)

func TestSnapshotOfRemovedDirectoryIsSalvaged(t *testing.T) {
	c := newCrashedMount(t)
	_, err := c.log.Propose(state.Encode(state.RaiseFormatLevel{Level: level.Newest}))
	must(t, err)
	dir := c.applyToLog(meta.Create{Dir: meta.Root, Name: "work", Type: meta.Dir, Mode: 0o755})
	sub := c.applyToLog(meta.Create{Dir: dir, Name: "sub", Type: meta.Dir, Mode: 0o755})
	ino := c.applyToLog(meta.Create{Dir: sub, Name: "f", Type: meta.File, Mode: 0o644})
	c.commitText(ino, "yesterday", c.now)
	c.applyToLog(meta.TakeSnapshot{Dir: dir, Name: "s", Path: "/work"})
	c.commitText(ino, "and today", c.now)
	c.appendToJournal(meta.Unlink{Dir: sub, Name: "f"})
	c.appendToJournal(meta.Rmdir{Dir: dir, Name: "sub"})
	c.appendToJournal(meta.Rmdir{Dir: meta.Root, Name: "work"})

	r := &salvageRun{opts: Options{Progress: func(Progress) {}}}
	r.target, err = newTargetDir(t.TempDir(), nil)
	must(t, err)
	defer r.target.root.Close()
	d, err := r.applyJournals(t.Context(),
		&tempMetadataStore{machine: c.log.Machine(), sources: []*sourceDir{{path: c.data, peer: c.log.Peers()[0]}}})
	must(t, err)
	r.noteSnapshots(d)
	if !strings.Contains(strings.Join(r.report.Notes, "\n"), "/work/.snapshots/s") {
		t.Errorf("%q", r.report.Notes)
	}

	top, err := d.findDirectory("work/.snapshots/s/sub/")
	must(t, err)
	cp := &treeCopier{salvageRun: r, drive: d, blocks: &extentReader{buffer: make([]byte, 512)}}
	must(t, cp.copyDirectory(t.Context(), top.Ino, "", "."))
	if got, err := os.ReadFile(filepath.Join(r.target.path, "f")); err != nil || string(got) != "yesterday" {
		t.Errorf("%q, %v", got, err)
	}
}
