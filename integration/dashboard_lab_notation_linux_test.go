package integration

import (
	"fmt"
	"net/url"
	"testing"

	"dfs/integration/browser"
	"dfs/integration/harness"
)

func TestLabReadsNotationOrAsks(t *testing.T) {
	runLabChecks(t, checkPackedTablesGetNoVerdict, checkSingleResourceOutlastsEdit, checkHolesWithSpaces,
		checkTimesWithUnits)
}

func TestLabKeepsProblemOfEachTab(t *testing.T) {
	runLabChecks(t, checkTabsKeepProblems, checkOwnMemoryFitsTemplate)
}

func checkPackedTablesGetNoVerdict(_ *testing.T, b *browser.Browser) {
	for problem, table := range map[string]string{
		"banker?exercise=banker-ten":       "Process Allocation Max Available\nABC ABC ABC\nP0 111 112 210\nP1 101 322",
		"deadlock?exercise=deadlock-seven": "Process Allocation Request Available\nP0 110 101 100\nP1 101 110",
	} {
		openProblem(b, problem)
		changeField(b, "document.querySelector('textarea')", table)
		b.Wait("a request for spaces", showsTextJS("put spaces between them")+" && !document.querySelector('.result')")
	}
}

func checkSingleResourceOutlastsEdit(_ *testing.T, b *browser.Browser) {
	openProblem(b, "banker?trace="+url.QueryEscape("total 150\nprocess A max 75 allocated 45\n"))
	changeField(b, labCellJS("process, row 2"), "Q")
	b.Wait("a verdict", showsTextJS("the state is safe: Q"))

	changeField(b, labCellJS("amount, row 1"), "99")
	b.Wait("a request for spaces", showsTextJS("row 2: 45 can be one number or several"))
	changeField(b, labCellJS("amount, row 1"), "99 units")
	b.Wait("the verdict again", showsTextJS("the state is safe: Q"))
}

func checkHolesWithSpaces(_ *testing.T, b *browser.Browser) {
	openProblem(b, "mem?exercise=mem-holes")
	changeField(b, labSettingJS("holes"), "100 500 200")
	b.Wait("three holes", labTextsJS(".queues .chip")+" === '100at 0|500at 101|200at 602'")
	b.Wait("the reason for the gaps", showsTextJS("One unused address lies between"))
}

func checkTimesWithUnits(_ *testing.T, b *browser.Browser) {
	openProblem(b, "sched?exercise=sched-rr&-quantum=1")
	changeField(b, labSettingJS("quantum"), "4 ms")
	b.Wait("a quantum of 4", showsTextJS("mean waiting 5.67"))

	changeField(b, labCellJS("burst, row 1"), "0")
	b.Wait("the limit of a burst", showsTextJS("row 1: BURST is 0: want a time above 0"))
}

func clickLink(b *browser.Browser, within, text string) {
	link := fmt.Sprintf("[...document.querySelectorAll('%s a')].find(e => e.textContent === %q)", within, text)
	b.Click(link, 1)
	b.Wait(text, link+"?.hasAttribute('aria-current')")
}

func checkTabsKeepProblems(t *testing.T, b *browser.Browser) {
	openProblem(b, "sched?exercise=sched-rr")
	changeField(b, labCellJS("burst, row 1"), "6")
	changeField(b, labCellJS("burst, row 2"), "many")

	clickLink(b, ".tabs", "Paging")
	b.Wait("the example of paging", showsTextJS("faults"))
	clickLink(b, ".tabs", "Scheduling")

	b.Wait("the mistake", showsTextJS(`row 2: BURST "many"`))
	expectLabCells(t, b, "P1 0 6 0 P2 0 many 0 P3 0 3 0")
	awaitSetting(b, "quantum", "4")
}

func checkOwnMemoryFitsTemplate(_ *testing.T, b *browser.Browser) {
	openProblem(b, "mem?exercise=mem-compaction")
	changeField(b, labSettingJS("Problem"), "+own")
	b.Wait("room for the template", showsTextJS("free 1024 in 1 hole")+" && "+showsTextJS("0 requests failed"))
}

func TestDashboardExplainsTasksAndKeepsLab(t *testing.T) {
	harness.NeedFUSE(t)
	harness.Parallel(t)
	b := browser.Open(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	b.SetViewport(1280, 900, false)
	b.Navigate(openPage(t, "dashboard", "--data", p.Data)())
	b.Wait("health", showsTextJS("is healthy"))

	openProblem(b, "sched?exercise=sched-rr")
	changeField(b, labCellJS("burst, row 1"), "6")
	clickLink(b, "nav", "Tasks")

	submitTask(p, "--", "sh", "-c", "kill -SEGV $$")
	b.Wait("the signal", showsTextJS("failed (killed by SIGSEGV)"))

	ctlOutput(t, p, "sem", "create", "door")
	ctlOutput(t, p, "sem", "wait", "door", "--consume")
	harness.Shell(t, p.Mount, `printf 'def main():\n  sem.wait("door")\n' >enter.star`)
	submitTask(p, "--function", "main", p.Path("enter.star"))
	b.Wait("the wait", showsTextJS("running (waits for semaphore door)"))

	clickLink(b, "nav", "Lab")
	expectLabCells(t, b, "P1 0 6 0 P2 0 3 0 P3 0 3 0")
	for _, e := range b.Errors() {
		t.Error(e)
	}
}
