package integration

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"dfs/integration/harness"
)

func (f filePage) awaitTrashRows(rows int) {
	f.t.Helper()
	f.Wait(fmt.Sprint(rows, " rows in the trash"),
		fmt.Sprint("document.querySelectorAll('#trash td.select').length === ", rows))
}

func TestFilePageRestoresSelectedEntries(t *testing.T) {
	f := openFilePage(t)
	const files = 500
	name := func(n int) string { return fmt.Sprintf("scan #%03d.txt", n) }
	for n := range files {
		f.writeFile(name(n), fmt.Sprint(n))
	}
	harness.Shell(t, f.peer.Path("home"), "rm scan*")
	f.login("#/files/?earlier")

	f.click("#trash", "Select "+name(499))
	f.awaitText("1 selected")
	f.click("#trash", "Select "+name(497))
	f.awaitText("2 selected")
	saveScreenshots(f.Browser, "page-trash-selection")
	f.click("#trash", "Restore selected")
	f.awaitNotice("Restored 2 items.")
	f.awaitListing(name(497), name(499))

	f.click("#trash", "Select all in the trash")
	f.awaitText("498 selected")
	release := f.HoldAnswers("*/trash/scan*")
	f.click("#trash", "Restore selected")
	f.AwaitHeld(1)
	f.click("#trash", "Stop")
	release()
	f.awaitNotice("Restored 1 of 498 items.Stopped with 497 items left in the trash.")

	f.writeFile(name(7), "newer")
	f.awaitText("497 selected")
	f.click("#trash", "Restore selected")
	for want := 50; want <= files; want += 50 { // each step has the full timeout
		waitUntil(t, fmt.Sprint(want, " restored files"), func() bool {
			names, err := os.ReadDir(f.peer.Path("home"))
			return err == nil && len(names) >= want
		})
	}
	f.awaitNotice("Restored 496 of 497 items." + name(7) + ": not restored, because the name is taken.")
	f.awaitTrashRows(1)
	f.awaitText("1 selected")
	f.wantContent(name(7), "newer")
	for n := range files {
		if n != 7 {
			f.wantContent(name(n), fmt.Sprint(n))
		}
	}
}

func TestFilePageShowsOwnChangesAtOnce(t *testing.T) {
	f := openFilePage(t)
	f.writeFile("gone", "soon")
	must(t, os.Remove(f.peer.Path("home", "gone")))
	f.writeFile("letter", "dear")
	written := time.Date(2020, 2, 3, 4, 5, 6, 0, time.UTC)
	must(t, os.Chtimes(f.peer.Path("home", "letter"), written, written))

	f.login("#/files/?earlier")
	f.awaitTrashRows(1)
	f.Eval("import(location.origin + '/.dfs-page/host.js').then(m => window.every = m.host.every = 1e9)", nil)
	f.Wait("the end of periodic updates", "window.every")
	mustCtl(t, f.peer, "trash", "empty", f.peer.Path("home", "gone"), "--yes")
	f.click("#trash", "Restore gone")
	f.awaitTrashRows(0)

	f.Eval("location.hash = '#/files/letter?file'", nil)
	f.awaitText("The trash and the snapshots have none.")
	f.ChooseFile("#pick", f.makeLocalFile("letter", []byte("dear Bob")))
	f.click("dialog", "Replace")
	f.Wait("the new size", "document.querySelector('#chosen > p').textContent.startsWith('8 B')")
	f.Wait("the replaced version", newestVersionIsJS("dear"))

	var version, shownTime string
	f.Eval("document.querySelector('#versions td').textContent", &version)
	f.Eval(fmt.Sprintf("new Date(%d).toLocaleString(undefined, { dateStyle: 'short', timeStyle: 'medium' })",
		written.UnixMilli()), &shownTime)
	if !strings.HasPrefix(version, shownTime) {
		t.Errorf("the version is %q, want the time %s that the file showed", version, shownTime)
	}
	if !strings.Contains(version, "replaced on peer-1") {
		t.Errorf("the version is %q, want the peer without a user", version)
	}
}
