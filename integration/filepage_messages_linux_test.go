package integration

import (
	"os"
	"testing"
)

func TestFilePageControlSendsOneRequest(t *testing.T) {
	f := openFilePage(t)
	f.writeFile("letter", "dear")
	must(t, os.Remove(f.peer.Path("home", "letter")))
	f.login("#/files/?earlier")
	const restore = `document.querySelector('[aria-label="Restore letter"]')`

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
		t.Errorf("the page has sent more than one request: %v", refusals)
	}
}
