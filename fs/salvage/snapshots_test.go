package salvage

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/fs/meta"
)

func TestSnapshotOfRemovedDirectoryIsSalvaged(t *testing.T) {
	mount := newCrashedMount(t)
	dir := mount.applyToLog(meta.Create{Dir: meta.Root, Name: "work", Type: meta.Dir, Mode: 0o755})
	sub := mount.applyToLog(meta.Create{Dir: dir, Name: "sub", Type: meta.Dir, Mode: 0o755})
	ino := mount.applyToLog(meta.Create{Dir: sub, Name: "f", Type: meta.File, Mode: 0o644})
	mount.commitText(ino, "yesterday", mount.now)
	mount.applyToLog(meta.TakeSnapshot{Dir: dir, Name: "s", Path: "/work"})
	mount.commitText(ino, "and today", mount.now)
	mount.appendToJournal(meta.Unlink{Dir: sub, Name: "f"})
	mount.appendToJournal(meta.Rmdir{Dir: dir, Name: "sub"})
	mount.appendToJournal(meta.Rmdir{Dir: meta.Root, Name: "work"})

	run := &salvageRun{opts: Options{Progress: func(Progress) {}}}
	var err error
	run.target, err = newTargetDir(t.TempDir(), nil)
	must(t, err)
	defer run.target.root.Close()
	drive, err := run.applyJournals(t.Context(), &tempMetadataStore{
		machine: mount.log.Machine(),
		sources: []*sourceDir{{path: mount.dataDir, peer: mount.log.Peers()[0]}},
	})
	must(t, err)
	run.noteSnapshots(drive)
	if !strings.Contains(strings.Join(run.report.Notes, "\n"), "/work/.snapshots/s") {
		t.Errorf("%q", run.report.Notes)
	}

	top, err := drive.findDirectory("work/.snapshots/s/sub/")
	must(t, err)
	copier := &treeCopier{salvageRun: run, drive: drive, blocks: &extentReader{buffer: make([]byte, 512)}}
	must(t, copier.copyDirectory(t.Context(), top.Ino, "", "."))
	if got, err := os.ReadFile(filepath.Join(run.target.path, "f")); err != nil || string(got) != "yesterday" {
		t.Errorf("%q, %v", got, err)
	}
}
