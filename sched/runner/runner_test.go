package runner

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"dfs/net/fault"
	"dfs/net/testenv"
	"dfs/sched/runner/jail"
	"dfs/sched/runner/prereq"
)

func TestMain(m *testing.M) {
	Main()
	testenv.DefaultSignals()
	os.Exit(m.Run())
}

// startRunner returns a runner that ends with all its processes before the test does.
func startRunner(t testing.TB, opts Options) *Runner {
	t.Helper()
	r, err := New(opts)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	stopped := make(chan struct{})
	go func() { defer close(stopped); r.Run(ctx) }()
	t.Cleanup(func() { stop(); <-stopped })
	return r
}

// startSandboxRunner is startRunner on machines that allow sandboxes. On others, such as most containers, it skips the
// test.
func startSandboxRunner(t testing.TB) *Runner {
	t.Helper()
	if missing := weakSandboxProblem(); missing.Problem != "" {
		testenv.Lacks(t, testenv.Sandbox, missing)
	}
	return startRunner(t, Options{Warm: -1})
}

// weakSandboxProblem tries a sandbox that may lack control groups and Landlock.
var weakSandboxProblem = sync.OnceValue(func() prereq.MissingSandboxFeature {
	return jail.SandboxMissing("/proc/self/exe", true)
})

// startWholeSandboxRunner is startSandboxRunner for tests that need every layer.
func startWholeSandboxRunner(t testing.TB) *Runner {
	t.Helper()
	r := startSandboxRunner(t)
	if !r.WholeSandbox() {
		testenv.Lacks(t, testenv.WholeSandbox, r.missingReason(Native))
	}
	return r
}

// hasOnlyWeakSandbox reports whether the machine allows sandboxes, but not with all layers. That is usual without root.
func hasOnlyWeakSandbox(r *Runner) bool {
	return !r.WholeSandbox() && weakSandboxProblem().Problem == ""
}

var lastJobID atomic.Int64

func startJob(t testing.TB, r *Runner, job Job) *Process {
	t.Helper()
	job.ID = fmt.Sprint("test-", lastJobID.Add(1))
	job.Weaker = job.Weaker || hasOnlyWeakSandbox(r)
	p, err := r.Start(context.Background(), job)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func runJob(t testing.TB, r *Runner, job Job) Outcome {
	t.Helper()
	return startJob(t, r, job).Wait()
}

// syncBuffer can be read while a program writes to it.
type syncBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *syncBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *syncBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

// waitUntil polls for something that a program in another process does.
func waitUntil(t testing.TB, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(20 * time.Second); !condition(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("never happened: ", what)
		}
	}
}

// fakePlane is a control plane with a single map.
type fakePlane struct {
	mu     sync.Mutex
	values map[string]json.RawMessage
	calls  []string
}

func (p *fakePlane) Call(ctx context.Context, name string, args json.RawMessage) (json.RawMessage, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.calls = append(p.calls, name+" "+string(args))
	var fields struct {
		Key          string
		Value, State json.RawMessage
	}
	if err := json.Unmarshal(args, &fields); err != nil {
		return nil, err
	}

	switch name {
	case "kv.set":
		p.values[fields.Key] = fields.Value
	case "kv.get":
		return p.values[fields.Key], nil
	case "checkpoint":
		p.values["checkpoint"] = fields.State
	case "sem.wait":
		p.mu.Unlock()
		<-ctx.Done()
		p.mu.Lock()
		return nil, ctx.Err()
	default:
		return nil, errors.New("not today")
	}
	return nil, nil
}

// forEachPythonRuntime runs test for both runtimes of Python programs, which must behave alike.
func forEachPythonRuntime(t *testing.T, test func(t *testing.T, r *Runner, runtime string)) {
	t.Run(Starlark, func(t *testing.T) { test(t, startRunner(t, Options{}), Starlark) })
	t.Run(Native, func(t *testing.T) { test(t, startSandboxRunner(t), Native) })
}

