package runner

import (
	"encoding/json"
	"strings"
	"testing"
	"time"
)

// sampleModule is a module in binary form:
//
//	main(x i64) i64     x * x
//	grow(pages i32) i32 memory.grow
//	spin()              an endless loop
//	_start()            writes "hello\n" and ends with code 7
var sampleModule = func() []byte {
	vector := func(items ...string) string { return string(rune(len(items))) + strings.Join(items, "") }
	sized := func(s string) string { return string(rune(len(s))) + s } // all lengths are below 128
	section := func(id byte, s string) string { return string(rune(id)) + sized(s) }
	const i32, i64 = "\x7f", "\x7e"
	function := func(code string) string { return sized("\x00" + code + "\x0b") }
	export := func(name, what string) string { return sized(name) + what }
	return []byte("\x00asm\x01\x00\x00\x00" +
		section(1, vector(
			"\x60"+vector(i64)+vector(i64),
			"\x60"+vector(i32)+vector(i32),
			"\x60"+vector()+vector(),
			"\x60"+vector(i32, i32, i32, i32)+vector(i32),
			"\x60"+vector(i32)+vector())) +
		section(2, vector(
			sized("wasi_snapshot_preview1")+sized("fd_write")+"\x00\x03",
			sized("wasi_snapshot_preview1")+sized("proc_exit")+"\x00\x04")) +
		section(3, vector("\x00", "\x01", "\x02", "\x02")) +
		section(5, vector("\x00\x01")) +
		section(7, vector(export("main", "\x00\x02"), export("grow", "\x00\x03"), export("spin", "\x00\x04"),
			export("_start", "\x00\x05"), export("memory", "\x02\x00"))) +
		section(10, vector(
			function("\x20\x00\x20\x00\x7e"),
			function("\x20\x00\x40\x00"),
			function("\x03\x40\x0c\x00\x0b"),
			function("\x41\x01\x41\x00\x41\x01\x41\x14\x10\x00\x1a\x41\x07\x10\x01"))) +
		section(11, vector("\x00\x41\x00\x0b"+sized("\x08\x00\x00\x00\x06\x00\x00\x00hello\n"))))
}()

func TestWasmModuleRunsWithinLimits(t *testing.T) {
	r := startRunner(t, Options{Warm: -1})
	for _, tc := range []struct {
		function, args, result string
		code                   int
	}{
		{"main", "[5]", "25", 0}, {"grow", "[1]", "1", 0}, {"grow", "[30000]", "-1", 0}, {"main", "[]", "", 1},
		{"none", "[]", "", 1}, {"", "", "", 7},
	} {
		var output syncBuffer
		outcome := runJob(t, r,
			Job{
				Code:   Code{Program: sampleModule, Function: tc.function, Args: json.RawMessage(tc.args)},
				Stdout: &output,
				Limits: Limits{Memory: 128 << 20},
			})
		if outcome.Cause != Exited || outcome.Runtime != Wasm || string(outcome.Result) != tc.result ||
			outcome.ExitCode != tc.code || (outcome.Err != "") != (tc.code == 1) {
			t.Errorf("%s%s = %s %+v", tc.function, tc.args, outcome.Result, outcome)
		}
		if tc.code == 7 && output.String() != "hello\n" {
			t.Errorf("wrote %q", output.String())
		}
	}

	if outcome := runJob(t, r, Job{
		Code:   Code{Program: sampleModule, Function: "spin"},
		Limits: Limits{Time: 50 * time.Millisecond},
	}); outcome.Cause != TimedOut {
		t.Errorf("%+v", outcome)
	}

	if outcome := runJob(t, r, Job{Code: Code{Program: sampleModule[:60]}}); outcome.Cause != Exited ||
		outcome.Err == "" {
		t.Errorf("%+v", outcome)
	}
	library := []byte(strings.Replace(string(sampleModule), "_start", "_other", 1))
	if outcome := runJob(t, r, Job{Code: Code{Program: library}}); outcome.ExitCode != 1 ||
		!strings.Contains(outcome.Err, "_start") {
		t.Errorf("a module without _start: %+v", outcome)
	}
}
