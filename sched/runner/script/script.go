// Package script runs Starlark, a small dialect of Python that needs nothing installed, in the process that calls it.
//
// Go cannot bound the memory of one call and Starlark can be stopped between two instructions only (`[0] * (1 << 26)`
// is one), so the process is a worker of package runner that may be killed.
//
// Beyond Starlark's specification there are while, recursion, set, and statements at the top level. These parts of
// Python are missing: import, class, try, with, yield, f-strings, `**`, `is`, global, chained comparisons.
//
// # Library
//
// Every name is there without an import, and means the same in a python3 program that the runner starts.
//
//	json      dumps(x) loads(text); encode, decode and indent of Starlark's own
//	math      as Python's: sqrt, floor, log, sin, pi and so on
//	time      time() in seconds since 1970, sleep(seconds)
//	hashing   sha256(x) sha1(x) md5(x) in hexadecimal, crc32(x) as a number; x is text (as UTF-8) or bytes
//	files     read(name) write(name, text) append(name, text) list(name=".") exists(name) size(name) mkdir(name)
//	          remove(name) rename(old, new): names are relative to the task's directory and do not lead out of
//	          its binds
//	kv queue sem checkpoint(state) spawn(...)   the control plane, see protocol.Calls
//	restored  the state of the last checkpoint of an earlier attempt, else None
//	exit(code=0)   ends the program
package script

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	starjson "go.starlark.net/lib/json"
	"go.starlark.net/starlark"
	"go.starlark.net/syntax"

	"dfs/sched/runner/files"
	"dfs/sched/runner/protocol"
)

// Host gives a program access to the outside.
type Host interface {
	Ask(name string, args json.RawMessage) (json.RawMessage, error)
	Print(text string)
}

var dialectOptions = &syntax.FileOptions{
	Set:             true,
	While:           true,
	TopLevelControl: true,
	GlobalReassign:  true,
	Recursion:       true,
}

// tracebackMax is a number of bytes. Endless recursion has a long traceback, and its end tells most.
const tracebackMax = 16 << 10

// Run runs req.Program to its end, and then calls req.Function, if there is one, with req.Args. Its files are in tree.
func Run(req *protocol.RunRequest, tree *files.BindTree, host Host) protocol.DoneReport {
	library := &starlarkBuiltinsState{host: host, tree: tree}
	predeclared, err := library.globals(req.Restored)
	if err != nil {
		return failedReport(err)
	}

	source := bytes.TrimPrefix(req.Program, []byte("\uFEFF")) // python3 ignores a byte order mark too
	_, program, err := starlark.SourceProgramOptions(dialectOptions, req.Name, source, predeclared.Has)
	if err != nil {
		return protocol.DoneReport{End: protocol.Syntax, ExitCode: 1, Err: err.Error()}
	}
	thread := &starlark.Thread{Name: req.Name, Print: func(_ *starlark.Thread, text string) { library.print(text) }}
	thread.SetLocal(libraryThreadKey, library)
	outOfSteps := false
	if req.Steps > 0 {
		thread.SetMaxExecutionSteps(req.Steps)
		thread.OnMaxSteps = func(t *starlark.Thread) {
			outOfSteps = true
			t.Cancel("its budget of steps is used up")
		}
	}

	result, err := runProgram(thread, program, predeclared, req)
	var exitErr exitError
	switch {
	case err == nil:
		return protocol.DoneReport{
			End:    protocol.Exited,
			Result: result,
			Same:   !library.hadEffects && !library.readOutside && len(req.Restored) == 0,
		}
	case outOfSteps:
		return protocol.DoneReport{End: protocol.Steps, ExitCode: 1, Err: errorText(err)}
	case errors.As(err, &exitErr):
		return protocol.DoneReport{End: protocol.Exited, ExitCode: int(exitErr)}
	}

	report := failedReport(err)
	report.Pure = !library.hadEffects && !strings.Contains(err.Error(), "fail: ")
	return report
}

func runProgram(thread *starlark.Thread, program *starlark.Program, predeclared starlark.StringDict,
	req *protocol.RunRequest) (json.RawMessage, error) {
	globals, err := program.Init(thread, predeclared)
	if err != nil || req.Function == "" {
		return nil, err
	}

	function, ok := globals[req.Function].(starlark.Callable)
	if !ok {
		return nil, fmt.Errorf("%s: no function %s", req.Name, req.Function)
	}

	args, err := decodeJSON(thread, req.Args)
	if err != nil {
		return nil, err
	}
	list, ok := args.(*starlark.List)
	if !ok {
		return nil, fmt.Errorf("the arguments are no JSON array")
	}
	positional := make(starlark.Tuple, list.Len())
	for i := range positional {
		positional[i] = list.Index(i)
	}

	value, err := starlark.Call(thread, function, positional, nil)
	if err != nil {
		return nil, err
	}

	result, err := encodeJSON(thread, value)
	if err != nil {
		return nil, fmt.Errorf("the result of %s is no JSON: %w", req.Function, err)
	}
	return result, nil
}

func failedReport(err error) protocol.DoneReport {
	return protocol.DoneReport{End: protocol.Exited, ExitCode: 1, Err: errorText(err)}
}

// errorText returns the traceback if there is one, otherwise the text of the error.
func errorText(err error) string {
	text := err.Error()
	if e, ok := err.(*starlark.EvalError); ok { // not a wrapped one: the text around it says more
		text = e.Backtrace()
	}
	if len(text) > tracebackMax {
		text = text[:tracebackMax/2] + "\n...\n" + text[len(text)-tracebackMax/2:]
	}
	return strings.ToValidUTF8(text, "\uFFFD")
}

func decodeJSON(thread *starlark.Thread, text json.RawMessage) (starlark.Value, error) {
	if len(text) == 0 {
		return starlark.None, nil
	}
	return starlark.Call(thread, starjson.Module.Members["decode"], starlark.Tuple{starlark.String(text)}, nil)
}

func encodeJSON(thread *starlark.Thread, v starlark.Value) (json.RawMessage, error) {
	text, err := starlark.Call(thread, starjson.Module.Members["encode"], starlark.Tuple{v}, nil)
	if err != nil {
		return nil, err
	}
	s, _ := starlark.AsString(text)
	return json.RawMessage(s), nil
}
