package script

import (
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	starjson "go.starlark.net/lib/json"
	"go.starlark.net/lib/math"
	"go.starlark.net/starlark"
	"go.starlark.net/starlarkstruct"

	"dfs/sched/runner/files"
	"dfs/sched/runner/protocol"
)

// starlarkBuiltinsState is the library of one run. Its functions are made once for all runs, and find their run by its
// thread.
type starlarkBuiltinsState struct {
	host        Host
	tree        *files.BindTree
	hadEffects  bool // the run has had an effect outside
	readOutside bool // the run has read something outside: a clock or a file
}

const libraryThreadKey = "library"

type builtinFunc = func(l *starlarkBuiltinsState, t *starlark.Thread, name string, args starlark.Tuple,
	kwargs []starlark.Tuple) (starlark.Value, error)

// sharedGlobals is the library without `restored`.
var sharedGlobals = func() starlark.StringDict {
	globals := starlark.StringDict{"exit": newBuiltin("exit", builtinExit)}
	modules := map[string]starlark.StringDict{
		"json": {"dumps": starjson.Module.Members["encode"], "loads": starjson.Module.Members["decode"]},
		"math": {},
		"time": {"time": newBuiltin("time.time", timeNow), "sleep": newBuiltin("time.sleep", timeSleep)},
		"hashing": {
			"sha256": hashBuiltin("hashing.sha256", func(b []byte) string {
				s := sha256.Sum256(b)
				return hex.EncodeToString(s[:])
			}),
			"sha1": hashBuiltin("hashing.sha1", func(b []byte) string {
				s := sha1.Sum(b)
				return hex.EncodeToString(s[:])
			}),
			"md5": hashBuiltin("hashing.md5", func(b []byte) string {
				s := md5.Sum(b)
				return hex.EncodeToString(s[:])
			}),
			"crc32": newBuiltin("hashing.crc32", hashCRC32),
		},
		"files": {
			"read":   newBuiltin("files.read", filesRead),
			"write":  newBuiltin("files.write", filesWrite),
			"append": newBuiltin("files.append", filesWrite),
			"list":   newBuiltin("files.list", filesList),
			"exists": newBuiltin("files.exists", filesExists),
			"size":   newBuiltin("files.size", filesSize),
			"mkdir":  newBuiltin("files.mkdir", filesMkdir),
			"remove": newBuiltin("files.remove", filesRemove),
			"rename": newBuiltin("files.rename", filesRename),
		},
	}

	for name, v := range starjson.Module.Members {
		modules["json"][name] = v
	}
	for name, v := range math.Module.Members {
		modules["math"][name] = v
	}

	for name, parameters := range protocol.Calls {
		module, member, inModule := strings.Cut(name, ".")
		b := newBuiltin(name, hostCall(parameters))
		if !inModule {
			globals[name] = b
			continue
		}
		if modules[module] == nil {
			modules[module] = starlark.StringDict{}
		}
		modules[module][member] = b
	}

	for name, members := range modules {
		globals[name] = &starlarkstruct.Module{Name: name, Members: members}
	}
	globals.Freeze()
	return globals
}()

// globals returns the library of a run.
func (s *starlarkBuiltinsState) globals(restored json.RawMessage) (starlark.StringDict, error) {
	globals := make(starlark.StringDict, len(sharedGlobals)+1)
	maps.Copy(globals, sharedGlobals)
	state, err := decodeJSON(new(starlark.Thread), restored)
	globals["restored"] = state
	return globals, err
}

func (s *starlarkBuiltinsState) print(text string) {
	s.hadEffects = true
	s.host.Print(text + "\n")
}

func newBuiltin(name string, f builtinFunc) *starlark.Builtin {
	return starlark.NewBuiltin(name, func(t *starlark.Thread, b *starlark.Builtin, args starlark.Tuple,
		kwargs []starlark.Tuple) (starlark.Value, error) {
		return f(t.Local(libraryThreadKey).(*starlarkBuiltinsState), t, b.Name(), args, kwargs)
	})
}

// exitError is the error that ends a program by its own call.
type exitError int

func (e exitError) Error() string { return fmt.Sprintf("exit(%d)", int(e)) }

func builtinExit(
	_ *starlarkBuiltinsState, _ *starlark.Thread, name string, args starlark.Tuple, kwargs []starlark.Tuple,
) (starlark.Value,
	error) {
	code := 0
	if err := starlark.UnpackArgs(name, args, kwargs, "code?", &code); err != nil {
		return nil, err
	}
	return nil, exitError(code & 0xff)
}

