package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// outputLines is the number of lines with which seq prints 55 MB.
const outputLines = 7_000_000

// seqCommand returns a command, and the output that it must have.
func seqCommand() (command []string, output string) {
	var text []byte
	lines := scaled(outputLines)
	for i := range lines {
		text = strconv.AppendInt(text, int64(i+1), 10)
		text = append(text, '\n')
	}
	return []string{"seq", strconv.Itoa(lines)}, string(text)
}

// runOn runs a command as a task on another peer, and checks its output.
func (t *trial) runOn(client, worker *machine, command []string, want string) {
	t.wantOutput(client, want, append([]string{"run", "--peer", worker.peer.Name(), "--"}, command...)...)
}

// outputCost measures a task whose output goes to a pipe on another machine. GNU parallel has only one machine.
func outputCost(t *trial) {
	const figure = "processor s"
	command, want := seqCommand()
	if t.system == "parallel" {
		m := t.plainMachine(nil)
		t.check(os.Setenv("PARALLEL_HOME", m.mount))
		t.reportCost(figure, func() {
			if got := t.output(m, "parallel", command[0], ":::", command[1]); got != want {
				t.Fatalf("parallel printed %d bytes, which are not the %d of seq: %.1000s", len(got), len(want), got)
			}
		})
		return
	}

	d := t.startThree()
	client, worker := d.machines[0], d.machines[1]
	t.runOn(client, worker, []string{"true"}, "") // starts the sandbox's helpers
	t.reportCost(figure, func() { t.runOn(client, worker, command, want) })
}

// outputFromAfar runs that task behind a shaped link.
func outputFromAfar(t *trial) {
	client, worker := &machine{}, &machine{mbit: *mbit, delay: awayTrip / 2}
	t.start(client, &machine{}, worker)
	command, want := seqCommand()
	t.runOn(client, worker, []string{"true"}, "")

	t.eachRound(func() {
		f := measureTransfer(worker.host, float64(len(want)), func() { t.runOn(client, worker, command, want) })
		t.headline("Mbit/s", 8*f.rate)
		t.report("bytes sent for each byte", f.sent)
	})
}

// batchTime measures task batch until it returns. Its first tasks run meanwhile, and the trial does not await the rest.
func batchTime(t *trial) {
	m := t.startThree().machines[0]
	count := scaled(10_000)
	var lines []byte
	for i := range count {
		priority := (i + 1) / count // lets the last task overtake, so that its output can be checked
		lines = fmt.Appendf(lines, `{"program": "print(%d)", "label": "line-%[1]d", "priority": %d}`+"\n", i, priority)
	}
	file := filepath.Join(t.TempDir(), "batch")
	t.check(os.WriteFile(file, lines, 0o644))

	var out string
	var code int
	var took []float64
	t.awaitIdle()
	processor := t.cost(func() {
		took = timeEach(1, func() { out, code = m.peer.Ctl("task", "batch", file) })
	})
	t.headline("seconds until it returns", took[0])
	t.report("processor s", processor)

	ids := strings.Fields(out)
	if code != 0 || len(ids) != count {
		t.Fatalf("task batch has exit code %d and %d ids, want %d: %.1000s", code, len(ids), count, out)
	}

	// Peers keep only the newest outputs, so that of the first task may be gone after a slow submission.
	last := ids[count-1]
	t.ctl(m, "task", "wait", last)
	t.wantOutput(m, fmt.Sprintln(count-1), "task", "logs", last)
	t.checkLabels(m, ids)
}

// checkLabels checks that each id belongs to the task from the same line of the batch.
func (t *trial) checkLabels(m *machine, ids []string) {
	labels := map[string]string{}
	for _, list := range [][]string{{"task", "list"}, {"task", "history", "--limit", strconv.Itoa(len(ids))}} {
		var doc struct{ Tasks []struct{ ID, Label string } }
		m.peer.CtlJSON(&doc, list...)
		for _, task := range doc.Tasks {
			labels[task.ID] = task.Label
		}
	}

	for i, id := range ids {
		if want := fmt.Sprint("line-", i); labels[id] != want {
			t.Fatalf("task %s has the label %q, want %q", id, labels[id], want)
		}
	}
}
