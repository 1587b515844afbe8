package echo

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"dfs/net/clock"
	"dfs/net/fault"
)

const (
	stepMax    = time.Minute // a process that needs longer for a step is replaced
	startEvery = time.Second // least time between two starts
)

// Turn is a step in progress.
type Turn struct {
	Step
	// Token is the daemon's answer to statfs. The process makes its call only if it gets that answer for the very
	// descriptor of the call. So it has reached the right mount, and the daemon recognises its thread.
	Token uint64
	Ended chan struct{} // closed after the step

	// The front keeps its progress here.
	sync.Mutex
	Agreed    bool   // it has given out the Token
	Ghost     bool   // it has answered From with a ghost
	Absent    bool   // it has answered that To is absent
	Dropped   bool   // the kernel may have had an entry for that directory
	Made      bool   // it has let the change of the name succeed
	NoProgram uint64 // 1 + the version of the bytes for which NoProgram holds
	Refusal   error

	thread uint32
}

// Caller runs dfs-echo for one mount. It starts the process at the first step.
type Caller struct {
	Point   string
	Program []string // the command that calls Main
	Threads Threads

	turn atomic.Pointer[Turn]

	running sync.Mutex // held for a whole step
	process *process   // nil: there is none
	started time.Time
	failure error // of that start
}

// process is the daemon's view of dfs-echo.
type process struct {
	cmd     *exec.Cmd
	line    *os.File
	orders  *gob.Encoder
	answers *gob.Decoder
	thread  uint32
}

// TurnOf returns the step that a thread has been given, or nil.
func (c *Caller) TurnOf(thread uint32) *Turn {
	if t := c.turn.Load(); t != nil && t.thread == thread {
		return t
	}
	return nil
}

// Repeat runs one step. The error is a Refusal if the daemon has refused it.
func (c *Caller) Repeat(ctx context.Context, s Step) error {
	c.running.Lock()
	defer c.running.Unlock()
	if err := c.start(ctx); err != nil {
		return fault.Wrap("start "+processName, err)
	}

	t := &Turn{Step: s, Token: rand.Uint64() | 1<<62, Ended: make(chan struct{}), thread: c.process.thread}
	defer close(t.Ended)
	c.turn.Store(t)
	no, err := c.process.ask(ctx, &order{s, c.Point, t.Token})
	c.turn.Store(nil)
	if err != nil {
		c.stop()
		return fault.Wrap(processName, err)
	}

	t.Lock()
	defer t.Unlock()
	switch no := unix.Errno(no); no {
	case 0:
		return nil
	case unix.EACCES, unix.EPERM, unix.EROFS, unix.EXDEV, unix.ENAMETOOLONG, unix.ETXTBSY:
		return fmt.Errorf("%w: %w", errForbidden, no)
	default:
		if t.Refusal != nil {
			return t.Refusal
		}
		return no
	}
}

// Close kills the process. It does not wait, because the process may need the answer of the next daemon to end.
func (c *Caller) Close() {
	c.running.Lock()
	defer c.running.Unlock()
	c.stop()
}

// start makes sure that there is a process, and that its thread is recorded.
func (c *Caller) start(ctx context.Context) error {
	if c.process != nil || ctx.Err() != nil {
		return ctx.Err()
	}

	wait := startEvery - time.Since(c.started)
	if wait > 0 && c.failure != nil {
		return c.failure
	}
	if wait > 0 && !clock.Sleep(ctx, wait) {
		return ctx.Err()
	}

	c.started = time.Now()
	c.failure = c.launch(ctx)
	if c.failure != nil {
		c.stop()
	}
	return c.failure
}

func (c *Caller) launch(ctx context.Context) error {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}

	_ = unix.SetNonblock(pair[0], true) // for deadlines; it cannot fail on a new socket
	ours, theirs := os.NewFile(uintptr(pair[0]), "line"), os.NewFile(uintptr(pair[1]), "line")
	cmd := exec.Command(c.Program[0], c.Program[1:]...)
	cmd.Args[0] = processName
	cmd.Dir = "/"
	cmd.Stdin = theirs
	cmd.Stdout = theirs
	cmd.Env = []string{"GOMAXPROCS=1", "GODEBUG=asyncpreemptoff=1"} // each signal would cause an INTERRUPT
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}

	err = cmd.Start()
	theirs.Close()
	if err != nil {
		return errors.Join(err, ours.Close())
	}

	p := &process{cmd: cmd, line: ours, orders: gob.NewEncoder(ours), answers: gob.NewDecoder(ours)}
	c.process = p
	var recorded thread
	p.thread, err = p.ask(ctx, nil)
	if err == nil {
		recorded, err = c.Threads.add(p.thread)
	}

	go func() { // ends with the process
		_ = cmd.Wait()
		c.Threads.remove(recorded)
	}()
	return err
}

func (c *Caller) stop() {
	if p := c.process; p != nil {
		_ = p.cmd.Process.Kill() // it may have ended
		p.line.Close()
	}
	c.process = nil
}

// ask sends an order, unless that is nil, and returns the next answer.
func (p *process) ask(ctx context.Context, o *order) (answer uint32, err error) {
	err = p.line.SetDeadline(time.Now().Add(stepMax))
	defer context.AfterFunc(ctx, func() { p.line.Close() })()
	if err == nil && o != nil {
		err = p.orders.Encode(o)
	}
	if err == nil {
		err = p.answers.Decode(&answer)
	}
	return answer, err
}
