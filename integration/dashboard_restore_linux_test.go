package integration

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"dfs/integration/browser"
	"dfs/integration/harness"
)

// checkPageRestore checks the sizes of folders, and restores from the trash and from a snapshot.
func checkPageRestore(t *testing.T, b *browser.Browser, p *harness.Peer) {
	t.Helper()
	const oddFolder = "f\xff %41#" + hostileMarkup // a folder
	writeFile := func(text string, path ...string) { must(t, os.WriteFile(p.Path(path...), []byte(text), 0o644)) }
	wantContent := func(want string, path ...string) {
		t.Helper()
		if got, err := os.ReadFile(p.Path(path...)); err != nil || string(got) != want {
			t.Errorf("%q has %q (%v), want %q", path, got, err, want)
		}
	}
	rowJS := func(within, text string) string {
		return fmt.Sprintf("[...document.querySelectorAll('%s tr')].find(r => r.textContent.includes(%q))",
			within, text)
	}
	clickRestore := func(within, text string) {
		b.Wait(text+" in "+within, rowJS(within, text))
		b.Eval(rowJS(within, text)+".querySelector('button').click()", nil)
	}
	awaitCommand := func(command string) {
		b.Wait(command, fmt.Sprintf(`document.querySelector('#console .good') &&
			document.querySelector('#console code').textContent.includes(%q)`, command))
	}

	must(t, os.MkdirAll(p.Path("past", oddFolder, "sub"), 0o755))
	writeFile(strings.Repeat("x", 123), "past", oddFolder, "sub", "inner")
	writeFile("first", "past", "letter")
	for _, args := range [][]string{
		{"layout", "set", p.Path("past"), "trash=7d"}, {"snapshot", "create", p.Path("past"), "monday"},
	} {
		if out, code := p.Ctl(args...); code != 0 {
			t.Fatalf("%v: %s", args, out)
		}
	}

	writeFile("the second", "past", "new")
	must(t, os.Rename(p.Path("past", "new"), p.Path("past", "letter")))
	must(t, os.RemoveAll(p.Path("past", oddFolder)))

	b.Eval("window.confirm = () => true; location.hash = '#/files/past?earlier'", nil)
	b.Wait("one row for each removal", "document.querySelectorAll('#trash tbody tr').length === 2")
	saveScreenshots(b, "trash")
	clickRestore("#trash", "%41#<img src=x")
	awaitCommand("trash restore")
	wantContent(strings.Repeat("x", 123), "past", oddFolder, "sub", "inner")
	b.Wait("the size of a folder", rowJS("[data-key=list]", "123 B"))
	clickRestore("#trash", "letter")
	awaitCommand("letter.restored-")
	wantContent("the second", "past", "letter")

	harness.Shell(t, p.Path("past"), "mkdir torn; touch torn/kept torn/lost torn/old; rm torn/old; rm -r torn")
	mustCtl(t, p, "trash", "empty", p.Path("past", "torn", "lost"), "--yes")
	clickRestore("#trash", "torn")
	b.Wait("the counts", `document.querySelector('#console .bad') &&
		/trash: 1 name.*dropped 1 name/s.test(document.querySelector('#console pre').textContent)`)
	wantContent("", "past", "torn", "kept")

	b.Eval("location.hash = '#/files/past/letter?file'", nil)
	b.Wait("an earlier version", rowJS("#versions", "monday"))
	saveScreenshots(b, "versions")
	b.Eval("fetch(document.querySelector('#versions a').href).then(r => r.text()).then(t => window.old = t)", nil)

	b.Wait("its download", "window.old === 'first'")
	clickRestore("#versions", "monday")
	awaitCommand("dfsctl restore")
	wantContent("first", "past", "letter")
	b.Wait("the replaced version", newestVersionIsJS("the second"))
	for _, e := range b.Errors() {
		if !strings.Contains(e, "409 (Conflict)") { // the name that was taken
			t.Error(e)
		}
	}
}