func TestFunctionResultIsReturnedAsJSON(t *testing.T) {
	forEachPythonRuntime(t, func(t *testing.T, r *Runner, runtime string) {
		for _, tc := range []struct{ program, args, result string }{
			{"def main(x): return x * x", `[5]`, `25`},
			{"def main(): return None", ``, `null`},
			{"def main(a, b): return [a, b, {'text': 'é\\n', 'yes': True}]", `[{"k":[1.5]},"b"]`,
				`[{"k":[1.5]},"b",{"text":"é\n","yes":true}]`},
			{"def main(): return json.loads(json.dumps([math.floor(2.5), hashing.crc32('a'), hashing.md5('a')]))", ``,
				`[2,3904355907,"0cc175b9c0f1b6a831c399e269772661"]`},
		} {
			outcome := runJob(t, r, Job{
				Runtime: runtime,
				Code: Code{
					Program:  []byte(tc.program),
					Function: "main",
					Args:     json.RawMessage(tc.args),
				},
			})
			var got, want any
			json.Unmarshal(outcome.Result, &got)
			json.Unmarshal([]byte(tc.result), &want)
			if outcome.Cause != Exited || outcome.ExitCode != 0 || fmt.Sprint(got) != fmt.Sprint(want) || (got == nil &&
				string(outcome.Result) != "null") {
				t.Errorf("%s %s = %s, want %s (%+v)", tc.program, tc.args, outcome.Result, tc.result, outcome)
			}
		}
	})
}

func TestErrorsHaveATraceback(t *testing.T) {
	forEachPythonRuntime(t, func(t *testing.T, r *Runner, runtime string) {
		program := "def inner(x):\n  return 1 // x\ndef main(x):\n  return inner(x)\n"
		outcome := runJob(t, r, Job{
			Runtime: runtime,
			Code: Code{
				Name:     "sums.py",
				Program:  []byte(program),
				Function: "main",
				Args:     json.RawMessage(`[0]`),
			},
		})
		if outcome.Cause != Exited || outcome.ExitCode != 1 {
			t.Errorf("%+v", outcome)
		}
		for _, want := range []string{"Traceback", "sums.py", "inner", "by zero"} {
			if !strings.Contains(outcome.Err, want) {
				t.Errorf("%q is not in %s", want, outcome.Err)
			}
		}

		for _, program := range []string{"def main(: return 1", "x = 1", "def main(): return main"} {
			outcome := runJob(t, r, Job{
				Runtime: runtime,
				Code:    Code{Program: []byte(program), Function: "main"},
			})
			if outcome.Cause != Exited || outcome.ExitCode != 1 || outcome.Err == "" {
				t.Errorf("%s: %+v", program, outcome)
			}
		}
	})
}

func TestOutputIsStreamedAndLimitedAndExitCodeKept(t *testing.T) {
	forEachPythonRuntime(t, func(t *testing.T, r *Runner, runtime string) {
		var output syncBuffer
		p := startJob(t, r, Job{
			Runtime: runtime,
			Code:    Code{Program: []byte("print('one', 1)\ntime.sleep(3600)")},
			Stdout:  &output,
		})
		waitUntil(t, "output while it runs", func() bool { return output.String() == "one 1\n" })
		p.Kill()

		if outcome := runJob(t, r, Job{
			Runtime: runtime,
			Code:    Code{Program: []byte("exit(7)")},
		}); outcome.Cause != Exited ||
			outcome.ExitCode != 7 {
			t.Errorf("%+v", outcome)
		}

		output = syncBuffer{}
		flood := "while True:\n  print('0123456789')\n"
		outcome := runJob(t, r, Job{
			Runtime: runtime,
			Code:    Code{Program: []byte(flood)},
			Stdout:  &output,
			Limits:  Limits{Output: 100_000},
		})
		if outcome.Cause != TooMuchOutput || len(output.String()) != 100_000 ||
			outcome.Err != "wrote more than 100000 bytes: --output allows more" {
			t.Errorf("%d bytes came through; %+v", len(output.String()), outcome)
		}
	})
}

func TestFormatSize(t *testing.T) {
	for size, want := range map[int64]string{
		0:        "0 bytes",
		1000:     "1000 bytes",
		3 << 10:  "3 KiB",
		64 << 20: "64 MiB",
		1 << 40:  "1024 GiB",
	} {
		if got := formatExactSize(size); got != want {
			t.Errorf("%d: %s, want %s", size, got, want)
		}
	}
}

