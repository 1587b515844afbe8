package integration

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"dfs/integration/browser"
)

// labTextsJS returns JavaScript that joins the texts of the lab's elements that match a selector, with | between them.
func labTextsJS(selector string) string {
	return fmt.Sprintf(`[...document.querySelectorAll('.lab %s')].map(e => e.textContent).join('|')`, selector)
}

// slideToStep moves the lab's slider to a step, counted from 1.
func slideToStep(b *browser.Browser, step int) {
	b.Eval(fmt.Sprintf(`{
		const slider = document.querySelector('input[type=range]')
		slider.value = %d
		slider.dispatchEvent(new Event('input', { bubbles: true }))
	}`, step-1), nil)
	b.Wait(fmt.Sprint("step ", step), showsTextJS(fmt.Sprintf("step %d of", step)))
}

// openProblem shows a problem of the lab, and waits for its first step.
func openProblem(b *browser.Browser, problem string) {
	b.Eval(fmt.Sprintf(`new Promise(done => {
		addEventListener('hashchange', () => done(), { once: true })
		location.hash = %q
	})`, "#/lab/"+problem), nil)
	b.AwaitFrame()
	b.Wait(problem, showsTextJS("step 1 of"))
}

// checkLabDrawsSteps checks that the picture of each simulator follows the slider.
func checkLabDrawsSteps(t *testing.T, b *browser.Browser) {
	for _, c := range []struct {
		problem, selector    string
		step                 int
		wantFirst, wantLater string
	}{
		{"sched?exercise=sched-rr", ".tick", 7, "0", "0|4|7"},
		{"mem?exercise=mem-compaction", ".queues .chip", 7, "100at 0", "20at 0|20at 50"},
		{"paging?exercise=paging-classic", "td.current", 6, "7|7|||F", "3|2|3|1|F"},
		{"banker?exercise=banker-classic", ".matrix td:last-child", 3, "||||", "|5 3 2||7 4 3|"},
		{"deadlock?exercise=deadlock-seven", "figure:last-child .edge", 13, "", "T|T|V|U"},
		{"ipc?exercise=ipc-signal", ".queues dd", 5, "–|–|–", "rival|producer|consumer"},
		{"classic?exercise=philosophers&-wrong=true&-actors=2", ".queues dd", 4, "–|–", "P2|P1"},
	} {
		openProblem(b, c.problem)
		var firstTexts, laterTexts string
		b.Eval(labTextsJS(c.selector), &firstTexts)
		slideToStep(b, c.step)
		b.Eval(labTextsJS(c.selector), &laterTexts)
		if firstTexts != c.wantFirst || laterTexts != c.wantLater {
			t.Errorf("%s: %q and then %q, want %q and %q", c.problem, firstTexts, laterTexts, c.wantFirst, c.wantLater)
		}
		if os.Getenv("DFS_PICTURES") != "" {
			name, _, _ := strings.Cut(c.problem, "?")
			saveScreenshots(b, "lab-step-"+name)
		}
	}
}

// checkLabTableEditing changes an exercise. Its settings and the step stay, and so does a table with a mistake.
func checkLabTableEditing(b *browser.Browser) {
	enterCell := func(cell, value string) {
		b.Eval(fmt.Sprintf(`{
			const cell = document.querySelector('[aria-label=%q]')
			cell.value = %q
			cell.dispatchEvent(new Event('change', { bubbles: true }))
		}`, cell, value), nil)
	}
	awaitChart := func(want string) { b.Wait("the chart "+want, fmt.Sprintf("%s === %q", labTextsJS(".tick"), want)) }
	openProblem(b, "sched?exercise=sched-rr")
	slideToStep(b, 11)
	enterCell("burst, row 1", "6")
	awaitChart("0|4|7|10|12")
	enterCell("burst, row 2", "many")
	b.Wait("the mistake",
		showsTextJS(`row 2: BURST "many" is not a number`)+` && document.querySelector('tr.wrong')`)
	enterCell("burst, row 2", "1")
	awaitChart("0|4|5|8|10")
	b.Eval(`document.querySelector('[aria-label="add a row after row 3"]').click()`, nil)
	awaitChart("0|4|5|8|11|13")
	b.Eval(`document.querySelector('[aria-label="delete row 1"]').click()`, nil)
	awaitChart("0|1|4|7")
	enterCell("burst, row 1", "1.5")
	awaitChart("0|1.5|4.5|7.5")

	openProblem(b, "mem?exercise=mem-holes&-holes=300K,500K")
	slideToStep(b, 2)
	enterCell("size, row 1", "212K")
	awaitChart("0|212K|300K|800K")

	openProblem(b, "banker?exercise=banker-classic")
	b.Eval(`{
		const trace = document.querySelector('textarea[name=trace]')
		trace.value = 'total 3\nprocess P0 max 2 allocated 1\nprocess P1 max 9 allocated 1'
		trace.dispatchEvent(new Event('change', { bubbles: true }))
	}`, nil)
	b.Wait("no verdict", labTextsJS(".result")+".includes('no verdict')")
}
