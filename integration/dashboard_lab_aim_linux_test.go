package integration

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"testing"

	"dfs/integration/browser"
	"dfs/integration/harness"
)

// runLabChecks runs checks in one browser, with a lab that has no cluster.
func runLabChecks(t *testing.T, checks ...func(*testing.T, *browser.Browser)) {
	harness.Parallel(t)
	b := browser.Open(t)
	b.SetViewport(1280, 900, false)
	b.Navigate(openPage(t, "lab")())
	b.Wait("a solved example", showsTextJS("In the end"))

	for _, check := range checks {
		check(t, b)
	}
	for _, e := range b.Errors() {
		t.Error(e)
	}
}

func TestLabInputLandsWhereItWasAimed(t *testing.T) {
	runLabChecks(t, checkDoubleClicksAfterTyping, checkClicksAfterTyping, checkEditsMoveNothing,
		checkClickOutlastsRedraw, checkCurrentTabKeepsTable)
}

func TestLabAgreesWithTextbook(t *testing.T) {
	runLabChecks(t, checkQuantumOfPriority, checkFlagsOfOwnTrace, checkBankerTakesAvailable, checkQuizRounding,
		checkFieldsShowDefaults)
}

// typeInto replaces the text of a field as a user does. The field keeps the focus, so the page has no change yet.
func typeInto(b *browser.Browser, field, text string) {
	b.ClickSlowly(b.MiddleOf(field), 2)
	b.Type(text)
}

func expectLabCells(t *testing.T, b *browser.Browser, want string) {
	t.Helper()
	cells := ""
	b.Eval(`[...document.querySelectorAll('.sheet input')].map(e => e.value).join(' ')`, &cells)
	if cells != want {
		t.Errorf("the table has %q, want %q", cells, want)
	}
}

func checkDoubleClicksAfterTyping(t *testing.T, b *browser.Browser) {
	openProblem(b, "sched?exercise=sched-fcfs")
	typeInto(b, labCellJS("burst, row 1"), "6")
	typeInto(b, labCellJS("burst, row 2"), "9\t")

	expectLabCells(t, b, "P1 0 6 0 P2 0 9 0 P3 0 3 0")
}

func checkClicksAfterTyping(_ *testing.T, b *browser.Browser) {
	openProblem(b, "sched?exercise=sched-rr")
	typeInto(b, labCellJS("burst, row 1"), "6")
	b.ClickSlowly(b.MiddleOf(labCellJS("add a row after row 3")), 1)
	b.Wait("the new row", labCellJS("burst, row 4"))

	openProblem(b, "sched?exercise=sched-rr")
	release := b.HoldAnswers("*/lab")
	typeInto(b, labCellJS("burst, row 1"), "4")
	b.ClickSlowly(b.MiddleOf(labCellJS("step forward")), 2)
	release()
	b.Wait("two steps in the edited problem", showsTextJS("step 3 of")+" && "+showsTextJS("mean waiting 3.67"))
}

// checkEditsMoveNothing compares the place of a control before an edit, while its answer is on the way, and after it.
func checkEditsMoveNothing(t *testing.T, b *browser.Browser) {
	forward := labCellJS("step forward")
	for _, c := range []struct {
		width                          int
		problem, field, value, control string
	}{
		{1280, "sched?seed=1", labCellJS("burst, row 1"), "50", forward},
		{1280, "sched?trace=A;0;5", labCellJS("burst, row 1"), "6", forward}, // the edit removes a note
		{1280, "paging?exercise=paging-classic", labSettingJS("page-bytes"), "4", labSettingJS("quiz")},
		{1280, "paging?exercise=paging-classic", labCellJS("pages, row 1"), "", labCellJS("pages, row 20")},
		{390, "mem?exercise=mem-compaction", labSettingJS("holes"), "300", labCellJS("size, row 1")},
		{390, "sched?exercise=sched-rr", labCellJS("burst, row 1"), "x", labCellJS("burst, row 3")},
	} {
		b.SetViewport(c.width, 700, false)
		openProblem(b, c.problem)
		b.Eval("scrollTo(0, document.body.scrollHeight)", nil)
		before := b.MiddleOf(c.control)

		release := b.HoldAnswers("*/lab")
		changeField(b, c.field, c.value)
		b.AwaitHeld(1)
		meanwhile := b.MiddleOf(c.control)
		release()
		b.Wait("the answer", "!document.querySelector('.outdated')")

		if after := b.MiddleOf(c.control); meanwhile != before || after != before {
			t.Errorf("%s: %s moved from %v to %v and %v", c.problem, c.control, before, meanwhile, after)
		}
	}
	b.SetViewport(1280, 900, false)
	b.Eval("scrollTo(0, 0)", nil)
}

// checkClickOutlastsRedraw tests the drawing code of all pages: a list loses its first row while a button is pressed.
func checkClickOutlastsRedraw(t *testing.T, b *browser.Browser) {
	b.Eval(`import('./dom.js').then(({ h, draw }) => {
		const place = document.body.insertBefore(h('div', { id: 'list' }), document.querySelector('main'))
		const row = name => h('p', null, h('button', { onclick: () => void (window.clicked = name) }, name))
		draw(place, ['a', 'b', 'c'].map(row))
		addEventListener('mousedown', () => draw(place, ['b', 'c'].map(row)), { once: true })
	})`, nil)

	b.ClickSlowly(b.MiddleOf(labButtonJS("b")), 1)

	clicked := ""
	b.Eval("window.clicked", &clicked)
	if clicked != "b" {
		t.Errorf("the click has reached %q, want b", clicked)
	}
	b.Wait("the drawing after the click", "list.textContent === 'bc'")
	b.Eval("list.remove()", nil)
}

