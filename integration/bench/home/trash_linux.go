package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// trashCosts lets the trash grow, and measures its list and the commands that ask about another folder.
func trashCosts(t *trial) {
	d := t.startThree()
	m := d.machines[0]

	entries := d.fillTrash("first", 20_000)
	few := t.reportTrashList(m, "20,000", entries)

	entries += d.fillTrash("second", 80_000)
	d.reportBesideTrash()

	entries += d.fillTrash("third", 100_000)
	many := t.reportTrashList(m, "200,000", entries)
	t.headline("trash list of 200,000 entries, to 20,000", many/few)
}

// fillTrash creates and removes a scaled number of empty files below the folder "removed", and returns that number.
// Their folders stay, so that each file has its own line in the list.
func (d mountedDrive) fillTrash(name string, files int) int {
	m := d.machines[0]
	all := fileSet{dir: "removed/" + name}
	tree := newFileTree(all.dir, files, 0)
	d.t.check(tree.forEach(m.mount, createAndRemove))
	d.awaitDurable(m, all)
	return tree.count()
}

// createAndRemove syncs the folder in between, because a file that the log has not seen may leave no entry.
func createAndRemove(s fileSet, root string) error {
	if err := create(s, root); err != nil {
		return err
	}
	dir, err := os.Open(filepath.Join(root, s.dir))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close(), removeFiles(s, root))
}

func removeFiles(s fileSet, root string) (err error) {
	for _, name := range s.names() {
		err = errors.Join(err, os.Remove(filepath.Join(root, name)))
	}
	return err
}

// reportTrashList measures the list of the whole trash, which must have a line for each entry of fillTrash.
func (t *trial) reportTrashList(m *machine, size string, entries int) float64 {
	return t.reportCost("trash list of "+size+" entries, processor s", func() {
		out, code := m.peer.Ctl("trash", "list")
		if lines := strings.Count(out, "/removed/"); code != 0 || lines != entries {
			t.Fatalf("trash list has exit code %d and %d entries, want %d: %.1000s", code, lines, entries, out)
		}
	})
}

// reportBesideTrash measures commands in a small folder, which has one version and a few removed files.
func (d mountedDrive) reportBesideTrash() {
	const beside = " beside 100,000 entries, processor s"
	t, m := d.t, d.machines[0]
	removed := fileSet{"small", *rounds, 1000}
	letter := filepath.Join(m.mount, removed.dir, "letter")
	t.check(removed.writeAndSync(m.mount))
	t.saveInPlace(letter, []byte("draft"))
	t.saveInPlace(letter, []byte("final text"))
	t.check(removeFiles(removed, m.mount))
	d.awaitDurable(m, removed)

	t.reportCost("versions"+beside, func() {
		var doc struct{ Versions []struct{ Size int } }
		code := m.peer.CtlJSON(&doc, "versions", letter)
		if code != 0 || len(doc.Versions) != 1 || doc.Versions[0].Size != len("draft") {
			t.Fatalf("versions has exit code %d and %+v, want only the draft", code, doc)
		}
	})

	missing := removed.names()
	t.reportCost("restore"+beside, func() {
		t.ctl(m, "restore", filepath.Join(m.mount, missing[0]))
		missing = missing[1:]
	})
	t.check(removed.read(m.mount))

	t.reportCost("wait durable"+beside, func() { d.awaitDurable(m, removed) })
}

// restoreTimes removes a small and a large tree by turns, and measures their return from the trash.
func restoreTimes(t *trial) {
	d := t.startThree()
	m := d.machines[0]
	small := newFileTree("trees/small", 20_000, 0)
	large := newFileTree("trees/large", 200_000, 0)
	t.check(errors.Join(small.forEach(m.mount, create), large.forEach(m.mount, create)))

	t.eachRound(func() {
		few := d.timeRestore("20,000", small)
		many := d.timeRestore("200,000", large)
		t.headline("restore of 200,000 names, time to 20,000", many/few)
	})
}

// timeRestore removes a tree, and returns the seconds of its restore.
func (d mountedDrive) timeRestore(size string, tree fileTree) float64 {
	t, m := d.t, d.machines[0]
	dir := filepath.Dir(tree[0].dir)
	parent := fileSet{dir: filepath.Dir(dir)}
	path := filepath.Join(m.mount, dir)
	d.awaitDurable(m, parent)
	t.output(m, "rm", "-r", path)
	d.awaitDurable(m, parent)
	t.awaitIdle()

	began := time.Now()
	cost := t.cost(func() { t.ctl(m, "trash", "restore", path) })
	seconds := time.Since(began).Seconds()
	t.report("restore of "+size+" names, s", seconds)
	t.report("restore of "+size+" names, processor s", cost)

	if files := len(t.output(m, "find", path, "-type", "f", "-printf", ".")); files != tree.count() {
		t.Fatalf("%d files are restored, want %d", files, tree.count())
	}
	return seconds
}
