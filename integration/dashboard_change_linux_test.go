package integration

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"testing"

	"dfs/integration/browser"
	"dfs/integration/harness"
)

// checkPageFileChanges renames, moves, finds and deletes files, and sets a layout.
func checkPageFileChanges(t *testing.T, b *browser.Browser, p *harness.Peer) {
	t.Helper()
	must(t, os.MkdirAll(p.Path("album", "trip", "build"), 0o755))
	for _, name := range []string{"IMG_10.jpg", "IMG_2.jpg", "notes"} { // too long to be part of the metadata
		must(t, os.WriteFile(p.Path("album", name), []byte(strings.Repeat(name, 100)), 0o644))
	}
	must(t, os.Symlink("/etc/hostname", p.Path("album", "way out")))
	for dir, rule := range map[string]string{"album": "trash=7d", "album/trip/build": "trash=off"} {
		if out, code := p.Ctl("layout", "set", p.Path(dir), rule); code != 0 {
			t.Fatal(out)
		}
	}

	wantPrefix := func(text string, path ...string) {
		t.Helper()
		if got, err := os.ReadFile(p.Path(path...)); err != nil || !strings.HasPrefix(string(got), text) {
			t.Errorf("%q has %.20q (%v), want %q", path, got, err, text)
		}
	}
	awaitListing := func(names string) {
		t.Helper()
		b.Wait(names, fmt.Sprintf(
			"[...document.querySelectorAll('.names .name a')].map(a => a.text).join(', ') === %q", names))
	}
	click := func(within, label string) {
		t.Helper()
		button := fmt.Sprintf(
			"[...document.querySelectorAll('%s button')].find(x => x.textContent === %q && !x.disabled)", within, label)
		b.Wait(label+" in "+within, "(x => x && !x.click())("+button+")")
	}
	selectFile := func(name string) {
		b.Eval(fmt.Sprintf(`document.querySelector('[aria-label="select %s"]').click()`, name), nil)
		b.AwaitFrame()
	}
	awaitDialog := func(text string) {
		t.Helper()
		b.Wait(text, fmt.Sprintf("document.querySelector('dialog')?.textContent.includes(%q)", text))
	}
	rename := func(to string) {
		click(".tools", "Rename")
		b.Eval(fmt.Sprintf("document.querySelector('dialog input').value = %q", to), nil)
		saveScreenshots(b, "rename")
		click("dialog", "Rename")
	}
	search := func(text string) {
		b.Eval(fmt.Sprintf(`Object.assign(document.querySelector('.find'), { value: %q })
			.dispatchEvent(new Event('input'))`, text), nil)
	}

	b.Eval("window.confirm = text => !(window.asked = text); location.hash = '#/files/album/way%20out?file'", nil)
	click(".tools", "List")
	awaitListing("trip, IMG_2.jpg, IMG_10.jpg, notes, way out")
	b.Wait("a link without a download", showsTextJS("A symbolic link to /etc/hostname")+
		" && !document.querySelector('#chosen [download]')")
	saveScreenshots(b, "link")
	b.Eval("location.hash = '#/files/album'", nil)

	for _, e := range b.Errors() {
		t.Error(e)
	}

	selectFile("notes")
	rename("IMG_2.jpg")
	b.Wait("a refused replacement", `window.asked?.includes('10 minutes') &&
		document.querySelector('#console .bad')`)
	wantPrefix("IMG_2.jpg", "album", "IMG_2.jpg")
	for _, e := range b.Errors() {
		if !strings.Contains(e, "409 (Conflict)") {
			t.Error(e)
		}
	}

	rename("a+b & c")
	awaitListing("trip, a+b & c, IMG_2.jpg, IMG_10.jpg, way out")

	selectFile("a+b & c")
	selectFile("IMG_10.jpg")
	click(".tools", "Move")
	click("dialog", "trip")
	awaitDialog("build")
	saveScreenshots(b, "move")
	click("dialog", "Move here")
	awaitListing("trip, IMG_2.jpg, way out")
	wantPrefix("notes", "album", "trip", "a+b & c")

	search("*.JPG")
	awaitListing("IMG_2.jpg, IMG_10.jpg, in trip")
	saveScreenshots(b, "search")
	selectFile("IMG_10.jpg")
	click(".tools", "Delete")
	awaitDialog("10 minutes")
	saveScreenshots(b, "delete")
	click("dialog", "Delete")
	awaitListing("IMG_2.jpg")
	search("")
	awaitListing("trip, IMG_2.jpg, way out")

	selectFile("trip")
	click(".tools", "Delete")
	awaitDialog("The trash does not keep all of this")
	saveScreenshots(b, "delete-permanently")
	click("dialog", "Delete permanently")
	awaitListing("IMG_2.jpg, way out")
	if _, err := os.Lstat(p.Path("album", "trip")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the deleted folder: %v", err)
	}

	b.Wait("a layout that needs more peers", `document.querySelector('[value="ec=4+2"]')?.disabled`)
	b.Eval(`document.querySelector('[value="copies=3"]').click()`, nil)
	b.Wait("its cost",
		showsTextJS("on the disks instead of")+" && "+showsTextJS(", and the data survives the loss of 2 peers"))
	b.Wait("the limit of the voters", showsTextJS("the drive stops while 2 of its 3 voters are offline"))
	saveScreenshots(b, "layout")
	click("#layout", "Set")
	b.Wait("the new layout", "document.querySelector('#layout code').textContent.startsWith('copies=3')")
	must(t, os.WriteFile(p.Path("album", "on every peer"), make([]byte, 1000), 0o644))
	if out, code := p.Ctl("wait", "durable", p.Path("album", "on every peer")); code != 0 {
		t.Fatal(out)
	}
}

// checkPageRunningTask checks the page of a running task with long output, and cancels the task.
func checkPageRunningTask(t *testing.T, b *browser.Browser, p *harness.Peer) {
	t.Helper()
	out, code := p.Ctl("run", "--detach", "--", "sh", "-c", "seq 500; exec sleep 600")
	if code != 0 {
		t.Fatal(out)
	}

	b.Eval(fmt.Sprintf("location.hash = '#/jobs/%s'", strings.TrimSpace(out)), nil)
	b.Wait("the end of its output", `(e => e?.textContent.endsWith('500\n') && e.scrollTop > 0 &&
		e.scrollTop + e.clientHeight >= e.scrollHeight - 4)(document.getElementById('output'))`)
	b.Wait("its bar in the chart", "document.querySelector('.lanes .running')")
	saveScreenshots(b, "running")
	pressButton(b, "Cancel")
	b.Wait("its cancellation", "document.querySelector('#console .good')")
}
