package programs

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

var cutCount = flag.Int("cuts", harness.SizeByTier(3, 50), "number of cuts under synced folders, in all homes together")

// Near writers work in the laptop's folder, and far ones on the server's mount.
var syncedPrograms = []program{
	{name: "synced-sqlite", script: "use_sqlite.py", args: []string{"wal", "full"}, nearWriters: 1},
	{
		name:        "synced-sqlite-wal-both",
		script:      "use_sqlite.py",
		args:        []string{"wal", "full"},
		nearWriters: 1,
		farWriters:  1,
	},
	{
		name:        "synced-sqlite-delete-both",
		script:      "use_sqlite.py",
		args:        []string{"delete", "full"},
		nearWriters: 1,
		farWriters:  1,
	},
	{name: "synced-git", script: "use_git.py", nearWriters: 1, forks: true},
	{name: "synced-git-both", script: "use_git.py", nearWriters: 1, farWriters: 1, forks: true},
	{name: "synced-vim", script: "use_editor.py", args: []string{"vim"}, nearWriters: 1, forks: true},
	{name: "synced-vim-server", script: "use_editor.py", args: []string{"vim"}, farWriters: 1, forks: true},
	{name: "synced-editor-both", script: "use_editor.py", args: []string{"in-place"}, nearWriters: 1, farWriters: 1},
	{name: "synced-long", script: "use_editor.py", args: []string{"in-place", "1200"}, nearWriters: 1},
	{
		name:        "synced-long-both",
		script:      "use_editor.py",
		args:        []string{"in-place", "1200"},
		nearWriters: 1,
		farWriters:  1,
	},
}

func TestSyncedFoldersKeepRecordsUnderLinkCuts(t *testing.T) {
	testenv.NeedAll(t, "cuts a link under programs")
	needSelected(t, syncedPrograms)
	harness.NeedFUSE(t)
	harness.NeedNet(t)
	for program, pkg := range map[string]string{pythonPath: "python3", "git": "git", "vim": "vim"} {
		harness.NeedProgram(t, program, pkg)
	}

	if *releaseFlag != "" {
		t.Skip("synced folders run only with the present version")
	}

	const perHome = 17
	for remaining, seed := *cutCount, testenv.FirstSeed(); remaining > 0; remaining, seed = remaining-perHome, seed+1 {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			harness.Parallel(t)
			h := newSyncedHome(t, seed)
			for h.faults < min(remaining, perHome) && !t.Failed() {
				h.cutLinkOnce()
				if h.faults%4 == 0 {
					h.awaitEqual()
				}
			}
			h.awaitEqual()
			h.forEachProgram(h.checkCopies)
		})
	}
}

// cutLinkOnce cuts the link once. Programs work before and during the cut, and some keep their files open beyond it. In
// the first cut, all of them work, and those of the server stay.
func (h *syncedHome) cutLinkOnce() {
	isFirstCut := h.faults == 0
	h.faults++
	if !isFirstCut {
		h.finishWriters(h.startWriters(func(*writer) bool { return h.rng.IntN(3) == 0 }))
		h.awaitCopying()
	}

	duration := h.randomUpTo(4 * time.Second)
	if h.faults%5 == 0 {
		duration += 10*time.Second + h.randomUpTo(20*time.Second) // outlasts --cut-off-after and the sessions
	}

	h.cluster.Cut(1, 2)
	cutEnds := time.After(duration)
	state := h.syncState()
	h.logEvent("the link is cut for at least %v: %s, %d of %d files", duration, state.State, state.Done.Files,
		state.Total.Files)

	var closing, staying []*writer
	for _, w := range h.startWriters(func(*writer) bool { return isFirstCut || h.rng.IntN(2) == 0 }) {
		if (isFirstCut && w.machine == h.server) || (!isFirstCut && h.rng.IntN(3) == 0) {
			staying = append(staying, w)
		} else {
			closing = append(closing, w)
		}
	}
	h.finishWriters(closing)

	<-cutEnds
	h.cluster.Heal()
	h.logEvent("the link is back, and %d programs have their files open", len(staying))
	h.awaitPeers()
	h.awaitRound()
	h.awaitRecords(staying)
	h.finishWriters(staying)
}

func (h *syncedHome) randomUpTo(limit time.Duration) time.Duration {
	return time.Duration(h.rng.Int64N(int64(limit))).Round(time.Millisecond)
}

// startWriters starts some writers, and lets them confirm a record.
func (h *syncedHome) startWriters(isChosen func(*writer) bool) (started []*writer) {
	for _, w := range h.writers {
		if isChosen(w) {
			w.start()
			started = append(started, w)
		}
	}
	h.awaitRecords(started)
	return started
}

// awaitRecords waits for a new record of each writer. One with a rival may fail instead: if a cut falls between the
// making of a conflict copy and the arrival of the rival's files, the name is missing.
func (h *syncedHome) awaitRecords(writers []*writer) {
	for _, w := range writers {
		w.expectProgress()
		w.setPace("wake")
	}
	for _, w := range writers {
		if err := w.awaitProgress(2); err != nil && (len(w.workload.writers) == 1 || h.faults == 1) {
			w.workload.fail(err)
		} else if err != nil {
			h.logEvent("%s: %v", w.workload.name, err)
		}
	}
}

func (h *syncedHome) finishWriters(writers []*writer) {
	for _, w := range writers {
		w.stop()
	}
	for _, w := range writers {
		h.must(w.finish())
	}
}

// checkCopies runs the program's check on its files and on each conflict copy. Every confirmed record must be in one.
func (h *syncedHome) checkCopies(load *workload) error {
	top := filepath.Join(h.laptop.folder, load.name)
	folderCopies, _ := filepath.Glob(top + ".conflict-*")
	fileCopies, _ := filepath.Glob(top + "/*.conflict-*")
	if n := len(folderCopies) + len(fileCopies); (n > 0) != (len(load.writers) > 1) {
		return fmt.Errorf("%d writers have %d conflict copies: %q %q", len(load.writers), n, folderCopies, fileCopies)
	}

	found := map[string]bool{}
	for _, version := range append(append(folderCopies, fileCopies...), top) {
		scratch := &machine{name: "copy of " + version, folder: filepath.Join(load.localDir, filepath.Base(version))}
		if err := h.copyVersion(version, top, filepath.Join(scratch.folder, load.name)); err != nil {
			return err
		}
		records, err := load.readRecords(scratch)
		if err != nil {
			return err
		}
		maps.Copy(found, records)
	}

	h.t.Logf("%s has %d conflict copies", load.name, len(folderCopies)+len(fileCopies))
	return load.compare(found)
}

// copyVersion copies a version of the folder top to a new directory. A conflict copy of one file takes that file's
// place.
func (h *syncedHome) copyVersion(version, top, to string) error {
	if err := os.MkdirAll(to, 0o755); err != nil {
		return err
	}
	if filepath.Dir(version) != top {
		return h.runCommand("cp", "-aT", version, to)
	}
	if err := h.runCommand("cp", "-aT", top, to); err != nil {
		return err
	}
	name, _, _ := strings.Cut(filepath.Base(version), ".conflict-")
	return h.runCommand("cp", version, filepath.Join(to, name))
}
