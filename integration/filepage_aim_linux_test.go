package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/integration/harness"
)

// buttonJS returns JavaScript for the enabled button with a label within an element.
func buttonJS(within, label string) string {
	return fmt.Sprintf("[...document.querySelectorAll('%s button:enabled')].find(x => x.textContent === %q)",
		within, label)
}

// wantClicks checks the labels of the elements that get a click during act.
func (f filePage) wantClicks(want string, act func()) {
	f.t.Helper()
	f.Eval(`window.clicks = []
		window.record ??= event => clicks.push(event.target.textContent.slice(0, 20))
		document.addEventListener('click', record, true)`, nil)
	act()
	f.AwaitFrame()

	got := ""
	f.Eval("clicks.join()", &got)
	if got != want {
		f.t.Errorf("the clicks have reached %q, want %q", got, want)
	}
}

func TestFilePageDropsSecondHalfOfDoubleTap(t *testing.T) {
	f := openFilePage(t)
	for _, text := range []string{"one", "two", "three", "four"} {
		f.writeFile("next", text)
		must(t, os.Rename(f.peer.Path("home", "next"), f.peer.Path("home", "letter")))
	}
	f.login("#/files/letter?file")
	f.Wait("the versions", buttonJS("#versions", "Restore"))

	f.wantClicks("Rename", func() { f.Click(buttonJS(".panel", "Rename"), 2) })
	f.wantClicks("Cancel", func() { f.Click(buttonJS("dialog", "Cancel"), 2) })

	// The page does not see the tap that answers a dialog of the browser. A user needs some time for that answer.
	f.wantClicks("", func() {
		f.Eval(`import('/.dfs-page/busy.js').then(({ confirmed }) => {
			const secondTap = ['mousedown', 'click'].map(type => new MouseEvent(type, { detail: 1, bubbles: true }))
			window.confirm = () => { for (const end = performance.now() + 200; performance.now() < end; ); }
			confirmed?.('Continue?')
			secondTap.forEach(event => document.querySelector('h1').dispatchEvent(event))
		})`, nil)
	})

	f.login("")
	f.click(".names", "letter")
	f.click(".panel", "Delete")
	f.wantClicks("Delete", func() { f.DoubleTap(buttonJS("dialog", "Delete")) })
	f.awaitNotice("Deleted letter.")
	if _, err := os.Stat(f.peer.Path("home", "letter")); !os.IsNotExist(err) {
		t.Errorf("the deleted file is there: %v", err)
	}
}

func TestFilePageStatesOnlyWhatItKnows(t *testing.T) {
	f := openFilePage(t)
	f.checkRetentionOfNewFile()
	f.checkLostReplies()
	f.checkRenameOfSharedFolder()
	f.checkRenameDuringUpload()
	f.checkRefusalHidesServerPath()
}

func (f filePage) checkRetentionOfNewFile() {
	f.login("")
	f.writeFile("new", "old")
	f.ChooseFile("#pick", f.makeLocalFile("new", []byte("new")))
	f.awaitText("may keep new for only 10 minutes")
	f.click("dialog", "Skip")

	f.writeFile("Folder/a", "text")
	f.login("")
	f.click(".names", "select Folder")
	f.click(".tools", "Delete")
	f.awaitText("The trash keeps it for 7 days.")
	f.awaitText("10 minutes for anything under 1 minute old")
}

// loseReply lets act make a change, and breaks the connection after the server has answered.
func (f filePage) loseReply(pattern string, act func()) {
	release := f.HoldAnswers(pattern)
	act()
	f.AwaitHeld(1)
	f.LoseHeld()
	release()
}

func (f filePage) renameMarked(to string) {
	f.click(".tools", "Rename")
	f.fill("dialog input", to)
	f.click("dialog", "Rename")
}

