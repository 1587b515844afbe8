package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"dfs/integration/harness"
)

func TestFilePageSaysWhatHappened(t *testing.T) {
	f := openFilePage(t)
	f.checkControlSendsOneRequest()
	f.checkStop()
	f.checkUploadIntoRenamedFolder()
	f.checkTypedNames()
	f.checkPartialMove()
	f.checkDeadLinks()
	f.checkOpenPagesOfDeadLinks()
}

func (f filePage) makeLocalFile(name string, data []byte) string {
	path := filepath.Join(f.t.TempDir(), name)
	must(f.t, os.WriteFile(path, data, 0o644))
	return path
}

func (f filePage) awaitText(text string) {
	f.t.Helper()
	f.Wait(text, fmt.Sprintf("document.body?.innerText.includes(%q)", text))
}

func (f filePage) checkControlSendsOneRequest() {
	const restore = `document.querySelector('[aria-label="Restore letter"]')`
	f.writeFile("letter", "dear")
	must(f.t, os.Remove(f.peer.Path("home", "letter")))
	f.login("#/files/?earlier")

	release := f.HoldAnswers("*/trash/letter*")
	f.Click(restore, 2)
	f.AwaitHeld(1)
	f.Click(restore, 1)
	f.Wait("a busy button", restore+".ariaBusy")
	release()

	f.awaitNotice("Restored letter")
	f.Wait("an empty trash", "!"+restore)
	f.wantContent("letter", "dear")
	if refusals := f.Errors(); len(refusals) > 0 {
		f.t.Errorf("the page has sent more than one request: %v", refusals)
	}
}

// checkStop stops an upload that waits behind another one, and then that one, whose file has arrived already.
func (f filePage) checkStop() {
	f.login("")
	release := f.HoldAnswers("*/first?*at=0")
	f.ChooseFile("#pick", f.makeLocalFile("first", []byte("1")))
	f.AwaitHeld(1)
	f.ChooseFile("#pick", f.makeLocalFile("second", []byte("2")))

	f.Click("document.querySelectorAll('.sending button')[1]", 1)
	f.awaitNotice("Uploaded 0 of 1 file.The upload was stopped.")

	f.click(".sending", "Stop")
	f.Wait("no upload", "!document.querySelector('.sending')")
	release()
	f.awaitNotice("Uploaded 1 file.")
	f.wantContent("first", "1")
	f.awaitListing("first", "letter")
}

func (f filePage) checkUploadIntoRenamedFolder() {
	film := seededBytes(3, 3<<20)
	must(f.t, os.Mkdir(f.peer.Path("home", "Trip"), 0o755))
	f.login("Trip/")
	f.LimitUploads(20_000)
	f.ChooseFile("#pick", f.makeLocalFile("film", film))
	f.Wait("progress", "document.querySelector('progress')?.value > 1000")

	must(f.t, os.Rename(f.peer.Path("home", "Trip"), f.peer.Path("home", "Rome")))
	f.LimitUploads(-1)
	f.awaitNotice("The folder Trip was renamed, moved or deleted.")

	f.click(".place", "home")
	f.click(".names", "Rome")
	f.awaitText("Upload into Rome")
	saveScreenshots(f.Browser, "page-stranded")
	f.click("#stranded", "Upload into Rome")
	f.awaitNotice("Uploaded 1 file.")
	f.wantContent("Rome/film", string(film))
}

func (f filePage) checkTypedNames() {
	f.writeFile("Names/a.txt", "text")
	f.login("Names/")
	f.click(".seek", "New folder")
	f.fill("dialog input", "Letters ")
	f.click("dialog", "Create")
	f.awaitListing("Letters", "a.txt")

	f.click(".names", "a.txt")
	for _, name := range []string{"b (1).txt", "c+d's ü!.txt", "my photo1.txt"} {
		f.click(".panel", "Rename")
		f.fill("dialog input", name)
		f.click("dialog", "Rename")
		f.Wait("the panel of "+name, fmt.Sprintf(`document.querySelector('.panel h2')?.textContent === %q &&
			document.querySelector('.here .name')?.textContent === %[1]q`, name))
	}

	f.fill(".find", "my photo*.txt")
	f.awaitListing("my photo1.txt")
}

func (f filePage) checkPartialMove() {
	for _, name := range []string{"a", "b/x", "into/b/y"} {
		f.writeFile("Part/"+name, "text")
	}
	f.login("Part/")
	f.click(".names", "select a")
	f.click(".names", "select b")
	f.click(".tools", "Move")
	f.click("dialog", "into")
	f.click("dialog", "Move here")
	f.awaitNotice("Moved 1 of 2 items.b: the name is taken")
}

func (f filePage) checkDeadLinks() {
	f.writeFile("Party/cake.jpg", makePhoto(f.t, 1))
	f.login("Party/")
	link := f.makeLink(".seek", false)

	f.visit(link)
	f.awaitListing("cake.jpg")
	harness.Shell(f.t, f.peer.Path("home"), "mv Party Feast")
	f.click(".tiles", "cake.jpg")
	f.Wait("the cause in the viewer", "document.querySelector('.viewer p')?.textContent.includes('link is paused')")

	f.SetViewport(390, 800, false)
	f.visit(link)
	f.awaitText("This link is paused")
	f.Wait("letters of a phone's size", "innerWidth === 390")

	f.login("")
	f.click(".seek", "Share")
	f.awaitText("paused: its folder was moved")
	f.click("dialog", "Remove")
	f.Wait("no link", "!document.querySelector('dialog table')")
	f.visit(link)
	f.awaitText("This link does not exist")
}

// checkOpenPagesOfDeadLinks ends links while their pages are open. These pages have no list that would notice it.
func (f filePage) checkOpenPagesOfDeadLinks() {
	const returnToTab = "document.dispatchEvent(new Event('visibilitychange'))"
	awaitEnd := func(text string) {
		f.t.Helper()
		f.Wait(text, fmt.Sprintf("document.querySelector('.ends')?.textContent.includes(%q)", text))
	}
	f.writeFile("Inbox/note.txt", "text")

	f.login("Inbox/")
	f.visit(f.makeLink(".seek", true))
	awaitEnd("works until")
	harness.Shell(f.t, f.peer.Path("home"), "mv Inbox Outbox")
	f.ChooseFile("#pick", f.makeLocalFile("late", []byte("1")))
	awaitEnd("link is paused")

	harness.Shell(f.t, f.peer.Path("home"), "mv Outbox Inbox")
	f.Eval(returnToTab, nil)
	awaitEnd("works until")

	f.login("Inbox/")
	f.click(".names", "select note.txt")
	link := f.makeLink(".tools", false)
	f.visit(link)
	awaitEnd("works until")
	mustCtl(f.t, f.peer, "serve", "link", "remove", link, "--state", f.state)
	f.Eval(returnToTab, nil)
	awaitEnd("link does not exist")
	saveScreenshots(f.Browser, "page-link-removed")
}