func TestTimeCPUAndMemoryLimitsEndProgram(t *testing.T) {
	forEachPythonRuntime(t, func(t *testing.T, r *Runner, runtime string) {
		for _, tc := range []struct {
			name, program string
			limits        Limits
			want          ExitCause
		}{
			{"time, asleep", "time.sleep(3600)", Limits{Time: 50 * time.Millisecond}, TimedOut},
			{"time, in a loop", "while True: pass", Limits{Time: 50 * time.Millisecond}, TimedOut},
			{"CPU", "while True: pass", Limits{CPU: 50 * time.Millisecond}, OutOfCPU},
			{"memory, at once", "x = [0] * (1 << 28)", Limits{Memory: 128 << 20}, OutOfMemory},
			{"memory, by and by", "x = 'x'\nwhile True: x += x", Limits{Memory: 128 << 20}, OutOfMemory},
		} {
			outcome := runJob(t, r, Job{
				Runtime: runtime,
				Code:    Code{Program: []byte(tc.program)},
				Limits:  tc.limits,
			})
			if outcome.Cause != tc.want || outcome.ExitCode == 0 || outcome.Err == "" {
				t.Errorf("%s: %+v", tc.name, outcome)
			}
		}
	})
}

func TestProgramCallsControlPlaneThroughHost(t *testing.T) {
	forEachPythonRuntime(t, func(t *testing.T, r *Runner, runtime string) {
		host := &fakePlane{values: map[string]json.RawMessage{}}
		program := "def main():\n  kv.set('k', {'n': 1})\n  checkpoint(state=[1, 2])\n" +
			"  return [kv.get('k'), kv.get('none'), restored]"

		outcome := runJob(t, r, Job{
			Runtime: runtime,
			Code: Code{
				Program:  []byte(program),
				Function: "main",
				Restored: json.RawMessage(`[1]`),
			},
			Host: host,
		})
		if got := strings.ReplaceAll(string(outcome.Result), " ", ""); got != `[{"n":1},null,[1]]` {
			t.Errorf("%s %+v", got, outcome)
		}
		if got := string(host.values["checkpoint"]); strings.ReplaceAll(got, " ", "") != "[1,2]" {
			t.Errorf("the checkpoint kept %s", got)
		}

		for _, program := range []string{"queue.send('q', 1)", "kv.get('a', 'b')", "kv.get(nokey=1)"} {
			if outcome := runJob(t, r, Job{
				Runtime: runtime,
				Code:    Code{Program: []byte(program)},
				Host:    host,
			}); outcome.ExitCode != 1 {
				t.Errorf("%s: %+v", program, outcome)
			}
		}

		if outcome := runJob(t, r, Job{
			Runtime: runtime,
			Code:    Code{Program: []byte("kv.get('k')")},
		}); !strings.Contains(outcome.Err,
			"no control plane") {
			t.Errorf("%+v", outcome)
		}

		p := startJob(t, r, Job{
			Runtime: runtime,
			Code:    Code{Program: []byte("sem.wait('s')")},
			Host:    host,
		})
		waitUntil(t, "the call", func() bool {
			host.mu.Lock()
			defer host.mu.Unlock()
			return strings.HasPrefix(host.calls[len(host.calls)-1], "sem.wait")
		})
		p.Kill()
		if outcome := p.Wait(); outcome.Cause != Killed {
			t.Errorf("%+v", outcome)
		}
	})
}

// checkFrozenCPU checks that p uses no processor time, and returns its total. The kernel reports a stop just before the
// last thread leaves the processor, so the first reading may lack some microseconds.
func checkFrozenCPU(t *testing.T, p *Process) time.Duration {
	t.Helper()
	first := p.CPU()
	time.Sleep(50 * time.Millisecond)
	total := p.CPU()
	if total == first {
		return total
	}

	time.Sleep(50 * time.Millisecond)
	if last := p.CPU(); last != total {
		t.Errorf("used %v while frozen", last-first)
	}
	return total
}

