package control

import (
	"bytes"
	"cmp"
	"context"
	"sync"
	"time"

	"dfs/net/fault"
	"dfs/sched/plane"
)

const reportsCacheTTL = time.Second // how long reports are cached; peers renew them about as often

// installedRuntimesCache knows which runtimes the peers have. Safe for concurrent use.
type installedRuntimesCache struct {
	log            stateClient
	ensureReported func(context.Context) // see worker.EnsureReported; nil: this peer runs no tasks

	mu            sync.Mutex
	fetchedAt     time.Time
	cachedReports []plane.Report
}

// runtimeToStore returns the runtime to store in the task, so that only peers with that runtime take the task. It may
// be that no peer has the runtime. If the submitter chose it against the program's type (--runtime), the result is
// normally an error. If the runtime follows from the program's type, the result is "auto": any peer may then take the
// task, and fails it with an explanation.
func (o *installedRuntimesCache) runtimeToStore(ctx context.Context, req TaskAsk) (string, error) {
	runtime := neededRuntime(req)
	if runtime == "auto" {
		return runtime, nil
	}

	anyAvailable := false
	for _, report := range o.reports(ctx) {
		if report.Available && report.Has(runtime) {
			return runtime, nil
		}
		anyAvailable = anyAvailable || report.Available
	}

	if runtime == neededRuntime(TaskAsk{Program: req.Program, Columns: req.Columns}) {
		return "auto", nil
	}
	if !anyAvailable || req.Confidential {
		return runtime, nil
	}
	return "", fault.Advise(fault.New("task submit", fault.Unsupported, "no peer can run %s programs", runtime),
		"dfsd doctor, on the peer that should run it")
}

// neededRuntime returns the only runtime that can run a task, or auto if the peer that takes it has to find out.
func neededRuntime(req TaskAsk) string {
	switch chosen := cmp.Or(req.Runtime, "auto"); {
	case chosen != "auto":
		return chosen
	case len(req.Program) == 0, req.Columns > 0, bytes.HasPrefix(req.Program, []byte("#!")),
		bytes.HasPrefix(req.Program, []byte("\x7fELF")):
		return "native"
	case bytes.HasPrefix(req.Program, []byte("\x00asm")):
		return "wasm"
	}
	return "auto"
}

func (o *installedRuntimesCache) reports(ctx context.Context) []plane.Report {
	o.mu.Lock()
	if time.Since(o.fetchedAt) < reportsCacheTTL {
		defer o.mu.Unlock()
		return o.cachedReports
	}
	o.mu.Unlock()

	if o.ensureReported != nil {
		o.ensureReported(ctx)
	}
	r, _, err := o.log.Ask(ctx, plane.Ask{What: plane.AskWork}, false)
	if err != nil {
		return nil
	}

	o.mu.Lock()
	defer o.mu.Unlock()
	o.fetchedAt = time.Now()
	o.cachedReports = r.Reports
	return r.Reports
}
