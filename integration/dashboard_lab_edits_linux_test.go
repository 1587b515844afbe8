package integration

import (
	"fmt"
	"net/url"
	"testing"

	"dfs/integration/browser"
	"dfs/integration/harness"
)

func TestLabKeepsTypingAndSettings(t *testing.T) {
	harness.Parallel(t)
	b := browser.Open(t)
	b.SetViewport(1280, 900, false)
	b.Navigate(openPage(t, "lab")())
	b.Wait("a solved example", showsTextJS("In the end"))

	checkAnswerBetweenEdits(t, b)
	checkOneRequestAtATime(t, b)
	checkTypedRowsStay(t, b)
	checkTypedTextStays(t, b)
	checkSettingsStay(b)
	checkViewsAgree(b)
	checkMemorySettings(b)
	checkLinkHasStep(b)
	checkBankerNames(b)
	for _, e := range b.Errors() {
		t.Error(e)
	}
}

func labCellJS(label string) string {
	return fmt.Sprintf(`document.querySelector('[aria-label=%q]')`, label)
}

func labSettingJS(name string) string {
	return fmt.Sprintf(`[...document.querySelectorAll('.settings label')]
		.find(e => [...e.childNodes].some(n => n.data === %q))?.control`, name)
}

func labButtonJS(text string) string {
	return fmt.Sprintf(`[...document.querySelectorAll('button')].find(e => e.textContent === %q)`, text)
}

// changeField gives a field a value, and waits until the page has drawn the change.
func changeField(b *browser.Browser, field, value string) {
	b.Wait(field, field)
	b.Eval(fmt.Sprintf(`{
		const field = %s
		field.value = %q
		field.dispatchEvent(new Event('change', { bubbles: true }))
	}`, field, value), nil)
	b.AwaitFrame()
}

func awaitSetting(b *browser.Browser, name, want string) {
	b.Wait(name+" "+want, fmt.Sprintf("%s?.value === %q", labSettingJS(name), want))
}

// checkAnswerBetweenEdits lets the answer to one edit arrive right after the next edit, before any other event.
func checkAnswerBetweenEdits(t *testing.T, b *browser.Browser) {
	openProblem(b, "sched?exercise=sched-fcfs")
	b.Eval(`{
		const ask = fetch
		window.fetch = async (...args) => {
			window.fetch = ask
			const answer = await (await ask(...args)).json()
			await new Promise(release => (window.releaseAnswer = release))
			return { ok: true, json: async () => answer }
		}
	}`, nil)
	changeField(b, labCellJS("burst, row 1"), "6")
	b.Wait("the first answer", "window.releaseAnswer")

	release := b.HoldAnswers("*/lab")
	b.Eval(fmt.Sprintf(`{
		const field = %s
		field.value = '9'
		field.dispatchEvent(new Event('change', { bubbles: true }))
		%s.select()
		releaseAnswer()
	}`, labCellJS("burst, row 2"), labCellJS("burst, row 3")), nil)
	b.AwaitHeld(1)
	b.AwaitFrame()

	focused := ""
	b.Eval("document.activeElement.ariaLabel ?? ''", &focused)
	if focused != "burst, row 3" {
		t.Errorf("after a late answer the focus is on %q, want burst, row 3", focused)
	}
	release()
	b.Wait("the answer to both edits", showsTextJS("mean waiting 7.00"))
}

// checkOneRequestAtATime makes three edits while no answer comes. The first and the last are sent.
func checkOneRequestAtATime(t *testing.T, b *browser.Browser) {
	openProblem(b, "sched?exercise=sched-fcfs")
	b.Eval(`{
		const ask = fetch
		window.requests = 0
		window.fetch = (path, options) => {
			if (path === 'lab') requests++
			return ask(path, options)
		}
	}`, nil)

	release := b.HoldAnswers("*/lab")
	changeField(b, labCellJS("burst, row 1"), "6")
	b.AwaitHeld(1)
	changeField(b, labCellJS("burst, row 2"), "5")
	changeField(b, labCellJS("burst, row 2"), "9")
	release()
	b.Wait("the answer to the last edit", showsTextJS("mean waiting 7.00"))

	requests := 0
	b.Eval("requests", &requests)
	if requests != 2 {
		t.Errorf("the lab has sent %d requests, want 2", requests)
	}
}

// checkTypedRowsStay types rows while no answer comes. The answers then change no cell, not even its spelling.
func checkTypedRowsStay(t *testing.T, b *browser.Browser) {
	openProblem(b, "sched?exercise=sched-rr")
	release := b.HoldAnswers("*/lab")
	b.Eval(labCellJS("process, row 1")+".select()", nil)
	b.Type("A\t0\t3.0\t1\t\t\tB\t0\t4\t1\t\t\tC\t0\t2\t7")
	b.AwaitHeld(1)
	release()
	b.Wait("the answer", showsTextJS("mean waiting 3.33"))

	cells := ""
	b.Eval(`[...document.querySelectorAll('.sheet input')].map(e => e.value).join(' ')`, &cells)
	if want := "A 0 3.0 1 B 0 4 1 C 0 2 7"; cells != want {
		t.Errorf("the table has %q, want %q", cells, want)
	}
	b.Type("\t")
}

