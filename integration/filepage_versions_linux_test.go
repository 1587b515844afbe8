package integration

import (
	"bytes"
	"fmt"
	"net/url"
	"os"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// newestVersionIsJS returns JavaScript that is true if the download of the newest version gives text.
func newestVersionIsJS(text string) string {
	return fmt.Sprintf(`(a => a && fetch(a.href).then(r => r.text()).then(t => window.newest = t))(
		document.querySelector('#versions a')), window.newest === %q`, text)
}

// awaitVersions waits until the page has the list of dfsctl versions, and returns a selector for each row.
func (f filePage) awaitVersions(name string, want int) (rows []string) {
	f.t.Helper()
	var ids []string
	for _, v := range listVersions(f.t, f.peer, f.peer.Path("home", name), want) {
		ids = append(ids, v.ID)
		rows = append(rows, fmt.Sprintf("#versions [data-key=%q]", v.ID))
	}
	f.Wait(fmt.Sprint("the versions ", ids), fmt.Sprintf(
		"[...document.querySelectorAll('#versions tbody tr')].map(r => r.dataset.key).join() === %q",
		strings.Join(ids, ",")))
	return rows
}

func TestFilePageDownloadsAndRestoresVersions(t *testing.T) {
	f := openFilePage(t)
	const name = "50% #1 für Bob.txt"
	thirdVersion := seededBytes(3, admin.VersionPartMax+1000)
	f.writeFile(name, "first")
	mustCtl(t, f.peer, "snapshot", "create", f.peer.Mount, "monday")
	harness.Shell(t, f.peer.Path("home"), `echo ', second' >>"$0"`, name) // only the snapshot has the first
	for _, text := range []string{string(thirdVersion), "fourth", "fifth"} {
		f.writeFile(name, text)
	}
	harness.Shell(t, f.peer.Path("home"), `"$0" -c 'import os; os.fsync(os.open("lock", os.O_CREAT | os.O_WRONLY))
os.remove("lock")'`, harness.NeedProgram(t, "python3", "python3"))

	f.login("#/files/?earlier")
	awaitTrashRows := func(rows int) {
		t.Helper()
		f.Wait(fmt.Sprint(rows, " rows"), fmt.Sprint("document.querySelectorAll('#trash tbody tr').length === ", rows))
	}
	awaitTrashRows(1)
	f.Wait("the counts", showsTextJS("Hidden: 1 temporary file and 2 older versions."))
	saveScreenshots(f.Browser, "page-trash-brief")
	f.click("#trash", "Show all")
	awaitTrashRows(4)
	f.click("#trash", "Show less")
	f.click("#trash", "3 versions")

	rows := f.awaitVersions(name, 4)
	f.Wait("buttons within the screen", `[...document.querySelectorAll('#versions :is(a, button)')]
		.every(x => x.getBoundingClientRect().right <= innerWidth)`)
	saveScreenshots(f.Browser, "page-versions")
	f.click(rows[1], "Download")
	if got := f.awaitDownload(name); !bytes.Equal(got, thirdVersion) {
		t.Errorf("the download has %d bytes: %.20q", len(got), got)
	}

	id := listVersions(t, f.peer, f.peer.Path("home", name), 4)[1].ID
	route := ".dfs-page/save/" + url.PathEscape(name) + "?id=" + url.QueryEscape(id)
	if got := f.server.wantStatus(206, "GET", route, nil, "Range: bytes=777-"); !bytes.Equal(got, thirdVersion[777:]) {
		t.Errorf("a resumed download has %d bytes: %.20q", len(got), got)
	}

	writer, err := os.OpenFile(f.peer.Path("home", name), os.O_WRONLY, 0)
	must(t, err)
	defer writer.Close()
	f.click(rows[1], "Restore")
	restoredName := strings.Replace(name, ".txt", ".restored-"+id+".txt", 1)
	f.awaitNotice("Restored " + restoredName)
	f.wantContent(restoredName, string(thirdVersion))
	f.wantContent(name, "fifth")
	must(t, writer.Close())

	f.click(rows[1], "Restore")
	f.awaitNotice("Restored " + name)
	f.wantContent(name, string(thirdVersion))
	f.Wait("the replaced version", newestVersionIsJS("fifth"))
	f.click("#versions", "Restore")
	f.Wait("another newest version", "document.querySelector('#versions tbody tr').textContent.includes('MB')")
	f.wantContent(name, "fifth")

	for _, e := range f.Errors() {
		if !strings.Contains(e, "status of 409") { // the file that was open
			t.Error(e)
		}
	}

	must(t, os.Remove(f.peer.Path("home", name)))
	f.login("?gone#/files/" + url.PathEscape(name) + "?file")
	f.click("#versions", "Restore the version in monday")
	f.awaitNotice("Restored " + name)
	f.wantContent(name, "first")
}
