package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	findFigure   = "find in the present, processor s"
	diffFigure   = "a diff with one change, processor s"
	backupFigure = "a backup without a change, processor s"
)

// snapshotCosts measures find, a diff and a backup on one tree. restic and rsync have it in a plain directory.
func snapshotCosts(t *trial) {
	tree := newFileTree("tree", 50_000, 0)
	switch t.system {
	case "restic":
		plainBackup(t, tree)
		return
	case "rsync":
		plainDiff(t, tree)
		return
	}

	d := t.startThree()
	first, second := d.machines[0], d.machines[1]
	dir := filepath.Join(first.mount, "tree")
	t.check(tree.forEach(first.mount, create))
	d.awaitDurable(first, fileSet{dir: "tree"})
	t.shell(second.mount, "find tree -size +1") // ends the delegations, also those of the files
	t.ctl(first, "snapshot", "create", dir, "before")

	t.eachRound(func() {
		present := t.findCost(second, "tree", tree)
		past := t.findCost(second, "tree/.snapshots/before", tree)
		t.headline("find in the snapshot, to the present", past/present)
		t.report(findFigure, present)
		t.report("find in the snapshot, processor s", past)
	})

	changed := t.changeOneFile(first.mount, tree)
	t.reportCost(diffFigure, func() {
		t.wantOutput(first, "modified    "+changed+"\n", "snapshot", "diff", dir, "before")
	})

	backup := []string{"backup", "run", dir, "--to", t.emptyRepository(), "--password-file", t.passwordFile()}
	t.ctl(first, backup...)
	t.reportCost(backupFigure, func() {
		var done struct {
			Files int
			Read  int `json:"files_read"`
		}
		code := first.peer.CtlJSON(&done, backup...)
		if code != 0 || done.Files != tree.count() || done.Read != 0 {
			t.Fatalf("the backup has exit code %d and %+v, want %d files and none read", code, done, tree.count())
		}
	})
}

// repositoryVariable names an empty repository of restic, which the trials copy.
const repositoryVariable = "HOME_BENCH_REPOSITORY"

// shareRepository creates that repository in dir. All systems need the same one, because restic chooses the cost of
// its key by the machine's speed at that moment, and pays it in each run.
func shareRepository(dir string) error {
	cmd := exec.Command("restic", "init", "--repo", dir)
	cmd.Env = append(os.Environ(), "RESTIC_PASSWORD="+password)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("restic init: %w: %s", err, out)
	}
	return os.Setenv(repositoryVariable, dir)
}

// emptyRepository returns the trial's own copy of that repository.
func (t *trial) emptyRepository() string {
	dir := t.TempDir()
	t.check(os.CopyFS(dir, os.DirFS(os.Getenv(repositoryVariable))))
	return dir
}

// evictNames makes the kernel forget the names of a mount. It does that whenever a file system is reconfigured.
func (t *trial) evictNames(mount string) {
	fd, err := unix.Fspick(unix.AT_FDCWD, mount, unix.FSPICK_CLOEXEC)
	t.check(err)
	defer unix.Close(fd)
	t.check(unix.FsconfigReconfigure(fd))
	t.awaitIdle()
}

// findCost measures find in a directory of a mount, which must have the files of the tree.
func (t *trial) findCost(m *machine, dir string, tree fileTree) float64 {
	if m.peer != nil {
		t.evictNames(m.mount)
	}

	var out string
	seconds := t.cost(func() {
		out = t.output(m, "find", filepath.Join(m.mount, dir), "-type", "f", "-printf", "tree/%P\n")
	})

	var want []string
	for _, s := range tree {
		want = append(want, s.names()...)
	}
	got := strings.Fields(out)
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Fatalf("find in %s printed %d names, which are not the %d of the tree", dir, len(got), len(want))
	}
	return seconds
}

// changeOneFile appends to a file in the middle of the tree, and returns its path in the tree.
func (t *trial) changeOneFile(root string, tree fileTree) string {
	name := tree[len(tree)/2].names()[0]
	f, err := os.OpenFile(filepath.Join(root, name), os.O_WRONLY|os.O_APPEND, 0)
	t.check(err)
	_, err = f.WriteString("more")
	t.check(errors.Join(err, f.Sync(), f.Close()))
	return strings.TrimPrefix(name, "tree/")
}

// plainMachine returns a machine whose "mount" is a plain directory with the files.
func (t *trial) plainMachine(tree fileTree) *machine {
	m := &machine{mount: t.TempDir()}
	t.connectAll([]*machine{m})
	t.check(tree.forEach(m.mount, create))
	return m
}

func plainDiff(t *trial, tree fileTree) {
	m := t.plainMachine(tree)
	t.eachRound(func() { t.report(findFigure, t.findCost(m, "tree", tree)) })

	t.shell(m.mount, "cp -a tree before")
	want := t.changeOneFile(m.mount, tree) + "\n"
	t.reportCost(diffFigure, func() {
		got := t.output(m, "rsync", "-an", "--delete", "--out-format=%n", m.mount+"/tree/", m.mount+"/before")
		if got != want {
			t.Fatalf("rsync printed %.1000q, want %q", got, want)
		}
	})
}

func plainBackup(t *trial, tree fileTree) {
	m := t.plainMachine(tree)
	flags := []string{"--repo", t.emptyRepository(), "--cache-dir", t.TempDir(), "--password-file", t.passwordFile()}
	restic := func(args ...string) string { return t.output(m, "restic", slices.Concat(flags, args)...) }
	backup := []string{"backup", "--json", "--quiet", filepath.Join(m.mount, "tree")}
	restic(backup...)

	t.reportCost(backupFigure, func() {
		var summary struct {
			Unmodified int `json:"files_unmodified"`
		}
		out := restic(backup...)
		if err := json.Unmarshal([]byte(out), &summary); err != nil || summary.Unmodified != tree.count() {
			t.Fatalf("restic printed %.1000q, want %d unmodified files", out, tree.count())
		}
	})
}
