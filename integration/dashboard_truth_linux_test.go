package integration

import (
	"crypto/rand"
	"os"
	"strings"
	"testing"

	"dfs/integration/browser"
	"dfs/integration/harness"
)

func TestDashboardKeepsViewAfterLateReply(t *testing.T) {
	harness.NeedFUSE(t)
	harness.Parallel(t)
	b := browser.Open(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	must(t, os.WriteFile(p.Path("letter"), []byte("dear"), 0o644))
	b.SetViewport(1280, 900, false)

	b.Block("*/events.js")
	b.Navigate(openPage(t, "dashboard", "--data", p.Data)())
	b.Wait("the failure of a script", "document.body?.innerText.includes('a part of the page did not arrive')")
	b.Block()
	b.Eval("location.reload()", nil)
	b.Wait("health", showsTextJS("is healthy"))

	// leaveBeforeReply goes to another view while the answer to a click is on its way.
	leaveBeforeReply := func(pattern, button string) {
		t.Helper()
		release := b.HoldAnswers(pattern)
		b.Click(button, 1)
		b.AwaitHeld(1)
		b.Eval("location.hash = '#/shared'", nil)
		b.Wait("the other view", showsTextJS("No running process waits for another one."))
		release()
		b.Wait("the answer", "document.querySelector('#console .good')")
		b.AwaitFrame()

		hash := ""
		b.Eval("location.hash", &hash)
		if hash != "#/shared" {
			t.Errorf("the answer to %s has led to %s", pattern, hash)
		}
	}

	b.Eval("location.hash = '#/jobs'", nil)
	fillField(b, "command", "true")
	leaveBeforeReply("*/run", buttonJS("main", "Run on the least loaded machine"))

	b.Eval("location.hash = '#/files/letter?file'", nil)
	b.Click(buttonJS(".panel", "Rename"), 1)
	b.Eval("document.querySelector('dialog input').value = 'note'", nil)
	leaveBeforeReply("*/move/*", buttonJS("dialog", "Rename"))
}

func TestDashboardNamesWhatBlocksDrain(t *testing.T) {
	harness.NeedFUSE(t)
	harness.Parallel(t)
	b := browser.Open(t)
	c := harness.Start(t, 3, harness.Options{Copies: 2})
	p := c.Peer(1)
	content := []byte(strings.Repeat(rand.Text(), 4000))
	must(t, os.Mkdir(p.Path("thrice"), 0o755))
	mustCtl(t, p, "trash", "keep", p.Mount, "7d")
	mustCtl(t, p, "layout", "set", p.Path("thrice"), "copies=3")
	must(t, os.WriteFile(p.Path("thrice", "deleted"), content, 0o644))
	must(t, os.WriteFile(c.Peer(3).Path("kept"), content, 0o644))
	mustCtl(t, p, "wait", "durable", p.Path("thrice"))
	mustCtl(t, c.Peer(3), "wait", "durable", c.Peer(3).Path("kept"))
	c.WaitHealthy()
	must(t, os.Remove(p.Path("thrice", "deleted")))

	waitUntil(t, "dfsctl names the file", func() bool {
		out, _ := p.Ctl("peer", "drain", "peer-3")
		return strings.Contains(out, "such as "+p.Path("thrice", "deleted")+" (in the trash);")
	})
	b.SetViewport(1280, 900, false)
	b.Navigate(openPage(t, "dashboard", "--data", p.Data)())
	b.Wait("the drive", showsTextJS("Peers and their blocks"))
	b.Eval("location.hash = '#/machines/peer-3'", nil)
	b.Wait("the file", "document.querySelector('#blockers ul')?.textContent === '/thrice/deleted (in the trash)'")
	saveScreenshots(b, "drain-blocked")

	lastRepairEventIs := func(kind string) func() bool {
		return func() bool {
			out, _ := p.Ctl("events")
			last := max(strings.LastIndex(out, "repair stuck"), strings.LastIndex(out, "repair done"))
			return last >= 0 && strings.HasPrefix(out[last:], kind)
		}
	}
	waitUntil(t, "the repair is stuck", lastRepairEventIs("repair stuck"))
	mustCtl(t, p, "trash", "empty", p.Path("thrice", "deleted"), "--yes")
	b.Wait("the end of the drain", retirementJS("peer-3 is empty"))
	waitUntil(t, "the repair is done", lastRepairEventIs("repair done"))

	// Without a quorum, the last map of a file says nothing about it.
	b.Eval("localStorage.blocks = 'kept'; location.hash = '#/'; location.reload()", nil)
	b.Wait("the map", showsTextJS("Every piece was read and checked."))
	c.Peer(2).Kill()
	c.Peer(3).Kill()
	b.Wait("no verdict", showsTextJS("the file cannot be checked now"))
}
