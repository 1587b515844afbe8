package integration

import (
	"bufio"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/integration/browser"
	"dfs/integration/harness"
)

// openPage starts a command of dfsctl that serves a page, and returns a function that asks it for a link.
func openPage(t *testing.T, args ...string) (nextLink func() string) {
	t.Helper()
	return startPage(t, exec.Command(harness.Program("dfsctl"), append(args, "--listen", "127.0.0.1:0")...))
}

// startPage is openPage for a prepared command.
func startPage(t *testing.T, cmd *exec.Cmd) (link func() string) {
	t.Helper()
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		cmd.Stderr = os.Stderr
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		if err := cmd.Wait(); err != nil {
			t.Errorf("dfsctl %s: %v", cmd.Args[1], err)
		}
	})

	links := bufio.NewReader(stdout)
	return func() string {
		link, err := links.ReadString('\n')
		if err == nil {
			_, err = stdin.Write([]byte("\n")) // for the next call
		}
		if err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(link)
	}
}

// showsTextJS returns JavaScript that is true if the page shows text. Entries of menus do not count.
func showsTextJS(text string) string {
	return fmt.Sprintf(`[...document.querySelectorAll('main :is(h1, h2, p, td, pre, code, span)')]
		.some(e => e.textContent.includes(%q))`, text)
}

// pressButton presses the first button with a label.
func pressButton(b *browser.Browser, label string) {
	button := fmt.Sprintf("[...document.querySelectorAll('button')].find(x => x.textContent === %q)", label)
	b.Wait("the button "+label, button)
	b.Eval(button+".click()", nil)
}

// saveScreenshots saves the page in both themes and widths into the directory DFS_PICTURES, if that is set.
func saveScreenshots(b *browser.Browser, names ...string) {
	dir := os.Getenv("DFS_PICTURES")
	if dir == "" {
		return
	}
	for _, name := range names {
		for _, variant := range []struct {
			name  string
			width int
			dark  bool
		}{{"light", 1280, false}, {"dark", 1280, true}, {"phone", 390, false}, {"phone-dark", 390, true}} {
			b.SetViewport(variant.width, 900, variant.dark)
			b.Screenshot(filepath.Join(dir, name+"-"+variant.name+".png"))
		}
	}
	b.SetViewport(1280, 900, false)
}

// hostileMarkup would run a script if the page took it for markup.
const hostileMarkup = `<img src=x onerror="document.title='owned'">`

