package integration

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestFilePageDialogsNameLastingEffects(t *testing.T) {
	f := openFilePage(t)
	f.checkReplacingSharedFile()
	f.checkMoveIntoSharedFolder()
	f.checkDeletingSharedFolder()
	f.checkLoginWithoutHistory()
}

// refuseQuestions has the browser's own dialogs answered with Cancel.
func (f filePage) refuseQuestions() {
	f.Eval("window.confirm = text => !(window.asked = text)", nil)
}

func (f filePage) awaitQuestion(text string) {
	f.t.Helper()
	f.Wait(text, fmt.Sprintf("window.asked?.includes(%q)", text))
}

func (f filePage) checkReplacingSharedFile() {
	const warning = "Your 1 share link to menu will show the new file to anybody who has the link."
	f.writeFile("Replace/menu", "public")
	f.writeFile("Replace/diary", "private")
	f.login("Replace/")
	f.click(".names", "select menu")
	f.awaitText("1 selected")
	f.makeLink(".tools", false)

	f.login("Replace/")
	f.refuseQuestions()
	f.click(".names", "select diary")
	f.renameMarked("menu")
	f.awaitQuestion(warning)
	f.wantContent("Replace/menu", "public")

	f.ChooseFile("#pick", f.makeLocalFile("menu", []byte("private")))
	f.awaitText(warning)
	f.click("dialog", "Skip")
}

func (f filePage) checkMoveIntoSharedFolder() {
	f.writeFile("Move/diary", "private")
	f.writeFile("Move/Party/Photos/cake", "public")
	f.login("Move/Party/")
	f.makeLink(".seek", false)

	f.login("Move/")
	f.refuseQuestions()
	f.click(".names", "select diary")
	f.click(".tools", "Move")
	f.click("dialog", "Party")
	f.click("dialog", "Photos")
	f.click("dialog", "Move here")
	f.awaitQuestion("Anybody who has your share link to Party will see diary.")
	f.wantContent("Move/diary", "private")

	// A rename within the shared folder shows nothing new, so it needs no question.
	f.login("Move/Party/Photos/")
	f.refuseQuestions()
	f.click(".names", "select cake")
	f.renameMarked("pie")
	f.awaitNotice("Renamed cake.")

	f.login("Move/")
	f.click(".names", "select Party")
	f.renameMarked("Old party")
	f.awaitListing("Old party", "diary")
	f.refuseQuestions()
	f.click(".names", "select Old party")
	f.renameMarked("Party")
	f.awaitQuestion("Your paused share link to Party will work again")
}

func (f filePage) checkDeletingSharedFolder() {
	f.writeFile("Delete/Trip/Rome/a", "text")
	f.login("Delete/Trip/Rome/")
	f.makeLink(".seek", false)

	f.login("Delete/")
	f.click(".names", "select Trip")
	f.click(".tools", "Delete")
	f.awaitText("Your 1 share link to Rome, and any that others have made, will stop working permanently.")
	saveScreenshots(f.Browser, "page-delete-shared")
}

// checkLoginWithoutHistory deletes the folder that checkDeletingSharedFolder has shared under another login.
func (f filePage) checkLoginWithoutHistory() {
	var login struct{ Password string }
	args := []string{"serve", "user", "add", "guest", f.peer.Path("home", "Delete"), "--state", f.state}
	if os.Geteuid() == 0 {
		args = append(args, "--account", "root")
	}
	f.peer.CtlJSON(&login, args...)

	f.visit(strings.Replace(f.server.url, "//", "//guest:"+login.Password+"@", 1))
	f.click(".names", "select Trip")
	f.click(".tools", "Delete")
	f.awaitText("This login cannot open the trash")
	f.awaitText("Any share links to it will stop working permanently.")
	f.Wait("no promise, and no link of another login", "!/trash keeps|Rome/.test(document.body.innerText)")
}

func TestFilePageExplainsLostDrive(t *testing.T) {
	f := openFilePage(t)
	f.writeFile("Papers/letter", "dear")
	f.login("")
	f.awaitListing("Papers")

	f.peer.Kill()
	f.click(".names", "Papers")
	f.awaitText("the server has lost its connection to the drive")
	f.peer.Restart()
}

func TestFilePageSelectionBarLeavesLastRowFree(t *testing.T) {
	f := openFilePage(t)
	for i := range 30 {
		f.writeFile(fmt.Sprint("file ", i), "text")
	}
	f.SetViewport(360, 640, false)
	f.login("")

	f.click(".names", "select file 29")
	f.awaitText("1 selected")
	f.Wait("the last row above a bar that shows all its buttons", `(bar => {
		scrollTo(0, document.documentElement.scrollHeight)
		const row = document.querySelector('.names tr:last-child').getBoundingClientRect()
		return row.bottom <= bar.getBoundingClientRect().top && bar.scrollWidth <= bar.clientWidth
	})(document.querySelector('.choosing'))`)
}

const smallPDF = `%PDF-1.4
1 0 obj <</Type /Catalog /Pages 2 0 R>> endobj
2 0 obj <</Type /Pages /Kids [3 0 R] /Count 1>> endobj
3 0 obj <</Type /Page /Parent 2 0 R /MediaBox [0 0 200 200]>> endobj
4 0 obj <</Title (Annual report)>> endobj
trailer <</Root 1 0 R /Info 4 0 R>>
%%EOF
`

func TestFilePageOpensPDFWithoutScripts(t *testing.T) {
	f := openFilePage(t)
	f.writeFile("report.pdf", smallPDF)
	f.writeFile("page.pdf", "<!doctype html><script>localStorage.owned = 1</script>")
	open := func(name string) {
		f.login("")
		f.click(".names", name)
		f.Wait("Open",
			"(a => a && !Object.assign(a, { target: '' }).click())(document.querySelector('.panel [target]'))")
		f.Wait("the browser's viewer", "document.contentType === 'application/pdf'")
	}

	open("report.pdf")
	waitUntil(t, "the viewer shows the document's title", func() bool {
		var tabs struct{ TargetInfos []struct{ Title string } }
		f.Call("", "Target.getTargets", map[string]any{}, &tabs)
		return strings.Contains(fmt.Sprint(tabs), "Annual report")
	})

	open("page.pdf")
	f.login("")
	f.Wait("no script of a user", "!localStorage.owned")
}