// hostCall returns a function that makes a call to the control plane with the given arguments.
func hostCall(parameters []string) builtinFunc {
	return func(l *starlarkBuiltinsState, t *starlark.Thread, name string, args starlark.Tuple,
		kwargs []starlark.Tuple) (starlark.Value, error) {
		callArgs := starlark.NewDict(len(parameters))
		if len(args) > len(parameters) {
			return nil, fmt.Errorf("%s: takes (%s), got %d arguments", name, strings.Join(parameters, ", "), len(args))
		}

		for i, v := range args {
			callArgs.SetKey(starlark.String(parameters[i]), v)
		}
		for _, pair := range kwargs {
			key, _ := starlark.AsString(pair[0])
			if _, duplicate, _ := callArgs.Get(pair[0]); duplicate || !slices.Contains(parameters, key) {
				return nil, fmt.Errorf("%s: takes (%s): unexpected %s", name, strings.Join(parameters, ", "), key)
			}
			callArgs.SetKey(pair[0], pair[1])
		}

		request, err := encodeJSON(t, callArgs)
		if err != nil {
			return nil, err
		}

		l.hadEffects = true
		answer, err := l.host.Ask(name, request)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		return decodeJSON(t, answer)
	}
}

func timeNow(
	l *starlarkBuiltinsState, _ *starlark.Thread, name string, args starlark.Tuple, kwargs []starlark.Tuple,
) (starlark.Value,
	error) {
	if err := starlark.UnpackArgs(name, args, kwargs); err != nil {
		return nil, err
	}
	l.readOutside = true
	return starlark.Float(float64(time.Now().UnixNano()) / 1e9), nil
}

func timeSleep(
	l *starlarkBuiltinsState, _ *starlark.Thread, name string, args starlark.Tuple, kwargs []starlark.Tuple,
) (starlark.Value,
	error) {
	var seconds starlark.Value
	if err := starlark.UnpackArgs(name, args, kwargs, "seconds", &seconds); err != nil {
		return nil, err
	}
	s, ok := starlark.AsFloat(seconds)
	if !ok || !(s >= 0 && s < 1e9) {
		return nil, fmt.Errorf("%s: not a time: %v", name, seconds)
	}
	l.readOutside = true // a program that sleeps depends on the clock
	time.Sleep(time.Duration(s * float64(time.Second)))
	return starlark.None, nil
}

func bytesArg(name string, args starlark.Tuple, kwargs []starlark.Tuple) ([]byte, error) {
	var x starlark.Value
	if err := starlark.UnpackArgs(name, args, kwargs, "x", &x); err != nil {
		return nil, err
	}
	return asBytes(name, x)
}

func asBytes(name string, x starlark.Value) ([]byte, error) {
	switch x := x.(type) {
	case starlark.String:
		return []byte(x), nil
	case starlark.Bytes:
		return []byte(x), nil
	}
	return nil, fmt.Errorf("%s: want text or bytes, got %s", name, x.Type())
}

func hashBuiltin(name string, sum func([]byte) string) *starlark.Builtin {
	return newBuiltin(name, func(_ *starlarkBuiltinsState, _ *starlark.Thread, name string, args starlark.Tuple,
		kwargs []starlark.Tuple) (starlark.Value, error) {
		b, err := bytesArg(name, args, kwargs)
		if err != nil {
			return nil, err
		}
		return starlark.String(sum(b)), nil
	})
}

func hashCRC32(_ *starlarkBuiltinsState, _ *starlark.Thread, name string, args starlark.Tuple,
	kwargs []starlark.Tuple) (starlark.Value, error) {
	b, err := bytesArg(name, args, kwargs)
	if err != nil {
		return nil, err
	}
	return starlark.MakeUint64(uint64(crc32.ChecksumIEEE(b))), nil
}

func readableArg(
	l *starlarkBuiltinsState, name string, args starlark.Tuple, kwargs []starlark.Tuple,
) (files.RootedPath, error) {
	file := "."
	if err := starlark.UnpackArgs(name, args, kwargs, "name?", &file); err != nil {
		return files.RootedPath{}, err
	}
	l.readOutside = true
	return l.tree.Find(file)
}

func writableArg(
	l *starlarkBuiltinsState, name string, args starlark.Tuple, kwargs []starlark.Tuple,
) (files.RootedPath, error) {
	var file string
	if err := starlark.UnpackArgs(name, args, kwargs, "name", &file); err != nil {
		return files.RootedPath{}, err
	}
	l.hadEffects = true
	return l.tree.FindWritable(file)
}