func TestDashboardViewsWorkInBrowser(t *testing.T) {
	harness.NeedFUSE(t)
	harness.Parallel(t)
	b := browser.Open(t)
	c := harness.Start(t, 3, harness.Options{})
	p := c.Peer(1)
	if err := os.WriteFile(p.Path(hostileMarkup), []byte("x"), 0o644); err != nil {
		t.Fatal(err)
	}

	fileCount := 1000
	if harness.Soak() {
		fileCount = 1_000_000
	}
	if err := os.Mkdir(p.Path("many"), 0o755); err != nil {
		t.Fatal(err)
	}
	for i := range fileCount {
		f, err := os.Create(p.Path("many", fmt.Sprintf("%07d", i)))
		if err != nil {
			t.Fatal(err)
		}
		f.Close()
	}

	for _, args := range [][]string{{"kv", "set", hostileMarkup, hostileMarkup}, {"queue", "create", "mail"}} {
		if out, code := p.Ctl(args...); code != 0 {
			t.Fatalf("%v: %s", args, out)
		}
	}

	b.SetViewport(1280, 900, false)
	nextLink := openPage(t, "dashboard", "--data", p.Data)
	b.Navigate(nextLink())
	b.Wait("health", showsTextJS("is healthy")+" && document.querySelectorAll('main .dot.alive').length === 3")
	b.Wait("the copies", showsTextJS("each block of a file is on at least 2 of them"))
	saveScreenshots(b, "home")

	// The password of other machines is sent by a form. Browsers name its origin only under some referrer policies.
	b.Eval(fmt.Sprintf(`{
		window.before = true
		const form = Object.assign(document.createElement('form'), { method: 'post', action: %q })
		document.body.appendChild(form).submit()
	}`, nextLink()), nil)
	b.Wait("a login by a form", "!window.before && "+showsTextJS("is healthy"))

	b.Eval("location.hash = '#/files/'", nil)
	b.Wait("files", showsTextJS(hostileMarkup)+" && "+showsTextJS("many"))
	b.Eval(`{
		const files = new DataTransfer()
		files.items.add(new File(['from the page'], 'up & down.txt'))
		const pick = document.getElementById('pick')
		pick.files = files.files
		pick.dispatchEvent(new Event('change', { bubbles: true }))
	}`, nil)
	uploadLinkJS := "[...document.querySelectorAll('main a')].find(a => a.textContent === 'up & down.txt')"
	b.Wait("upload", uploadLinkJS)
	if got, err := os.ReadFile(c.Peer(2).Path("up & down.txt")); err != nil || string(got) != "from the page" {
		t.Errorf("uploaded: %q %v", got, err)
	}
	b.Wait("its command", `document.getElementById('console').textContent.includes("cp -- 'up & down.txt' /")`)

	b.Eval(uploadLinkJS+".click()", nil)
	b.Wait("who holds it", "document.querySelectorAll('.lanes rect').length >= 2")
	saveScreenshots(b, "file")

	b.Eval("location.hash = '#/files/many'", nil)
	b.Wait("a large directory", "document.querySelectorAll('main tbody tr').length === 500")
	b.Eval(`{ // the first request for more fails, and the page must repeat it by itself
		const real = fetch
		fetch = (to, how) => to.includes('&after=') ? Promise.reject(fetch = real) : real(to, how)
	}`, nil)
	pressButton(b, "Show more")
	b.Wait("more of it", "document.querySelectorAll('main tbody tr').length === 1000")
	checkPageRestore(t, b, p)
	checkPageFileChanges(t, b, p)

	b.Eval("location.hash = '#/jobs'", nil)
	b.Wait("jobs", "document.querySelector('input[name=command]')")
	b.Eval(`{
		const form = document.querySelector('main form')
		form.elements.command.value = "sh -c 'echo $((6 * 7)); date +%N; echo \"<b>bold</b>\" >&2; exit 3'"
		form.requestSubmit()
	}`, nil)
	b.Wait("the output of a task, and its errors",
		`[/^42$/m, /^\d{9}$/m, /^<b>bold<.b>$/m].every(x => x.test(document.getElementById('output')?.textContent))`)
	b.Wait("its end", "document.querySelector('#chosen .dot.failed')")
	saveScreenshots(b, "jobs")

	b.Wait("the output of the ended task",
		`/^\d{9}$/m.test(window.output = document.getElementById('output')?.textContent)`)
	pressButton(b, "Run again")
	b.Wait("the output of the second attempt",
		showsTextJS("attempt 2")+
			" && ![undefined, window.output].includes(document.getElementById('output')?.textContent)")

	b.Eval(`{
		const form = document.querySelector('main form')
		form.elements.command.value = "echo 'a|b' | tr ab AB"
		form.requestSubmit()
	}`, nil)
	b.Wait("the output of a pipe", `/^A\|B$/m.test(document.getElementById('output')?.textContent)`)

	labelledID := submitTask(p, "--name", "<i>nightly</i>", "--grace", "0", "--", "sh", "-c", leaveProcessScript)
	b.Wait("a label in the list, as text", showsTextJS("<i>nightly</i>"))
	b.Eval("location.hash = '#/jobs/"+labelledID+"'", nil)
	b.Wait("the label and the note of a task",
		showsTextJS(labelledID+": <i>nightly</i>")+" && "+showsTextJS("Note: "+leftProcessNote))
	b.Eval("location.hash = '#/jobs'", nil)

	checkPageRunningTask(t, b, p)
	checkPageTaskNames(t, b, p)

	b.Eval("location.hash = '#/shared'", nil)
	b.Wait("shared objects", showsTextJS("onerror")+" && "+showsTextJS("mail"))
	saveScreenshots(b, "shared")

	b.Eval("location.hash = '#/machines/peer-2'", nil)
	b.Wait("what is known of a machine", showsTextJS("only there")+" && "+showsTextJS("All run dfs "))
	b.Wait("that a token for loopback serves no other machine", showsTextJS("No other machine can join"))
	pressButton(b, "Make the command")
	b.Wait("the command to join", showsTextJS("dfsd join dfs1"))
	saveScreenshots(b, "machines")

	b.Eval("location.hash = '#/files/'", nil)
	b.Wait("the uploaded file", uploadLinkJS)
	b.Eval(uploadLinkJS+".click()", nil)
	b.Wait("its holders", "document.querySelector('.lanes rect')")

	b.Eval("location.hash = '#/'", nil)
	b.Wait("health again", showsTextJS("is healthy"))
	b.Wait("the blocks of the chosen file, without the commands of dfsd dev",
		countCellsJS(".held")+" > 0 && !document.querySelector('.try')")
	b.Wait("the space for files", "/ free/.test(document.querySelector('#space .number')?.textContent)")
	b.Wait("graphs", "document.querySelector('.graph .curve')?.getAttribute('d')")

	c.Peer(3).Kill()
	b.Wait("a death", "document.querySelector('main .dot.dead, main .dot.suspect')")
	b.Wait("what it means", showsTextJS("is degraded"))
	b.Wait("its bytes", "/of it unreachable/.test(document.getElementById('space').textContent)")
	saveScreenshots(b, "degraded")

	b.Eval("location.hash = '#/events'", nil)
	b.Wait("events", showsTextJS("peer-3")+" && "+showsTextJS("Peers that joined or left"))
	saveScreenshots(b, "events")

	c.Peer(2).Kill()
	b.Eval("location.hash = '#/'", nil)
	b.Wait("the advice to start the peers, before that to join again",
		"/Start those peers.*dfsd join/.test(document.querySelector('.summary')?.textContent)")
	b.Wait("that neither snapshots nor backups are known",
		"document.getElementById('protection').textContent.match(/Not known/g)?.length === 2")
	saveScreenshots(b, "alone")

	injected := false
	b.Eval("document.title === 'owned' || document.querySelector('main img, main b b') !== null", &injected)
	if injected {
		t.Error("text of a user became part of the page")
	}
	for _, e := range b.Errors() {
		t.Error(e)
	}
}

