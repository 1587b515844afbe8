package linear

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Prepare creates the shared objects in dir.
func Prepare(dir string) error {
	return errors.Join(os.MkdirAll(filepath.Join(dir, "names"), 0o755),
		os.WriteFile(filepath.Join(dir, "log"), nil, 0o644),
		os.WriteFile(filepath.Join(dir, "counter"), []byte(formatCounter(0)), 0o644))
}

// formatCounter formats the counter with a fixed length.
func formatCounter(n int64) string { return fmt.Sprintf("%08d", n) }

// Program is a process whose clients work on one mount. A test can stop it together with the peer, like a machine that
// sleeps.
type Program struct {
	cmd   *exec.Cmd
	stdin io.Closer
	done  chan []Op
	errs  chan error
}

// programSpec is the task of a program. It is passed in the environment.
type programSpec struct {
	Dir     string
	Clients int
	Seed    uint64
}

const specVar = "LINEAR_PROGRAM"

// Start runs a program in dir. The caller's TestMain must call RunIfChild.
func Start(dir string, clients int, seed uint64) (*Program, error) {
	arg, err := json.Marshal(programSpec{dir, clients, seed})
	if err != nil {
		return nil, err
	}

	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), specVar+"="+string(arg))
	cmd.Stderr = os.Stderr
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}

	p := &Program{cmd: cmd, stdin: stdin, done: make(chan []Op, 1), errs: make(chan error, 1)}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		var ops []Op
		err := json.NewDecoder(out).Decode(&ops)
		p.errs <- errors.Join(err, cmd.Wait())
		p.done <- ops
	}()
	return p, nil
}

// Freeze stops the program until Thaw.
func (p *Program) Freeze() error { return p.cmd.Process.Signal(syscall.SIGSTOP) }

// Thaw continues the program.
func (p *Program) Thaw() error { return p.cmd.Process.Signal(syscall.SIGCONT) }

// End lets the program finish its current operations, and returns all its operations. If the program does not end in
// time, End kills it and returns an error.
func (p *Program) End(timeout time.Duration) ([]Op, error) {
	p.stdin.Close()
	killTimer := time.AfterFunc(timeout, func() { p.cmd.Process.Kill() })
	err := <-p.errs
	if !killTimer.Stop() {
		err = fmt.Errorf("a program does not end within %v: %w", timeout, err)
	}
	return <-p.done, err
}

// RunIfChild runs the program if Start started this process, and then exits.
func RunIfChild() {
	arg := os.Getenv(specVar)
	if arg == "" {
		return
	}

	var spec programSpec
	err := json.Unmarshal([]byte(arg), &spec)
	if err == nil {
		w := &worker{dir: spec.Dir}
		err = json.NewEncoder(os.Stdout).Encode(w.run(spec))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// worker runs the clients of a program.
type worker struct {
	dir   string
	locks map[string]*sync.RWMutex // by object: one client changes it, or any number read it

	mu     sync.Mutex
	ops    []Op
	lastID int
}

func (w *worker) run(spec programSpec) []Op {
	w.locks = map[string]*sync.RWMutex{}
	for object := range models {
		w.locks[object] = &sync.RWMutex{}
	}

	stop := make(chan struct{})
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		close(stop)
	}()

	var clients sync.WaitGroup
	for i := range spec.Clients {
		r := rand.New(rand.NewPCG(spec.Seed, uint64(i)))
		clients.Go(func() {
			for {
				select {
				case <-stop:
					return
				case <-time.After(time.Duration(r.IntN(int(pauseMax)))):
				}
				if !w.runRandomOp(r) {
					w.awaitMount(stop)
				}
			}
		})
	}
	clients.Wait()
	return w.ops
}

// pauseMax is the longest pause between two operations of a client.
const pauseMax = 10 * time.Millisecond

// awaitMount waits until the mount answers again. This limits the number of operations with unknown outcome, which make
// the search long.
func (w *worker) awaitMount(stop <-chan struct{}) {
	for {
		if _, err := os.Stat(filepath.Join(w.dir, "names")); err == nil {
			return
		}
		select {
		case <-stop:
			return
		case <-time.After(pauseMax):
		}
	}
}

// runRandomOp makes a random operation, and reports whether its outcome is known.
func (w *worker) runRandomOp(r *rand.Rand) bool {
	verb := []string{Create, Create, Create, Unlink, Rename, Rename, Stat, Stat, Stat, List, Append, Append, Read, Read,
		Size, Add, Add}[r.IntN(17)]
	from := r.IntN(len(Names))
	o := Op{Verb: verb, Name: Names[from], To: Names[(from+1+r.IntN(len(Names)-1))%len(Names)]}

	objectLock := w.locks[o.object()]
	switch verb {
	case Stat, List, Read, Size:
		objectLock.RLock()
		defer objectLock.RUnlock()
		return w.observe(o)
	case Add: // the file lock keeps these apart
	default:
		objectLock.Lock()
		defer objectLock.Unlock()
	}

	w.mu.Lock()
	w.lastID++
	o.ID = w.lastID
	w.mu.Unlock()
	o.Text = fmt.Sprintf("%d.%d ", os.Getpid(), o.ID)

	o.Call = monotonicNanos()
	known, happened := w.change(&o)
	if known {
		o.Return = monotonicNanos()
	} else if verb == Append {
		w.flushLog()
	}
	if known || happened {
		w.record(o)
	}
	return known
}

// flushLog flushes the bytes of a failed append, which until then only this mount would show. A mount that is gone
// shows nothing.
func (w *worker) flushLog() {
	for {
		f, err := os.Open(filepath.Join(w.dir, "log"))
		if err != nil {
			return
		}
		err = errors.Join(f.Sync(), f.Close())
		if err == nil || errors.Is(err, unix.ENOTCONN) {
			return
		}
		time.Sleep(pauseMax)
	}
}

func (w *worker) record(ops ...Op) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, o := range ops {
		if o.ID == 0 {
			w.lastID++
			o.ID = w.lastID
		}
		w.ops = append(w.ops, o)
	}
}

