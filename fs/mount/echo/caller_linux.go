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
	stepTimeout      = time.Minute // a process that needs longer for a step is replaced
	startIntervalMin = time.Second // least time between two starts
)

// ActiveStep is a step in progress.
type ActiveStep struct {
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
	NoProgram uint64 // 1 + the version of the bytes for which IsNotProgram holds
	Refusal   error

	thread uint32
}

// HelperRunner runs dfs-echo for one mount. It starts the process at the first step.
type HelperRunner struct {
	Point   string
	Program []string // the command that calls Main
	Threads HelperThreads

	active atomic.Pointer[ActiveStep]

	stepMu    sync.Mutex     // held for a whole step
	process   *helperProcess // nil: there is none
	lastStart time.Time
	startErr  error // of that start
}

// helperProcess is the daemon's view of dfs-echo.
type helperProcess struct {
	cmd      *exec.Cmd
	conn     *os.File
	requests *gob.Encoder
	answers  *gob.Decoder
	thread   uint32
}

// ActiveStepOf returns the step that a thread has been given, or nil.
func (r *HelperRunner) ActiveStepOf(thread uint32) *ActiveStep {
	if t := r.active.Load(); t != nil && t.thread == thread {
		return t
	}
	return nil
}

// Repeat runs one step. The error is a Refusal if the daemon has refused it.
func (r *HelperRunner) Repeat(ctx context.Context, s Step) error {
	r.stepMu.Lock()
	defer r.stepMu.Unlock()
	if err := r.ensureStarted(ctx); err != nil {
		return fault.Wrap("start "+processName, err)
	}

	active := &ActiveStep{Step: s, Token: rand.Uint64() | 1<<62, Ended: make(chan struct{}), thread: r.process.thread}
	defer close(active.Ended)
	r.active.Store(active)
	errno, err := r.process.exchange(ctx, &stepRequest{s, r.Point, active.Token})
	r.active.Store(nil)
	if err != nil {
		r.stop()
		return fault.Wrap(processName, err)
	}

	active.Lock()
	defer active.Unlock()
	switch errNum := unix.Errno(errno); errNum {
	case 0:
		return nil
	case unix.EACCES, unix.EPERM, unix.EROFS, unix.EXDEV, unix.ENAMETOOLONG, unix.ETXTBSY:
		return fmt.Errorf("%w: %w", errForbidden, errNum)
	default:
		if active.Refusal != nil {
			return active.Refusal
		}
		return errNum
	}
}

// Close kills the process. It does not wait, because the process may need the answer of the next daemon to end.
func (r *HelperRunner) Close() {
	r.stepMu.Lock()
	defer r.stepMu.Unlock()
	r.stop()
}

// ensureStarted makes sure that there is a process, and that its thread is recorded.
func (r *HelperRunner) ensureStarted(ctx context.Context) error {
	if r.process != nil || ctx.Err() != nil {
		return ctx.Err()
	}

	wait := startIntervalMin - time.Since(r.lastStart)
	if wait > 0 && r.startErr != nil {
		return r.startErr
	}
	if wait > 0 && !clock.Sleep(ctx, wait) {
		return ctx.Err()
	}

	r.lastStart = time.Now()
	r.startErr = r.launch(ctx)
	if r.startErr != nil {
		r.stop()
	}
	return r.startErr
}

func (r *HelperRunner) launch(ctx context.Context) error {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}

	_ = unix.SetNonblock(pair[0], true) // for deadlines; it cannot fail on a new socket
	daemonEnd, helperEnd := os.NewFile(uintptr(pair[0]), "line"), os.NewFile(uintptr(pair[1]), "line")
	cmd := exec.Command(r.Program[0], r.Program[1:]...)
	cmd.Args[0] = processName
	cmd.Dir = "/"
	cmd.Stdin = helperEnd
	cmd.Stdout = helperEnd
	cmd.Env = []string{"GOMAXPROCS=1", "GODEBUG=asyncpreemptoff=1"} // each signal would cause an INTERRUPT
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}

	err = cmd.Start()
	helperEnd.Close()
	if err != nil {
		return errors.Join(err, daemonEnd.Close())
	}

	p := &helperProcess{
		cmd:      cmd,
		conn:     daemonEnd,
		requests: gob.NewEncoder(daemonEnd),
		answers:  gob.NewDecoder(daemonEnd),
	}
	r.process = p
	var threadID echoThreadID
	p.thread, err = p.exchange(ctx, nil)
	if err == nil {
		threadID, err = r.Threads.add(p.thread)
	}

	go func() { // ends with the process
		_ = cmd.Wait()
		r.Threads.remove(threadID)
	}()
	return err
}

func (r *HelperRunner) stop() {
	if p := r.process; p != nil {
		_ = p.cmd.Process.Kill() // it may have ended
		p.conn.Close()
	}
	r.process = nil
}

// exchange sends a request, unless that is nil, and returns the next answer.
func (p *helperProcess) exchange(ctx context.Context, request *stepRequest) (answer uint32, err error) {
	err = p.conn.SetDeadline(time.Now().Add(stepTimeout))
	defer context.AfterFunc(ctx, func() { p.conn.Close() })()
	if err == nil && request != nil {
		err = p.requests.Encode(request)
	}
	if err == nil {
		err = p.answers.Decode(&answer)
	}
	return answer, err
}
