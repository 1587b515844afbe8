package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// trashCosts lets the trash grow, and measures its list and the commands that ask about another folder.
func trashCosts(t *trial) {
	d := t.startThree()
	m := d.machines[0]

	entries := d.fillTrash("first", 20_000)
	few := t.trashListCost(m, 3, entries)

	entries += d.fillTrash("second", 80_000)
	d.reportBesideTrash()

	entries += d.fillTrash("third", 100_000)
	many := t.trashListCost(m, 1, entries)
	t.headline("trash list of 200,000 entries, to 20,000", many/few)
	t.report("trash list of 20,000, processor s", few)
	t.report("trash list of 200,000, processor s", many)
}

// fillTrash creates and removes a scaled number of empty files below the folder "removed", and returns that number.
// Their folders stay, so that each file has its own line in the list.
func (d mountedDrive) fillTrash(name string, files int) int {
	m := d.machines[0]
	all := fileSet{dir: "removed/" + name}
	tree := newFileTree(all.dir, files, 0)
	d.t.check(tree.forEach(m.mount, createEmpty))
	d.awaitDurable(m, all) // a file that the log has not seen leaves no entry
	d.t.check(tree.forEach(m.mount, removeFiles))
	d.awaitDurable(m, all)
	return tree.count()
}

// createEmpty creates the files with mknod, which takes fewer requests than open and close.
func createEmpty(s fileSet, root string) error {
	err := os.MkdirAll(filepath.Join(root, s.dir), 0o755)
	for _, name := range s.names() {
		err = errors.Join(err, unix.Mknod(filepath.Join(root, name), unix.S_IFREG|0o644, 0))
	}
	return err
}

func removeFiles(s fileSet, root string) (err error) {
	for _, name := range s.names() {
		err = errors.Join(err, os.Remove(filepath.Join(root, name)))
	}
	return err
}

// trashListCost measures the list of the whole trash, which must have a line for each entry of fillTrash.
func (t *trial) trashListCost(m *machine, runs, entries int) float64 {
	return t.cost(runs, func() {
		out, code := m.peer.Ctl("trash", "list")
		if lines := strings.Count(out, "/removed/"); code != 0 || lines != entries {
			t.Fatalf("trash list has exit code %d and %d entries, want %d: %.1000s", code, lines, entries, out)
		}
	})
}

// reportBesideTrash measures commands in a small folder, which has one version and a few removed files.
func (d mountedDrive) reportBesideTrash() {
	const runs, beside = 3, " beside 100,000 entries, processor s"
	t, m := d.t, d.machines[0]
	removed := fileSet{"small", runs, 1000}
	letter := filepath.Join(m.mount, removed.dir, "letter")
	t.check(removed.writeAndSync(m.mount))
	t.saveInPlace(letter, []byte("draft"))
	t.saveInPlace(letter, []byte("final text"))
	t.check(removeFiles(removed, m.mount))
	d.awaitDurable(m, removed)

	t.headline("versions"+beside, t.cost(runs, func() {
		var doc struct{ Versions []struct{ Size int } }
		code := m.peer.CtlJSON(&doc, "versions", letter)
		if code != 0 || len(doc.Versions) != 1 || doc.Versions[0].Size != len("draft") {
			t.Fatalf("versions has exit code %d and %+v, want only the draft", code, doc)
		}
	}))

	missing := removed.names()
	t.headline("restore"+beside, t.cost(runs, func() {
		t.ctl(m, "restore", filepath.Join(m.mount, missing[0]))
		missing = missing[1:]
	}))
	t.check(removed.read(m.mount))

	t.headline("wait durable"+beside, t.cost(runs, func() { d.awaitDurable(m, removed) }))
}
