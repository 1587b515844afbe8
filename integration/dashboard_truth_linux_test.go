package integration

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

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

	blocker := p.Path("thrice", "deleted") + " (in the trash)"
	waitUntil(t, "dfsctl names the file", func() bool {
		out, _ := p.Ctl("peer", "drain", "peer-3")
		return strings.Contains(out, "such as "+blocker+";")
	})
	if out, _ := p.Ctl("peer", "info", "peer-3"); !strings.Contains(out, blocker) {
		t.Errorf("peer info prints %q, want %q in it", out, blocker)
	}
	b.SetViewport(1280, 900, false)
	b.Navigate(openPage(t, "dashboard", "--data", p.Data)())
	b.Wait("the drive", showsTextJS("Peers and their blocks"))
	b.Eval("location.hash = '#/machines/peer-3'", nil)
	b.Wait("the file", fmt.Sprintf("document.querySelector('#blockers ul')?.textContent === %q", blocker))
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
	b.Wait("the map", showsTextJS("Every extent was read and checked."))
	c.Peer(2).Kill()
	c.Peer(3).Kill()
	b.Wait("no verdict", showsTextJS("the file cannot be checked now"))
}

func TestBlockedDrainNamesOnlyOwnFilesToUsers(t *testing.T) {
	harness.NeedFUSE(t)
	harness.Parallel(t)
	programs := installForAllUsers(t)
	c := harness.Start(t, 2, harness.Options{Copies: 2, Args: []string{"--plane", "off"}})
	p := c.Peer(1)
	ann := shellUser{t: t, programs: programs, peer: p, id: 3000}
	mustCtl(t, p, "trash", "keep", p.Mount, "7d")
	harness.Shell(t, p.Mount, `chmod 755 ../../..; mkdir -m 700 private
		for name in letter private/kept private/deleted; do head -c 100K /dev/urandom >$name; done
		chown 3000 letter`)
	mustCtl(t, p, "wait", "durable", p.Mount)
	c.WaitHealthy()
	must(t, os.Remove(p.Path("private", "deleted")))

	waitUntil(t, "the administrator sees all files", func() bool {
		out, _ := p.Ctl("peer", "drain", "peer-2")
		return strings.Contains(out, "letter") && strings.Count(out, "private/") == 2
	})

	if out := ann.run("dfsctl peer info peer-2", 0, "letter"); strings.Contains(out, "private/") {
		t.Errorf("a user sees the files of others: %s", out)
	}
}

func TestDashboardRecognizesUploadAfterLostReply(t *testing.T) {
	harness.NeedFUSE(t)
	harness.Parallel(t)
	b := browser.Open(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	b.SetViewport(1280, 900, false)
	b.Navigate(openPage(t, "dashboard", "--data", p.Data)())
	b.Wait("health", showsTextJS("is healthy"))
	b.Eval("location.hash = '#/files/'", nil)
	b.Wait("the files", "document.querySelector('#pick')")

	// upload sends a file, loses the reply after meanwhile has run, and checks the page's report.
	upload := func(name, want string, meanwhile func()) {
		t.Helper()
		local := filepath.Join(t.TempDir(), name)
		must(t, os.WriteFile(local, []byte("mine"), 0o644))
		must(t, os.Chtimes(local, time.Time{}, time.Unix(1e9, 5e8)))
		release := b.HoldAnswers("*/file/" + name + "*")
		defer release()

		b.ChooseFile("#pick", local)
		b.AwaitHeld(1)
		meanwhile()
		b.LoseHeld()

		const report = "document.querySelector('#console').textContent"
		b.Wait("the report", fmt.Sprintf("%s.includes(%q) && %[1]s.includes('Uploaded')", report, name))
		got := ""
		b.Eval(report, &got)
		if !strings.Contains(got, want) {
			t.Errorf("the page reports %q, want %q in it", got, want)
		}
	}

	upload("arrived", "Uploaded 1 file.", func() {})
	upload("taken", "Uploaded 0 of 1 file.", func() { must(t, os.WriteFile(p.Path("taken"), []byte("hers"), 0o644)) })
}