func TestFrozenProgramUsesNoCPUUntilThawed(t *testing.T) {
	forEachPythonRuntime(t, func(t *testing.T, r *Runner, runtime string) {
		p := startJob(t, r, Job{Runtime: runtime, Code: Code{Program: []byte("while True: pass")}})
		waitUntil(t, "work", func() bool { return p.CPU() > 10*time.Millisecond })
		if err := p.Freeze(); err != nil {
			t.Fatal(err)
		}
		before := checkFrozenCPU(t, p)

		if err := p.Thaw(); err != nil {
			t.Fatal(err)
		}
		waitUntil(t, "work after thaw", func() bool { return p.CPU() > before })

		if err := p.Signal(STOP); err != nil {
			t.Fatal(err)
		}
		p.Kill()
		if outcome := p.Wait(); outcome.Cause != Killed {
			t.Errorf("%+v", outcome)
		}
	})
}

func TestFrozenTimeDoesNotCount(t *testing.T) {
	limits := Limits{Time: time.Second, CPU: time.Minute}
	if wait, cause := checkLimits(limits, 2*time.Second, 0, true); cause != Exited || wait < time.Minute {
		t.Error(wait, cause)
	}
	if wait, cause := checkLimits(limits, 400*time.Millisecond, 0, false); cause != Exited ||
		wait != 600*time.Millisecond {
		t.Error(wait, cause)
	}
	if _, cause := checkLimits(limits, time.Second, 0, false); cause != TimedOut {
		t.Error(cause)
	}
	if _, cause := checkLimits(limits, 0, time.Minute, true); cause != OutOfCPU {
		t.Error(cause)
	}
}

func TestTermSignalKillsStarlarkProgram(t *testing.T) {
	r := startRunner(t, Options{Warm: -1})
	p := startJob(t, r, Job{Runtime: Starlark, Code: Code{Program: []byte("time.sleep(3600)")}})
	if err := p.Signal(TERM); err != nil {
		t.Fatal(err)
	}
	if outcome := p.Wait(); outcome.Cause != Killed {
		t.Errorf("%+v", outcome)
	}
}

func TestWorkersAreNotSharedBetweenUsers(t *testing.T) {
	r := startRunner(t, Options{Warm: -1})
	runAs := func(user string) {
		runJob(t, r, Job{Runtime: Starlark, User: user, Code: Code{Program: []byte("1")}})
	}
	runAs("ann")
	runAs("ann")
	runAs("bob")

	r.pool.mu.Lock()
	defer r.pool.mu.Unlock()
	tasks := map[string]int{}
	for _, w := range r.pool.idleWorkers {
		tasks[w.key.user] += w.taskCount
	}
	if len(r.pool.idleWorkers) != 2 || tasks["ann"] != 2 || tasks["bob"] != 1 {
		t.Errorf("%d workers, tasks %v", len(r.pool.idleWorkers), tasks)
	}
}

func TestInvalidAndDuplicateJobsAreRefused(t *testing.T) {
	r := startRunner(t, Options{Warm: -1})
	for _, job := range []Job{
		{}, {ID: "a"}, {ID: "a", Command: []string{"true"}, Runtime: "pascal"},
		{ID: "a", Command: []string{"x"}, Runtime: Starlark},
		{ID: "a", Code: Code{Program: []byte("1"), Args: json.RawMessage(`{}`)}},
		{
			ID:                 "a",
			Code:               Code{Program: []byte("1")},
			ProgramEnvironment: ProgramEnvironment{Binds: []Bind{{Host: "/", Inside: "/"}}},
		},
	} {
		if _, err := r.Start(t.Context(), job); !errors.Is(err, fault.Invalid) {
			t.Errorf("%+v: %v", job, err)
		}
	}

	p, err := r.Start(t.Context(), Job{
		ID:      "twice",
		Runtime: Starlark,
		Code:    Code{Program: []byte("time.sleep(3600)")},
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := r.Start(t.Context(), Job{
		ID:      "twice",
		Runtime: Starlark,
		Code:    Code{Program: []byte("1")},
	}); !errors.Is(err,
		fault.Exist) {
		t.Error(err)
	}
	p.Kill()
}

func BenchmarkStarlark(b *testing.B) {
	r := startRunner(b, Options{})
	job := Job{
		Runtime: Starlark,
		Code: Code{
			Program:  []byte("def main(x): return x * x"),
			Function: "main",
			Args:     json.RawMessage(`[5]`),
		},
	}
	runJob(b, r, job)
	b.ReportAllocs()
	for b.Loop() {
		if outcome := runJob(b, r, job); string(outcome.Result) != "25" {
			b.Fatal(outcome)
		}
	}
}