func TestLabSolvesAndEditsProblemsInBrowser(t *testing.T) {
	harness.Parallel(t)
	b := browser.Open(t)
	b.SetViewport(1280, 900, false)
	link := openPage(t, "lab")()

	b.Navigate(link)
	b.Wait("a solved example", "document.querySelectorAll('.lab .piece').length > 2")
	saveScreenshots(b, "lab")

	for _, tc := range []struct{ problem, want string }{
		{"sched?exercise=sched-rr", "mean waiting 5.67"},
		{"sched?exercise=sched-sjf&compare=1", "srtf"},
		{"mem?exercise=mem-holes&-fit=best", "0 requests failed"},
		{"paging?exercise=paging-belady&compare=1", "second-chance"},
		{"banker", "P1, P3, P4, P0, P2"},
		{"deadlock?exercise=deadlock-seven", "deadlocked: D, E, G"},
		{"ipc", "dfsctl sim ipc"},
		{"sched?trace=name;arrival;burst%0D%0AA;0;3%0D%0AB;1;2%0D%0A", "mean waiting 1.00"},
		{"paging?seed=7&quiz=1", "How many page faults"},
	} {
		b.Navigate(link + "#/lab/" + tc.problem)
		b.Wait(tc.problem, showsTextJS(tc.want))
		name, _, _ := strings.Cut(tc.problem, "?")
		saveScreenshots(b, "lab-"+name)
	}

	b.Eval(`{
		const form = document.querySelector('input[name=answer]').form
		form.elements.answer.value = '-1'
		form.requestSubmit()
	}`, nil)
	b.Wait("a wrong answer", showsTextJS("Wrong: it is"))

	b.Navigate(link + "#/lab/sched?trace=A%200%205")
	b.Wait("a problem of one's own", "document.querySelector('textarea')?.value === 'A 0 5'")
	b.Eval(`{
		const bytes = [255, 254, ...[...'id;arrival;burst\r\nB;0;7\r\n'].flatMap(c => [c.charCodeAt(0), 0])]
		const files = new DataTransfer()
		files.items.add(new File([new Uint8Array(bytes)], 'from a spreadsheet.txt'))
		const pick = document.querySelector('input[type=file]')
		pick.files = files.files
		pick.dispatchEvent(new Event('change', { bubbles: true }))
	}`, nil)
	b.Wait("a file that was opened", "document.querySelector('textarea').value === 'id;arrival;burst\\nB;0;7\\n'")
	b.Wait("its answer", showsTextJS("turnaround 7.00"))

	checkLabDrawsSteps(t, b)
	checkLabTableEditing(b)
	checkLateLabAnswers(t, b)
	checkRedrawKeepsTyping(t, b)
	for _, e := range b.Errors() {
		t.Error(e)
	}
}