func (f filePage) checkLostReplies() {
	f.writeFile("Lost/a", "text")
	f.login("Lost/")

	f.click(".names", "select a")
	f.loseReply("*/Lost/a?any-spelling", func() { f.renameMarked("b") })
	f.awaitNotice("Renamed a.")
	f.wantContent("Lost/b", "text")

	f.click(".names", "select b")
	f.Block("*/Lost/b?any-spelling")
	f.renameMarked("c")
	f.awaitNotice("this is not done so far")

	f.Block("*/Lost/b*")
	f.renameMarked("c")
	f.awaitNotice("it is not known whether this was done")
	f.Block()

	f.click(".tools", "Delete")
	f.loseReply("*/Lost/b", func() { f.click("dialog", "Delete") })
	f.awaitNotice("Deleted b.")
}

func (f filePage) checkRenameOfSharedFolder() {
	f.writeFile("Shared/Party/a", "text")
	f.login("Shared/Party/")
	link := f.makeLink(".seek", false)

	f.login("Shared/")
	f.Eval("window.confirm = text => !(window.asked = text)", nil)
	f.click(".names", "select Party")
	f.renameMarked("Feast")
	f.Wait("the warning", "window.asked?.includes('1 share link to Party will stop working')")
	f.wantContent("Shared/Party/a", "text")

	must(f.t, os.RemoveAll(f.peer.Path("home", "Shared", "Party")))
	f.login("Shared/")
	f.click(".seek", "Share")
	f.awaitText("Moving it back revives the link; a restore does not.")

	mustCtl(f.t, f.peer, "trash", "restore", f.peer.Path("home", "Shared", "Party"))
	f.visit(link)
	f.awaitText("This link has ended")
}

func (f filePage) checkRenameDuringUpload() {
	local := filepath.Join(f.t.TempDir(), "Trip")
	must(f.t, os.Mkdir(local, 0o755))
	must(f.t, os.WriteFile(local+"/film", seededBytes(5, 3<<20), 0o644))
	must(f.t, os.Mkdir(f.peer.Path("home", "Uploads"), 0o755))
	f.login("Uploads/")
	f.LimitUploads(20_000)
	f.ChooseFile("#pick-folder", local)
	f.Wait("progress", "document.querySelector('progress')?.value > 1000")
	f.Eval("location.hash = '#/files/'", nil)
	f.click(".names", "Uploads")

	f.click(".names", "select Trip")
	f.renameMarked("Rome")
	f.awaitNotice("an upload into it is still running")

	// The page cannot hold up a rename on the mount.
	harness.Shell(f.t, f.peer.Path("home", "Uploads"), "mv Trip Rome")
	f.LimitUploads(-1)
	f.awaitNotice("The folder Trip was renamed, moved or deleted.")
	f.click(".names", "Rome")
	f.click("#stranded", "Upload into Rome")
	f.awaitListing("film")
}

func (f filePage) checkRefusalHidesServerPath() {
	for _, text := range []string{"one", "two"} {
		f.writeFile("Data/next", "SQLite format 3\x00"+text)
		must(f.t, os.Rename(f.peer.Path("home", "Data", "next"), f.peer.Path("home", "Data", "db")))
	}
	f.writeFile("Data/db-wal", "log")
	f.login("Data/")
	f.click(".names", "db")
	f.Eval("window.confirm = text => !(window.asked = text)", nil)

	f.Click(buttonJS("#versions", "Restore"), 1)
	f.Wait("the question", "window.asked")

	asked := ""
	f.Eval("asked", &asked)
	if !strings.Contains(asked, `"./Data/db"`) || strings.Contains(asked, "home") {
		f.t.Errorf("the page asks %q, want paths below the served directory", asked)
	}
}

func TestFilePageFailsReadablyOnPhone(t *testing.T) {
	f := openFilePage(t)
	f.writeFile("bob/letter", "dear")

	f.Block("*/upload.js")
	f.Navigate(strings.Replace(f.server.url, "//", "//any:"+f.server.password+"@", 1))
	f.awaitText("a part of the page did not arrive")
	f.click("main", "List the files")
	f.awaitText("bob/")
	f.Block()

	f.visit(f.server.url + ".dfs-page/file/missing")
	f.Wait("letters of a phone's size", "innerWidth === 390")

	must(t, os.Rename(f.peer.Path("home"), f.peer.Path("away")))
	f.login("")
	f.awaitText("The served directory cannot be opened")
	f.Wait("letters of a phone's size", "innerWidth === 390")
}
