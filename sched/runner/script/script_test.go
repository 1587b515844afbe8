package script

import (
	"encoding/json"
	"errors"
	"os"
	"strings"
	"testing"

	"dfs/sched/runner/files"
	"dfs/sched/runner/protocol"
)

type echoHost struct{ text strings.Builder }

func (h *echoHost) Print(text string) { h.text.WriteString(text) }

func (h *echoHost) Ask(name string, args json.RawMessage) (json.RawMessage, error) {
	if name == "sem.wait" {
		return nil, errors.New("no such semaphore")
	}
	return args, nil
}

func TestRunReportsResultErrorAndExitCode(t *testing.T) {
	dir := t.TempDir()
	tree, err := files.Open("/d", []files.Bind{{Host: dir, Inside: "/d", Writable: true}})
	if err != nil {
		t.Fatal(err)
	}
	defer tree.Close()

	for _, tc := range []struct {
		program, result, err string // err is a part of the error
		end                  protocol.EndReason
		code                 int
		pure                 bool
	}{
		{"def main():\n  n = 0\n  while n < 3: n += 1\n  return n", "3", "", protocol.Exited, 0, false},
		{"def main(n=9): return 1 if n == 0 else n * main(n - 1)", "362880", "", protocol.Exited, 0, false},
		{"def main(): return main()", "", "stack overflow", protocol.Exited, 1, true},
		{"def main():\n  while True: pass", "", "budget of steps", protocol.Steps, 1, false},
		{"def main(): return f'{1}'", "", "program:1", protocol.Syntax, 1, false},
		{"def main(): return round(1)", "", "undefined: round", protocol.Syntax, 1, false},
		{"def main(): return 'abc'[5]", "", "out of range", protocol.Exited, 1, true},
		{"def main():\n  print(1)\n  return 'abc'[5]", "", "out of range", protocol.Exited, 1, false},
		{"def main():\n  files.write('x', 'y')\n  return 'abc'[5]", "", "out of range", protocol.Exited, 1, false},
		{"def main(): fail('on purpose')", "", "on purpose", protocol.Exited, 1, false},
		{"def main(): exit(300)", "", "", protocol.Exited, 44, false},
		{"def main(): return lambda: 1", "", "no JSON", protocol.Exited, 1, true},
		{"def main(): return float('nan')", "", "no JSON", protocol.Exited, 1, true},
		{"main = 5", "", "no function main", protocol.Exited, 1, true},
		{"def main(): return queue.send('q', message=[1])", `{"message":[1],"queue":"q"}`, "", protocol.Exited,
			0, false},
		{"def main(): return queue.send('q', queue='r')", "", "unexpected queue", protocol.Exited, 1, true},
		{"def main(): return queue.send(1, 2, 3)", "", "got 3 arguments", protocol.Exited, 1, true},
		{"def main(): sem.wait('s')", "", "no such semaphore", protocol.Exited, 1, false},
		{"def main(): return [hashing.sha256(b'a')[:6], hashing.crc32('a'), restored]", `["ca9781",3904355907,{"n":1}]`,
			"", protocol.Exited, 0, false},
		{"def main(): time.sleep(-1)", "", "not a time", protocol.Exited, 1, true},
		{"def main():\n  files.append('log', 'a')\n  files.append('log', b'b')\n" +
			"  return [files.read('log'), files.size('log'), files.exists('no')]", `["ab",2,false]`, "",
			protocol.Exited, 0, false},
		{"def main(): return files.read('../../etc/passwd')", "", "does not exist", protocol.Exited, 1, true},
		{"def main(): files.remove('log')", "null", "", protocol.Exited, 0, false},
	} {
		request := &protocol.RunRequest{Code: protocol.Code{
			Name:     "program",
			Program:  []byte(tc.program),
			Function: "main",
			Args:     []byte("[]"),
			Restored: []byte(`{"n":1}`),
		}, Steps: 5_000_000}
		report := Run(request, tree, &echoHost{})
		if report.End != tc.end || string(report.Result) != tc.result || !strings.Contains(report.Err, tc.err) ||
			(report.Err == "") != (tc.err == "") || report.ExitCode != tc.code || report.Pure != tc.pure {
			t.Errorf("%s\n%s %+v", tc.program, report.Result, report)
		}
		if len(report.Err) > tracebackMax+10 {
			t.Errorf("%s: %d bytes of traceback", tc.program, len(report.Err))
		}
	}

	if _, err := os.Stat(dir + "/log"); err == nil {
		t.Error("the log was not removed")
	}
}

// A result is repeatable if it depends on program and arguments only, and there was no other effect.
func TestOnlyResultsWithoutEffectsAreRepeatable(t *testing.T) {
	tree, err := files.Open("/d", []files.Bind{{Host: t.TempDir(), Inside: "/d", Writable: true}})
	if err != nil {
		t.Fatal(err)
	}
	defer tree.Close()

	for body, wantRepeatable := range map[string]bool{
		"json.dumps([math.sqrt(2), hashing.sha256('a'), {'b': 4}])": true,
		"time.time()":             false,
		"time.sleep(0)":           false,
		"print(1)":                false,
		"files.exists('a')":       false,
		"files.list()":            false,
		"files.write('a', 'b')":   false,
		"kv.get('a')":             false,
		"checkpoint(1)":           false,
		"spawn(None, 'main', [])": false,
		"exit(0)":                 false,
	} {
		request := &protocol.RunRequest{Code: protocol.Code{
			Name:     "program",
			Program:  []byte("def main(): return " + body),
			Function: "main",
			Args:     []byte("[]"),
		}}
		if report := Run(request, tree, &echoHost{}); report.Same != wantRepeatable || report.ExitCode != 0 {
			t.Errorf("%s: %+v", body, report)
		}
		request.Restored = []byte("1")
		if report := Run(request, tree, &echoHost{}); report.Same {
			t.Errorf("%s after a checkpoint: %+v", body, report)
		}
	}
}
