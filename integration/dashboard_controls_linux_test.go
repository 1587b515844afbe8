package integration

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"dfs/integration/browser"
	"dfs/integration/harness"
)

func TestDashboardSendsEachWishOnce(t *testing.T) {
	harness.NeedFUSE(t)
	harness.Parallel(t)
	b := browser.Open(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	b.SetViewport(1280, 900, false)
	b.Navigate(openPage(t, "dashboard", "--data", p.Data)())
	b.Wait("health", showsTextJS("is healthy"))

	// submit types into a field, and clicks the button of its form.
	submit := func(field, text string, clicks int) {
		t.Helper()
		input := fmt.Sprintf("document.querySelector('[name=%s]')", field)
		b.Wait(field, input)
		b.Eval(fmt.Sprintf("%s.value = %q", input, text), nil)
		b.Click(input+".form.querySelector('button')", clicks)
	}

	b.Eval("location.hash = '#/jobs'", nil)
	b.Wait("the tasks", showsTextJS("0 tasks running"))
	release := b.HoldAnswers("*/run")
	submit("command", "sleep 1000", 2)
	b.AwaitHeld(1)
	submit("command", "sleep 1000", 1)
	b.Wait("a busy form", "document.querySelector('form[aria-busy]')")
	release()
	b.Wait("the answers", "!document.querySelector('[aria-busy]')")

	var list struct{ Tasks []struct{ ID string } }
	out, _ := p.Ctl("task", "list", "--json")
	must(t, json.Unmarshal([]byte(out), &list))
	if len(list.Tasks) != 1 {
		t.Errorf("the page has started %d tasks, want 1", len(list.Tasks))
	}

	// An edit is sent although the one before has no answer yet.
	b.Eval("location.hash = '#/shared'", nil)
	b.Wait("the keys", showsTextJS("No keys yet"))
	b.Eval("document.querySelector('[name=key]').value = 'colour'", nil)
	release = b.HoldAnswers("*/run")
	submit("value", "red", 1)
	b.AwaitHeld(1)
	submit("value", "green", 1)
	release()
	b.Wait("the last value", "!document.querySelector('[aria-busy]') && "+showsTextJS("green"))
}

func TestDashboardUploadKeepsItsDate(t *testing.T) {
	harness.NeedFUSE(t)
	harness.Parallel(t)
	b := browser.Open(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	local := filepath.Join(t.TempDir(), "letter")
	must(t, os.WriteFile(local, []byte("dear"), 0o644))
	must(t, os.Chtimes(local, localDate, localDate))

	b.Navigate(openPage(t, "dashboard", "--data", p.Data)())
	b.Wait("health", showsTextJS("is healthy"))
	b.Eval("location.hash = '#/files/'", nil)
	b.Wait("the list", "document.querySelector('[data-key=list]')")
	b.Drop("h1", local)
	b.Wait("the upload", showsTextJS("letter"))

	info, err := os.Stat(p.Path("letter"))
	must(t, err)
	if !info.ModTime().Equal(localDate) {
		t.Errorf("the file has the date %v, want %v", info.ModTime(), localDate)
	}
}