// filesRead returns a file as text. Bytes that are not UTF-8 stay as they are.
func filesRead(
	l *starlarkBuiltinsState, _ *starlark.Thread, name string, args starlark.Tuple, kwargs []starlark.Tuple,
) (starlark.Value,
	error) {
	p, err := readableArg(l, name, args, kwargs)
	if err != nil {
		return nil, err
	}
	b, err := p.Root.ReadFile(p.Name)
	return starlark.String(b), err
}

func filesWrite(
	l *starlarkBuiltinsState, _ *starlark.Thread, name string, args starlark.Tuple, kwargs []starlark.Tuple,
) (starlark.Value,
	error) {
	var file string
	var content starlark.Value
	if err := starlark.UnpackArgs(name, args, kwargs, "name", &file, "text", &content); err != nil {
		return nil, err
	}
	b, err := asBytes(name, content)
	if err != nil {
		return nil, err
	}

	l.hadEffects = true
	p, err := l.tree.FindWritable(file)
	if err != nil {
		return nil, err
	}

	flag := os.O_TRUNC
	if name == "files.append" {
		flag = os.O_APPEND
	}
	f, err := p.Root.OpenFile(p.Name, os.O_WRONLY|os.O_CREATE|flag, 0o666)
	if err != nil {
		return nil, err
	}
	_, err = f.Write(b)
	return starlark.None, errors.Join(err, f.Close())
}

func filesList(
	l *starlarkBuiltinsState, _ *starlark.Thread, name string, args starlark.Tuple, kwargs []starlark.Tuple,
) (starlark.Value,
	error) {
	p, err := readableArg(l, name, args, kwargs)
	if err != nil {
		return nil, err
	}
	entries, err := fs.ReadDir(p.Root.FS(), p.Name)
	if err != nil {
		return nil, err
	}
	names := make([]starlark.Value, len(entries))
	for i, e := range entries {
		names[i] = starlark.String(e.Name())
	}
	return starlark.NewList(names), nil
}

func filesExists(
	l *starlarkBuiltinsState, _ *starlark.Thread, name string, args starlark.Tuple, kwargs []starlark.Tuple,
) (starlark.Value,
	error) {
	p, err := readableArg(l, name, args, kwargs)
	if err == nil {
		_, err = p.Root.Stat(p.Name)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return starlark.False, nil
	}
	return starlark.Bool(err == nil), err
}

func filesSize(
	l *starlarkBuiltinsState, _ *starlark.Thread, name string, args starlark.Tuple, kwargs []starlark.Tuple,
) (starlark.Value,
	error) {
	p, err := readableArg(l, name, args, kwargs)
	if err != nil {
		return nil, err
	}
	info, err := p.Root.Stat(p.Name)
	if err != nil {
		return nil, err
	}
	return starlark.MakeInt64(info.Size()), nil
}

func filesMkdir(
	l *starlarkBuiltinsState, _ *starlark.Thread, name string, args starlark.Tuple, kwargs []starlark.Tuple,
) (starlark.Value,
	error) {
	p, err := writableArg(l, name, args, kwargs)
	if err == nil {
		err = p.Root.MkdirAll(p.Name, 0o777)
	}
	return starlark.None, err
}

func filesRemove(
	l *starlarkBuiltinsState, _ *starlark.Thread, name string, args starlark.Tuple, kwargs []starlark.Tuple,
) (starlark.Value,
	error) {
	p, err := writableArg(l, name, args, kwargs)
	if err == nil {
		err = p.Root.Remove(p.Name)
	}
	return starlark.None, err
}

func filesRename(
	l *starlarkBuiltinsState, _ *starlark.Thread, name string, args starlark.Tuple, kwargs []starlark.Tuple,
) (starlark.Value,
	error) {
	var from, to string
	if err := starlark.UnpackArgs(name, args, kwargs, "old", &from, "new", &to); err != nil {
		return nil, err
	}

	l.hadEffects = true
	source, err := l.tree.FindWritable(from)
	if err != nil {
		return nil, err
	}
	target, err := l.tree.FindWritable(to)
	if err != nil {
		return nil, err
	}

	if source.Root != target.Root {
		return nil, fmt.Errorf("%s: %s and %s lie in different binds", name, from, to)
	}
	return starlark.None, source.Root.Rename(source.Name, target.Name)
}