// monotonicNanos returns a time that all processes share.
func monotonicNanos() int64 {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &t); err != nil {
		panic(err)
	}
	return t.Nano()
}

// change makes an operation that changes an object. known reports whether its outcome is known. If not, happened
// reports whether it may have taken effect.
func (w *worker) change(o *Op) (known, happened bool) {
	pathOf := func(s string) string { return filepath.Join(w.dir, "names", s) }
	switch o.Verb {
	case Create:
		f, err := os.OpenFile(pathOf(o.Name), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
		if err != nil {
			return errors.Is(err, unix.EEXIST), true
		}
		defer f.Close()
		o.Existed = true
		o.Ino, err = inodeNumber(f.Stat())
		return err == nil, true
	case Unlink:
		return w.recordExistence(o, unix.Unlink(pathOf(o.Name)))
	case Rename:
		return w.recordExistence(o, unix.Rename(pathOf(o.Name), pathOf(o.To)))
	case Append:
		f, err := os.OpenFile(filepath.Join(w.dir, "log"), os.O_APPEND|os.O_WRONLY, 0)
		if err != nil {
			return false, false
		}
		_, err = f.WriteString(o.Text)
		return errors.Join(err, f.Close()) == nil, true
	}
	return w.incrementCounter(o)
}

// recordExistence records whether the name existed.
func (w *worker) recordExistence(o *Op, err error) (known, happened bool) {
	o.Existed = err == nil
	return err == nil || err == unix.ENOENT, true
}

func inodeNumber(fi os.FileInfo, err error) (uint64, error) {
	if err != nil {
		return 0, err
	}
	return fi.Sys().(*syscall.Stat_t).Ino, nil
}

// incrementCounter increments the counter under a lock of the open file.
func (w *worker) incrementCounter(o *Op) (known, happened bool) {
	f, err := os.OpenFile(filepath.Join(w.dir, "counter"), os.O_RDWR, 0)
	if err != nil {
		return false, false
	}
	defer f.Close()

	setLock := func(typ int16) (err error) {
		for err = unix.EINTR; err == unix.EINTR; {
			err = unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLKW, &unix.Flock_t{Type: typ})
		}
		return err
	}
	if setLock(unix.F_WRLCK) != nil {
		return false, false
	}

	b := make([]byte, len(formatCounter(0)))
	if _, err := f.ReadAt(b, 0); err != nil {
		return false, false
	}
	n, err := strconv.ParseInt(string(b), 10, 64)
	if err != nil {
		panic(fmt.Sprintf("the counter is %q", b))
	}

	o.N = n + 1
	if _, err := f.WriteAt([]byte(formatCounter(o.N)), 0); err != nil {
		return false, true
	}
	return setLock(unix.F_UNLCK) == nil, true
}

// observe makes an operation that changes nothing. A failed one is not recorded.
func (w *worker) observe(o Op) bool {
	o.Call = monotonicNanos()
	var err error
	switch o.Verb {
	case Stat:
		o.Ino, err = inodeNumber(os.Lstat(filepath.Join(w.dir, "names", o.Name)))
		o.Existed = err == nil
		if errors.Is(err, unix.ENOENT) {
			err = nil
		}
	case List:
		return w.list(o)
	case Read:
		var b []byte
		b, err = os.ReadFile(filepath.Join(w.dir, "log"))
		o.Text = string(b)
	case Size:
		var fi os.FileInfo
		if fi, err = os.Stat(filepath.Join(w.dir, "log")); err == nil {
			o.N = fi.Size()
		}
	}

	if err != nil {
		return false
	}
	o.Return = monotonicNanos()
	w.record(o)
	return true
}

// list records the answer of a listing as one operation for each name, because POSIX allows a listing to read the names
// at different moments.
func (w *worker) list(o Op) bool {
	f, err := os.Open(filepath.Join(w.dir, "names"))
	if err != nil {
		return false
	}
	defer f.Close()
	entries, err := f.ReadDir(-1)
	if err != nil {
		return false
	}

	o.Return = monotonicNanos()
	for _, name := range Names {
		o.Name = name
		o.Existed = false
		o.Ino = 0
		for _, e := range entries {
			if e.Name() == name {
				o.Existed = true
			}
		}
		w.record(o)
	}
	return true
}
