package integration

import (
	"fmt"
	"strings"
	"testing"

	"dfs/integration/browser"
	"dfs/integration/harness"
)

// labelledButtonJS returns JavaScript for the first button with a label.
func labelledButtonJS(label string) string {
	return fmt.Sprintf("[...document.querySelectorAll('main button')].find(x => x.textContent === %q)", label)
}

// fillField replaces the text of the field with a name.
func fillField(b *browser.Browser, name, text string) {
	field := fmt.Sprintf("document.querySelector('main input[name=%s]')", name)
	b.Wait("the field "+name, field)
	b.Eval(fmt.Sprintf("%s.value = %q", field, text), nil)
}

// ctlOutput returns the output of a command that must succeed.
func ctlOutput(t *testing.T, p *harness.Peer, args ...string) string {
	t.Helper()
	out, code := p.Ctl(args...)
	if code != 0 {
		t.Fatalf("dfsctl %v: exit code %d: %s", args, code, out)
	}
	return out
}

func TestDashboardShowsValuesAsDfsctlDoes(t *testing.T) {
	harness.NeedFUSE(t)
	harness.Parallel(t)
	b := browser.Open(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	b.SetViewport(1280, 900, false)
	b.Navigate(openPage(t, "dashboard", "--data", p.Data)())
	b.Wait("health", showsTextJS("is healthy"))

	checkPageKeys(t, b, p)
	checkPageQueues(t, b, p)
	checkPageOutput(t, b)
	checkPageResult(t, b, p)
	checkPageLinksWaiter(t, b, p)
	for _, e := range b.Errors() {
		t.Error(e)
	}
}

func checkPageKeys(t *testing.T, b *browser.Browser, p *harness.Peer) {
	b.Eval("location.hash = '#/shared'", nil)
	fillField(b, "key", "dash")
	fillField(b, "value", "-")
	release := b.HoldAnswers("*/run")
	b.Click(labelledButtonJS("Set"), 1)
	b.AwaitHeld(1)
	fillField(b, "key", "next")
	release()
	b.Wait("the answer", "document.querySelector('#console .good')")

	if got := ctlOutput(t, p, "kv", "get", "dash"); got != "-\n" {
		t.Errorf("the value - was stored as %q", got)
	}
	typed := ""
	b.Eval("document.querySelector('input[name=key]').value", &typed)
	if typed != "next" {
		t.Errorf("a late answer left %q of the next key", typed)
	}

	ctlOutput(t, p, "kv", "set", "long", strings.Repeat("x", 1000)+"END")
	ctlOutput(t, p, "kv", "set", "binary", "a\xff")
	b.Wait("bytes that are no text", showsTextJS(`"a\xff"`))
	const row = "document.querySelector('[data-key=long]')"
	b.Wait("the mark of a cut value", row+"?.innerText.includes('803 more characters')")
	b.Click(row+".querySelector('.mark')", 1)
	b.Wait("the rest of the value", row+".innerText.includes('xEND')")

	ctlOutput(t, p, "bank", "resource", "units=5000001")
	b.Wait("a long amount", showsTextJS("5,000,001"))

	session := ""
	b.Eval(`import('./exact.js').then(m => String(m.parse('{"session": 18446744073709551615}').session))`, &session)
	if session != "18446744073709551615" {
		t.Errorf("the largest number of a document became %s", session)
	}
}

func checkPageQueues(t *testing.T, b *browser.Browser, p *harness.Peer) {
	send := func(queue, text string) {
		fillField(b, "name", queue)
		fillField(b, "text", text)
		release := b.HoldAnswers("*/run")
		b.Click(labelledButtonJS("Send"), 2)
		b.AwaitHeld(1)
		release()
		b.Wait("an empty form", "!document.querySelector('input[name=name]').value")
	}

	send("fresh", "-")
	b.Click(labelledButtonJS("Look"), 1)
	b.Wait("the message",
		"document.getElementById('messages')?.innerText.includes('fresh had 1 message ready')")
	if got := ctlOutput(t, p, "queue", "receive", "fresh", "--ack"); got != "-\n" {
		t.Errorf("the message - arrived as %q", got)
	}

	ctlOutput(t, p, "queue", "create", "small", "--max", "7")
	send("small", "hello")
	b.Wait("that a queue keeps its settings", showsTextJS("1 of 7"))
	saveScreenshots(b, "values")
}

func checkPageOutput(t *testing.T, b *browser.Browser) {
	b.Eval("location.hash = '#/jobs'", nil)
	fillField(b, "command", `echo first; seq 50000; printf '\033[1;31mred\033[0m\n'`)
	b.Click(labelledButtonJS("Run on the least loaded machine"), 1)
	b.Wait("output without colour codes", `document.getElementById('output')?.textContent.endsWith('50000\nred\n')`)
	b.Wait("the mark of cut output", showsTextJS("only the end of the output"))
	saveScreenshots(b, "output")

	whole := ""
	b.Eval("fetch(document.querySelector('#chosen a[download]').href).then(r => r.text())", &whole)
	if !strings.HasPrefix(whole, "first\n1\n") || strings.Count(whole, "\n") != 50002 {
		t.Errorf("the download has %d lines, want 50002; it begins with %.20q", strings.Count(whole, "\n"), whole)
	}
}

func checkPageResult(t *testing.T, b *browser.Browser, p *harness.Peer) {
	harness.Shell(t, p.Mount, `echo 'def main(x): return {"10": x * x, "9": [2.0, "a, }"]}' >square.star`)
	id := submitTask(p, "--function", "main", "--args", "[123456789012]", p.Path("square.star"))
	b.Eval("location.hash = '#/jobs/"+id+"'", nil)
	b.Wait("all digits of the result", showsTextJS("15241578753153483936144"))

	shown := ""
	b.Eval("document.querySelector('#chosen code.exact').textContent", &shown)
	if info := ctlOutput(t, p, "task", "info", id); !strings.Contains(info, " "+shown+"\n") {
		t.Errorf("the page shows the result %s, and dfsctl:\n%s", shown, info)
	}
}

func checkPageLinksWaiter(t *testing.T, b *browser.Browser, p *harness.Peer) {
	ctlOutput(t, p, "sem", "create", "door")
	harness.Shell(t, p.Mount, `printf 'def main():\n  sem.wait("door")\n  sem.wait("door")\n' >twice.star`)
	id := submitTask(p, "--function", "main", p.Path("twice.star"))

	b.Eval("location.hash = '#/shared'", nil)
	b.Wait("a link in the graph", fmt.Sprintf(`document.querySelector('.waits a[href="#/jobs/%s"]')`, id))
	b.Click("document.querySelector('[data-key=door] td:last-child a')", 1)
	b.Wait("the task that waits", showsTextJS("Task "+id))
}