// checkTypedTextStays types into the problem's text before the answer brings the text of the exercise.
func checkTypedTextStays(t *testing.T, b *browser.Browser) {
	release := b.HoldAnswers("*/lab")
	b.Eval("location.hash = '#/lab/paging?exercise=paging-classic'", nil)
	b.Wait("the next simulator", labSettingJS("policy"))
	b.Eval("document.querySelector('.lab details').open = true; document.querySelector('textarea').focus()", nil)
	b.Type("1 2 3")
	release()
	b.Wait("the answer", showsTextJS("15 faults"))

	text := ""
	b.Eval("document.querySelector('textarea').value", &text)
	if text != "1 2 3" {
		t.Errorf("the text is %q, want the typed 1 2 3", text)
	}
	b.Type("\t")
}

func checkSettingsStay(b *browser.Browser) {
	openProblem(b, "sched?exercise=sched-rr")
	changeField(b, labCellJS("burst, row 1"), "24")
	release := b.HoldAnswers("*/lab")
	changeField(b, labSettingJS("discipline"), "fcfs")
	changeField(b, labSettingJS("discipline"), "rr")
	release()
	b.Wait("the answer with quantum 4", showsTextJS("mean waiting 5.67"))
	awaitSetting(b, "quantum", "4")

	openProblem(b, "sched?exercise=sched-srtf")
	b.Click(labSettingJS("quiz"), 1)
	changeField(b, labCellJS("your answer"), "1")
	b.Click(labButtonJS("Check"), 1)
	b.Click(labButtonJS("Another one"), 1)
	b.Wait("another question", "location.hash.includes('seed=') && !"+labButtonJS("Show how"))
	b.Wait("the same discipline", showsTextJS("Discipline srtf"))
}

func checkViewsAgree(b *browser.Browser) {
	sideBySide := func(discipline, mean string) {
		b.Wait(discipline+" alone", showsTextJS("mean waiting "+mean))
		b.Click(labSettingJS("side by side"), 1)
		b.Wait(discipline+" side by side", fmt.Sprintf("%s.includes('%s|%s|')", labTextsJS("td"), discipline, mean))
	}

	openProblem(b, "sched?exercise=sched-priority-rr")
	sideBySide("priority", "13.80")

	openProblem(b, "sched?exercise=sched-priority-rr")
	changeField(b, labSettingJS("quantum for equal priorities"), "")
	sideBySide("priority", "12.60")

	openProblem(b, "sched?exercise=sched-rr")
	changeField(b, labSettingJS("discipline"), "mlfq")
	sideBySide("mlfq", "5.67")
}

func checkMemorySettings(b *browser.Browser) {
	awaitEnd := func(end string) {
		b.Wait("a memory of "+end, fmt.Sprintf("%s.endsWith('|%s')", labTextsJS(".tick"), end))
	}

	openProblem(b, "mem?exercise=mem-holes")
	changeField(b, labSettingJS("fit"), "buddy")
	changeField(b, labSettingJS("size"), "2048")
	awaitEnd("2048")
	changeField(b, labSettingJS("fit"), "best")
	awaitSetting(b, "holes", "100,500,200,300,600")
	b.Wait("the holes again", showsTextJS("0 requests failed"))
	changeField(b, labSettingJS("holes"), "")
	awaitEnd("2048")

	openProblem(b, "mem?exercise=mem-compaction")
	changeField(b, labSettingJS("holes"), "300")
	awaitEnd("300")
}

func checkLinkHasStep(b *browser.Browser) {
	openProblem(b, "sched?exercise=sched-rr")
	slideToStep(b, 7)
	b.Wait("the step in the address", "location.hash.includes('step=7')")

	link := ""
	b.Eval("location.href", &link)
	b.Navigate("about:blank")
	b.Navigate(link)
	b.Wait("the same step", showsTextJS("step 7 of 11"))
}

func checkBankerNames(b *browser.Browser) {
	const table = "Process;Allocation;;Max;;Available;\n;A;B;A;B;A;B\nP0;1;0;2;2;3;3\n"
	hasNames := labTextsJS(".strips > span") + " === 'A|B'"

	openProblem(b, "banker?trace="+url.QueryEscape(table))
	b.Wait("the names", hasNames)
	changeField(b, labCellJS("process, row 2"), "Q")
	b.Wait("the names after an edit", showsTextJS("the state is safe: Q")+" && "+hasNames)
}
