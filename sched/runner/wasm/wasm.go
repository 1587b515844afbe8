// Package wasm runs WebAssembly modules for WASI preview 1 in the calling process, which is a worker of package runner.
// wazero could stop a module by itself, but loops would then run eight times slower; so the worker is killed instead.
//
// A module sees the binds of the task at their own paths. Any other name, relative or not, is looked up in the working
// directory, because a module has no working directory of its own.
package wasm

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/api"
	"github.com/tetratelabs/wazero/experimental/sysfs"
	"github.com/tetratelabs/wazero/sys"

	"dfs/sched/runner/files"
	"dfs/sched/runner/protocol"
	"dfs/sched/runner/wasmref"
)

// IsModule reports whether program is a module in binary form.
func IsModule(program []byte) bool {
	return strings.HasPrefix(string(program[:min(4, len(program))]), wasmref.Magic)
}

// Stdio has the standard input, output and error of a module.
type Stdio struct {
	In       io.Reader
	Out, Err io.Writer
}

// ModuleRunner runs modules one after the other. It caches some compiled ones, because compiling takes most of the time
// of a short run.
type ModuleRunner struct {
	cache          wazero.CompilationCache
	cachedPrograms map[string]bool
	hasLargeModule bool // it would take memory from the tasks of other modules
}

// cachedModulesMax is a number of modules. Machine code is about four times as large as its module.
const cachedModulesMax = 8

const pageBytes = 64 << 10

// Run runs req.Program. It calls req.Function, whose arguments and result are numbers, or _start with the arguments
// req.Command.
func (m *ModuleRunner) Run(req *protocol.RunRequest, tree *files.BindTree, io Stdio) protocol.DoneReport {
	isFull := m.hasLargeModule || len(m.cachedPrograms) >= cachedModulesMax
	if m.cache == nil || (isFull && !m.cachedPrograms[string(req.Program)]) {
		if m.cache != nil {
			m.cache.Close(context.Background())
		}
		m.cache = wazero.NewCompilationCache()
		m.cachedPrograms = map[string]bool{}
	}

	m.cachedPrograms[string(req.Program)] = true
	_, m.hasLargeModule = wasmref.Decode(req.Program)
	result, err := m.run(withMmapAllocator(context.Background()), req, tree, io)
	var exit *sys.ExitError
	switch {
	case errors.As(err, &exit):
		return protocol.DoneReport{End: protocol.Exited, ExitCode: int(exit.ExitCode() & 0xff)}
	case err != nil:
		return protocol.DoneReport{End: protocol.Exited, ExitCode: 1, Err: err.Error()}
	}
	return protocol.DoneReport{End: protocol.Exited, Result: result}
}

func (m *ModuleRunner) run(
	ctx context.Context, req *protocol.RunRequest, tree *files.BindTree, io Stdio,
) (json.RawMessage, error) {
	pages := min(req.Memory/pageBytes, 1<<16)
	runtime := wazero.NewRuntimeWithConfig(ctx,
		wazero.NewRuntimeConfig().WithCompilationCache(m.cache).WithMemoryLimitPages(uint32(pages)))
	defer runtime.Close(ctx)

	drive := &driveFS{tree: tree}
	if err := instantiateWASI(ctx, runtime, drive); err != nil {
		return nil, err
	}
	program, err := loadModule(req, tree)
	if err != nil {
		return nil, err
	}
	compiled, err := runtime.CompileModule(ctx, program)
	if err != nil {
		return nil, err
	}
	if _, hasStart := compiled.ExportedFunctions()["_start"]; !hasStart && req.Function == "" { // wazero would skip it
		return nil, fmt.Errorf("%s: exports no function _start: name the function to call with --function", req.Name)
	}

	root := wazero.NewFSConfig().(sysfs.FSConfig).WithSysFSMount(drive, "/")
	config := wazero.NewModuleConfig().WithName(req.Name).WithArgs(append([]string{req.Name}, req.Command...)...).
		WithStdin(io.In).WithStdout(io.Out).WithStderr(io.Err).WithFSConfig(root).
		WithSysWalltime().WithSysNanotime().WithSysNanosleep().WithRandSource(rand.Reader)

	// WASI has no working directory. Without PWD, Go starts at the root, where it takes ../name for ./name.
	config = config.WithEnv("PWD", string(req.Dir))
	for _, e := range req.Env {
		name, value, _ := strings.Cut(e, "=")
		config = config.WithEnv(name, value)
	}
	if req.Function != "" {
		config = config.WithStartFunctions("_initialize")
	}

	module, err := runtime.InstantiateModule(ctx, compiled, config)
	if err != nil || req.Function == "" {
		return nil, err
	}
	return callFunction(ctx, module, req)
}

func callFunction(ctx context.Context, module api.Module, req *protocol.RunRequest) (json.RawMessage, error) {
	function := module.ExportedFunction(req.Function)
	if function == nil {
		return nil, fmt.Errorf("%s: exports no function %s", req.Name, req.Function)
	}

	var args []json.Number
	if err := json.Unmarshal(req.Args, &args); err != nil {
		return nil, fmt.Errorf("%s: the functions of a module take numbers: %w", req.Function, err)
	}
	types := function.Definition().ParamTypes()
	if len(args) != len(types) {
		return nil, fmt.Errorf("%s: takes %d numbers, got %d", req.Function, len(types), len(args))
	}

	words := make([]uint64, len(args))
	for i, t := range types {
		var err error
		words[i], err = toWord(t, args[i])
		if err != nil {
			return nil, fmt.Errorf("%s: argument %d: %w", req.Function, i+1, err)
		}
	}

	words, err := function.Call(ctx, words...)
	if err != nil {
		return nil, err
	}

	results := make([]any, len(words))
	for i, t := range function.Definition().ResultTypes() {
		results[i] = fromWord(t, words[i])
	}
	switch len(results) {
	case 0:
		return json.RawMessage("null"), nil
	case 1:
		return json.Marshal(results[0])
	}
	return json.Marshal(results)
}

func toWord(t api.ValueType, n json.Number) (uint64, error) {
	switch t {
	case api.ValueTypeI32, api.ValueTypeI64:
		i, err := n.Int64()
		if err == nil && t == api.ValueTypeI32 {
			if i < math.MinInt32 || i > math.MaxUint32 {
				return 0, fmt.Errorf("%s does not fit into 32 bits", n)
			}
			return uint64(uint32(i)), nil
		}
		return uint64(i), err
	case api.ValueTypeF32:
		f, err := n.Float64()
		return api.EncodeF32(float32(f)), err
	case api.ValueTypeF64:
		f, err := n.Float64()
		return api.EncodeF64(f), err
	}
	return 0, fmt.Errorf("a %s is no number", api.ValueTypeName(t))
}

func fromWord(t api.ValueType, w uint64) any {
	switch t {
	case api.ValueTypeI32:
		return int32(w)
	case api.ValueTypeF32:
		return api.DecodeF32(w)
	case api.ValueTypeF64:
		return api.DecodeF64(w)
	}
	return int64(w)
}
