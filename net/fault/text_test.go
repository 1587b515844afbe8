package fault

import (
	"errors"
	"fmt"
	"io/fs"
	"testing"
)

func TestTextOmitsRedundantKind(t *testing.T) {
	sizeErr := New("size", Invalid, "%q: write 512 or 64K", "x")
	deniedErr := &fs.PathError{Op: "mkdir", Path: "/m", Err: fs.ErrPermission}
	for want, err := range map[string]error{
		// The detail says it all.
		`size: "x": write 512 or 64K`:                sizeErr,
		`flag: size: "x": write 512 or 64K`:          fmt.Errorf("flag: %v", sizeErr),
		`line 2: size: "x": write 512 or 64K`:        New("line 2", Refused, "%v", sizeErr),
		`dfsctl: unknown command "x"`:                Advise(New("dfsctl", Invalid, "unknown command %q", "x"), "help"),
		"watch: which path?":                         New("watch", Invalid, "which path?"),
		"socket: no daemon runs on /d":               New("socket", NotExist, "no daemon runs on /d"),
		"stop: the peer belongs to another user":     New("stop", Permission, "the peer belongs to another user"),
		"open: /f is not a directory":                New("open", NotDir, "/f is not a directory"),
		"path: too long":                             WrapKind("path", Invalid, errors.New("too long")),
		"up: is bad: mkdir /m: permission denied":    New("up", Permission, "is bad: %v", deniedErr),
		"up: /m is no use: stat: /m: is a directory": New("up", Refused, "/m is no use: %v", New("stat", IsDir, "/m")),

		// The kind says something.
		"kv get: a: does not exist":               New("kv get", NotExist, "a"),
		"kv get: this is it: does not exist":      New("kv get", NotExist, "this is it"),
		"run: input none: does not exist":         New("run", NotExist, "input none"),
		"kv get: busy: does not exist":            New("kv get", NotExist, "busy"),
		"run: my three films.py: does not exist":  New("run", NotExist, "my three films.py"),
		`path: "/it is \" no: x": does not exist`: New("path", NotExist, "%q", `/it is " no: x`),
		`name: "": invalid`:                       New("name", Invalid, "%q", ""),
		"no such op: unsupported":                 New("no such op", Unsupported, ""),
		"wait healthy: b is dead: timed out":      New("wait healthy", Timeout, "b is dead"),
	} {
		if got := Text(err); got != want {
			t.Errorf("%v:\n got %s\nwant %s", err, got, want)
		}
	}
}
