package harness

import (
	"bufio"
	"encoding/json"
	"errors"
	"os/exec"
	"syscall"
	"testing"
)

// Crash kills the daemon, and returns when it has ended. `dfsd up` starts the next one.
func (p *Peer) Crash() {
	p.cluster.t.Helper()
	pid := p.Daemon()
	if pid == 0 || syscall.Kill(pid, syscall.SIGKILL) != nil {
		p.cluster.t.Fatalf("peer %d has no daemon", p.number)
	}
	p.awaitExit(pid)
}

// CrashWithoutRestart is Crash, but `dfsd up` is frozen until the caller calls restart.
func (p *Peer) CrashWithoutRestart() (restart func()) {
	p.cluster.t.Helper()
	supervisor := p.pidFromLock("up.lock")
	p.freeze(supervisor)
	restart = func() { syscall.Kill(supervisor, syscall.SIGCONT) }
	p.Crash()
	return restart
}

// Reload runs `dfsd reload`, which must succeed.
func (p *Peer) Reload() {
	p.cluster.t.Helper()
	before := p.Daemon()
	if out, code := p.Dfsd("reload"); code != 0 || p.Daemon() == before {
		p.cluster.t.Fatalf("reload of peer %d: exit code %d, %s", p.number, code, out)
	}
}

// Python is a running interpreter. Tests keep files open in it, because each child of the test's own process would
// flush them, and because a mapped file can kill its program.
type Python struct {
	cmd *exec.Cmd
	in  *json.Encoder
	out *json.Decoder
}

const interpreterScript = `
import ast, errno, fcntl, json, mmap, os, sqlite3, sys
for _line in sys.stdin:
    try:
        _code = ast.parse(json.loads(_line))
        _last = _code.body.pop().value if isinstance(_code.body[-1], ast.Expr) else ast.parse("''").body[0].value
        exec(compile(_code, "test", "exec"))
        _value = eval(compile(ast.Expression(_last), "test", "eval"))
        _answer = {"Value": _value.decode() if isinstance(_value, bytes) else str(_value)}
    except Exception as e:
        _answer = {"Error": errno.errorcode.get(getattr(e, "errno", 0), repr(e))}
    print(json.dumps(_answer), flush=True)
`

// NewPython starts an interpreter, through a wrapper such as unshare if one is given.
func NewPython(t testing.TB, wrapper ...string) *Python {
	t.Helper()
	args := append(wrapper, NeedProgram(t, "python3", "python3"), "-Ic", interpreterScript)
	cmd := exec.Command(args[0], args[1:]...)
	in, err := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(err, outErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}

	python := &Python{cmd, json.NewEncoder(in), json.NewDecoder(bufio.NewReader(out))}
	t.Cleanup(func() { cmd.Process.Kill(); go cmd.Wait() }) // it may not end before its mount does
	return python
}

// Kill ends the interpreter, and returns when its files are closed.
func (p *Python) Kill() {
	p.cmd.Process.Kill()
	p.cmd.Wait()
}

// Run runs statements, and returns the value of the last one. The error of a system call is its name, such as EIO.
func (p *Python) Run(statements string) (string, error) {
	var answer struct{ Value, Error string }
	if p.in.Encode(statements) != nil || p.out.Decode(&answer) != nil {
		return "", errors.New("python has died")
	}
	if answer.Error != "" {
		return "", errors.New(answer.Error)
	}
	return answer.Value, nil
}

// Must is Run for statements that must succeed.
func (p *Python) Must(t testing.TB, statements string) string {
	t.Helper()
	value, err := p.Run(statements)
	if err != nil {
		t.Fatalf("%s\n%v", statements, err)
	}
	return value
}

// Want checks the value or the error of Run.
func (p *Python) Want(t testing.TB, statements, want string) {
	t.Helper()
	got, err := p.Run(statements)
	if err != nil {
		got = err.Error()
	}
	if got != want {
		t.Fatalf("%s\ngot %q, want %q", statements, got, want)
	}
}