func checkCurrentTabKeepsTable(t *testing.T, b *browser.Browser) {
	for _, link := range []string{".tabs [aria-current]", "nav [aria-current]"} {
		openProblem(b, "sched?exercise=sched-rr")
		typeInto(b, labCellJS("burst, row 1"), "6")
		b.ClickSlowly(b.MiddleOf(fmt.Sprintf("document.querySelector(%q)", link)), 1)

		expectLabCells(t, b, "P1 0 6 0 P2 0 3 0 P3 0 3 0")
	}
}

func awaitMeanWaiting(b *browser.Browser, discipline, mean string) {
	b.Wait(discipline+" "+mean, fmt.Sprintf("%s.includes('|%s|%s|')", labTextsJS("td"), discipline, mean))
}

func checkQuantumOfPriority(_ *testing.T, b *browser.Browser) {
	problem := "sched?-discipline=priority&-lower-first=true&trace=" +
		url.QueryEscape("P1 0 10 3\nP2 0 1 1\nP3 0 2 3\nP4 0 1 4\nP5 0 5 2\n")

	openProblem(b, problem)
	b.Click(labSettingJS("side by side"), 1)
	changeField(b, labSettingJS("quantum"), "2")
	awaitMeanWaiting(b, "rr", "5.80")
	awaitMeanWaiting(b, "priority", "8.20")

	b.Click(labSettingJS("side by side"), 1)
	b.Wait("priority alone", showsTextJS("mean waiting 8.20"))
	b.Eval("document.body.replaceChildren(); location.reload()", nil)
	b.Wait("the same after a reload", showsTextJS("mean waiting 8.20"))

	changeField(b, labSettingJS("quantum for equal priorities"), "2")
	b.Wait("equals in turns", showsTextJS("mean waiting 7.00"))

	openProblem(b, problem+"&-quantum=2")
	b.Wait("a link with one quantum", showsTextJS("mean waiting 7.00"))
}

func checkFlagsOfOwnTrace(t *testing.T, b *browser.Browser) {
	const text = "\ufeff#Flags : --discipline=RR  --quantum 4\r\nP1 0 24\r\nP2 0 3\r\nP3 0 3\r\n"
	file := filepath.Join(t.TempDir(), "homework.txt")
	must(t, os.WriteFile(file, []byte(text), 0o644))

	openProblem(b, "sched?exercise=sched-sjf")
	b.ChooseFile("input[type=file]", file)
	b.Wait("the file's settings", showsTextJS("mean waiting 5.67"))
	awaitSetting(b, "quantum", "4")
	changeField(b, labCellJS("burst, row 1"), "4")
	b.Wait("the same settings after an edit", showsTextJS("mean waiting 3.67"))

	openProblem(b, "sched?-quantum=3&trace="+url.QueryEscape(text))
	b.Wait("the link's own quantum", showsTextJS("mean waiting 5.00"))
	changeField(b, labSettingJS("quantum"), "")
	b.Wait("the default quantum", showsTextJS("response 1.00"))

	changeField(b, "document.querySelector('textarea')", "# flags: --svg "+file+"\nP1 0 3\n")
	b.Wait("a refusal", showsTextJS("line 1: # flags: cannot set --svg"))
}

func checkBankerTakesAvailable(_ *testing.T, b *browser.Browser) {
	openProblem(b, "banker?exercise=banker-classic")
	changeField(b, labCellJS("op, row 1"), "available")
	changeField(b, labCellJS("amount, row 1"), "3 3 2")
	b.Wait("the textbook's answer", "!document.querySelector('.outdated') && "+showsTextJS("P1, P3, P4, P0, P2"))
}

func checkQuizRounding(_ *testing.T, b *browser.Browser) {
	openProblem(b, "sched?exercise=sched-rr")
	b.Click(labSettingJS("quiz"), 1)
	for _, c := range [][2]string{{"17/3", "Right"}, {"5.66", "Wrong"}, {"5.7", "Right"}} {
		changeField(b, labCellJS("your answer"), c[0])
		b.Click(labButtonJS("Check"), 1)
		b.Wait(c[0], showsTextJS(c[1]+": "))
	}
}

// checkFieldsShowDefaults types the numbers that empty fields show. The steps must stay the same.
func checkFieldsShowDefaults(t *testing.T, b *browser.Browser) {
	for _, c := range [][2]string{
		{"sched?seed=1&-discipline=mlfq", "quantum"},
		{"sched?seed=1&-discipline=mlfq", "levels"},
		{"mem?seed=1", "size"},
		{"paging?seed=1", "frames"},
		{"paging?seed=1&-policy=working-set", "window"},
		{"classic?exercise=barber", "actors"},
	} {
		var shown, before, after string
		openProblem(b, c[0])
		b.Eval(labSettingJS(c[1])+".placeholder", &shown)
		b.Eval(labTextsJS("[data-key=steps]"), &before)

		changeField(b, labSettingJS(c[1]), shown)
		b.Wait("the answer", "!document.querySelector('.outdated')")

		b.Eval(labTextsJS("[data-key=steps]"), &after)
		if shown == "" || after != before {
			t.Errorf("%s shows %q, which gives %q instead of %q", c[1], shown, after, before)
		}
	}
}