// checkPageTaskNames checks that the list names programs and functions, and says why a task has failed.
func checkPageTaskNames(t *testing.T, b *browser.Browser, p *harness.Peer) {
	harness.Shell(t, p.Mount, `echo 'print(1)' >sq.py; echo 'def main(x): return x * x' >63`)

	submitTask(p, p.Path("sq.py"), "5")
	submitTask(p, "--function", "main", "--args", "[5]", p.Path("63")) // the name that a shell gives to a pipe
	submitTask(p, "--timeout", "100ms", "--", "sleep", "600")

	b.Eval("location.hash = '#/jobs'", nil)
	for _, cell := range []string{"sq.py 5", "main()", "sleep 600", "failed (timed out)", "failed (3)", "cancelled"} {
		b.Wait(cell, fmt.Sprintf("[...document.querySelectorAll('main td')].some(e => e.textContent === %q)", cell))
	}
	saveScreenshots(b, "programs")
}

// checkLateLabAnswers holds back the simulators' answers. The lab must not offer the steps of the problem before
// meanwhile, not even when their answer arrives.
func checkLateLabAnswers(t *testing.T, b *browser.Browser) {
	b.Eval(`{
		const ask = fetch
		window.held = []
		window.fetch = async (...args) => {
			const answer = await (await ask(...args)).json()
			await new Promise(release => held.push(release))
			return { ok: true, json: async () => answer }
		}
	}`, nil)

	b.Eval("location.hash = '#/lab/sched?exercise=sched-fcfs'", nil)
	b.Wait("the first answer", "held.length === 1")
	b.Eval("location.hash = '#/lab/sched?exercise=sched-rr'", nil)
	awaitSetting(b, "discipline", "rr")
	b.Eval("held[0]()", nil)
	b.Wait("the second answer", "held.length === 2")

	b.AwaitFrame()
	stale := false
	b.Eval(showsTextJS("step 1 of"), &stale)
	if stale {
		t.Error("the lab shows the steps of the problem before")
	}

	b.Eval("held[1]()", nil)
	b.Wait("the newer problem", showsTextJS("step 1 of 11"))
	b.Eval(`document.querySelector('[aria-label="step forward"]').click()`, nil)
	b.Wait("the next step", showsTextJS("step 2 of 11"))
}

// checkRedrawKeepsTyping checks that a field keeps its text and the focus when a message above it comes and goes.
func checkRedrawKeepsTyping(t *testing.T, b *browser.Browser) {
	kept := false
	b.Eval(`import('./dom.js').then(({ h, draw }) => {
		const place = document.body.appendChild(h('div'))
		const show = message => draw(place, message && h('p', null, message), h('form', null, h('input')))
		show('a deadlock')
		const field = place.querySelector('input')
		field.value = 'typed'
		field.focus()
		return [undefined, 'another one'].every(message => {
			show(message)
			return document.activeElement === field && field.value === 'typed' && place.textContent === (message ?? '')
		})
	})`, &kept)
	if !kept {
		t.Error("a redraw took the user's text or the focus away")
	}
}

// A user leaves the page open in a tab and uses the terminal for something else.
func TestLabServesAsBackgroundJob(t *testing.T) {
	harness.Parallel(t)
	const job = `script -qec "sh -c 'set -m; \$LAB lab --listen 127.0.0.1:0 & read line; kill \$!'" /dev/null`
	cmd := exec.Command("sh", "-c", job)
	cmd.Env = append(os.Environ(), "LAB="+harness.Program("dfsctl"))
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}

	link, err := bufio.NewReader(stdout).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}

	client := http.Client{Timeout: time.Minute} // a stopped process still accepts connections
	response, err := client.Get(strings.TrimSpace(link))
	if err != nil {
		t.Error(err)
	} else {
		response.Body.Close()
	}

	if _, err := stdin.Write([]byte("\n")); err != nil {
		t.Error(err)
	}
	_ = cmd.Wait() // the exit code is that of kill
}
