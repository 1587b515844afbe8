package control

import (
	"strings"
	"testing"

	"dfs/net/fault"
	"dfs/sched/plane"
	"dfs/sched/plane/link/linktest"
	"dfs/sched/worker"
)

// A peer that cannot run commands must not get any while another one can.
func TestCommandsGoToPeersThatRunThem(t *testing.T) {
	cluster := linktest.New(t)
	windows, linux := cluster.Peer("windows"), cluster.Peer("linux")

	runtimeFor := func(ask TaskAsk) string {
		t.Helper()
		s := startService(t, windows)
		op, err := s.submitter.buildSubmitOp(t.Context(), ask, s.submitter.newLanguageChooser())
		if err != nil {
			t.Fatal(err)
		}
		return op.Tasks[0].Runtime
	}

	reportRuntimes := func(p *linktest.Peer, runtimes ...string) {
		t.Helper()
		report := plane.Report{Slots: 1, Capacity: 1, Runtimes: plane.RuntimesOf(runtimes...)}
		if err := p.ReportCapacity(t.Context(), report); err != nil {
			t.Fatal(err)
		}
	}

	command := TaskAsk{Command: []string{"true"}}
	reportRuntimes(windows, "auto", "starlark", "wasm")
	if got := runtimeFor(command); got != "auto" {
		t.Errorf("no peer runs commands, and a command waits for %s instead of being refused", got)
	}

	command.Runtime = "native"
	if got := runtimeFor(command); got != "auto" {
		t.Errorf("the same with --runtime native: %s", got)
	}
	command.Runtime = ""

	python := TaskAsk{Program: []byte("x = 1"), Runtime: "native"}
	if _, err := startService(t, windows).submitter.submit(t.Context(),
		python); fault.KindOf(err) != fault.Unsupported {
		t.Errorf("a program waits for a runtime that no peer has: %v", err)
	}

	reportRuntimes(linux, "auto", "starlark", "wasm", "native", "python3")
	for _, tc := range []struct {
		ask  TaskAsk
		want string
	}{
		{command, "native"}, {TaskAsk{Program: []byte("#!/bin/sh\n")}, "native"},
		{TaskAsk{Program: []byte("x = 1")}, "python3"},
		{TaskAsk{Program: []byte("\x00asm")}, "wasm"},
		{TaskAsk{Program: []byte("x = 1"), Runtime: "starlark"}, "starlark"},
	} {
		if got := runtimeFor(tc.ask); got != tc.want {
			t.Errorf("%+v needs %s, want %s", tc.ask, got, tc.want)
		}
	}
}

// nativeOnlyLauncher is for a worker that does not run.
type nativeOnlyLauncher struct{ worker.Launcher }

func (nativeOnlyLauncher) Runtimes() []string { return []string{"native"} }

func TestSubmitCountsOwnPeerBeforeItsWorkLoopReports(t *testing.T) {
	for cpus, wantUnfit := range map[uint64]bool{4: false, 5: true} {
		cluster := linktest.New(t)
		small := plane.Report{Slots: 1, Capacity: 1, Runtimes: plane.RuntimesOf("native")}
		if err := cluster.Peer("small").ReportCapacity(t.Context(), small); err != nil {
			t.Fatal(err)
		}
		own := cluster.Peer("own")
		s := New(own, nil)
		s.Work(worker.New(worker.Options{Daemon: own, Launcher: nativeOnlyLauncher{}, Slots: 4, Dir: t.TempDir()}))

		doc := must[Submitted](t)(s.submitter.submit(t.Context(), TaskAsk{Command: []string{"true"}, CPUs: cpus}))

		if isUnfit := doc.Unfit != ""; isUnfit != wantUnfit {
			t.Errorf("%d CPUs: the note is %q, want a note: %t", cpus, doc.Unfit, wantUnfit)
		}
		if wantUnfit && !strings.Contains(doc.Unfit, "own: ") {
			t.Errorf("%d CPUs: the note is %q, want a reason for the peer own", cpus, doc.Unfit)
		}
	}
}
