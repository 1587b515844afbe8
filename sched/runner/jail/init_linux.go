package jail

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/landlock-lsm/go-landlock/landlock"
	llsyscall "github.com/landlock-lsm/go-landlock/landlock/syscall"
	"golang.org/x/sys/unix"
)

// Descriptors of the first process in a sandbox, after the three standard ones.
const (
	ordersFD = 3 + iota // from the runner: the Spec, then orders
	reportFD            // to the runner: one report
	talkInFD            // the program gets them as descriptors 3 and 4
	talkOutFD
)

// order is a request to a running sandbox.
type order struct {
	Signal string `json:"signal"` // such as TERM, for the program and its process group
}

// report says how a sandbox ended. If Refused is set, the program never started, and Code is 126 or 127 as in a shell.
type report struct {
	Refused string `json:"refused,omitempty"`
	Code    int    `json:"code"`
}

// init turns this binary into the first process of a sandbox, if it was started as one. That happens before main, so
// that the binary's other packages (HTTP, metrics) are not initialised. They would add a fifth to the start time of
// every sandbox.
//
// The goroutine is locked to the first thread, so that enter restricts a different thread. The kernel treats the state
// of the first thread as the state of the whole process.
func init() {
	if len(os.Args) > 1 && os.Args[1] == Entry {
		runtime.LockOSThread()
		os.Exit(first())
	}
}

// first is the main function of process 1 in a sandbox. It sets up the isolation, starts the program, and reaps
// processes that end. It exits when the program does, or after TERM when the program's process group is empty. The
// kernel then kills all other processes of the sandbox. The program cannot signal or trace process 1.
func first() int {
	debug.SetGCPercent(-1)
	unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0)
	// Catch these signals, because the program would inherit them as ignored if the daemon ignores them.
	signal.Notify(make(chan os.Signal, 1), unix.SIGINT, unix.SIGQUIT, unix.SIGHUP, unix.SIGTERM, unix.SIGPIPE,
		unix.SIGTSTP, unix.SIGTTIN, unix.SIGTTOU)
	orders, out := os.NewFile(ordersFD, "orders"), os.NewFile(reportFD, "report")
	unix.CloseRange(ordersFD, ^uint(0)>>1, unix.CLOSE_RANGE_CLOEXEC)
	var s Spec
	d := json.NewDecoder(orders)
	if d.Decode(&s) != nil {
		return 1
	}
	program, err := s.enter()
	if err != nil {
		json.NewEncoder(out).Encode(report{Refused: err.Error(), Code: shellCode(err)})
		return 0
	}
	var terminated atomic.Bool
	go forwardSignals(d, program, &terminated) // it ends with the process
	json.NewEncoder(out).Encode(report{Code: reap(program)})
	if terminated.Load() {
		reapGroup(program)
	}
	return 0
}

// shellCode returns the exit code of a shell for a program that could not be started: 127 if there is none, else 126,
// also if the sandbox failed.
func shellCode(err error) int {
	e := (*startError)(nil)
	if errors.As(err, &e) && (errors.Is(e.cause, fs.ErrNotExist) || errors.Is(e.cause, exec.ErrNotFound)) {
		return 127
	}
	return 126
}

// startError is the error of a program that cannot be started.
type startError struct {
	program     string
	interpreter string // the script's interpreter, if there is one; "": the program itself is meant
	cause       error
}

func (e *startError) Error() string {
	if shellCode(e) == 127 && e.interpreter != "" {
		return fmt.Sprintf("%s needs the interpreter %q, and there is none that tasks can see: "+
			"correct its first line, or install the interpreter below /usr", e.program, e.interpreter)
	}
	if shellCode(e) == 127 {
		return fmt.Sprintf("there is no program %s that tasks can see: install it below /usr, or put it on the drive",
			e.program)
	}
	cause := e.cause
	for errors.Unwrap(cause) != nil {
		cause = errors.Unwrap(cause)
	}
	return fmt.Sprintf("cannot start %s: %v (chmod +x makes a program of a file that begins with #!)", e.program, cause)
}

// interpreterOf returns the interpreter that the first line of a script names, "" if it names none.
func interpreterOf(file string) string {
	f, err := os.Open(file)
	if err != nil {
		return ""
	}
	defer f.Close()
	b := make([]byte, 256) // the kernel reads no more
	n, _ := io.ReadFull(f, b)
	line, _, _ := strings.Cut(string(b[:n]), "\n")
	line, script := strings.CutPrefix(line, "#!")
	name, _, _ := strings.Cut(strings.Trim(line, " \t"), " ")
	if !script {
		return ""
	}
	return name
}

// forwardSignals delivers signals to the program and its process group. It sets terminated before it delivers TERM.
func forwardSignals(d *json.Decoder, program int, terminated *atomic.Bool) {
	for {
		var o order
		if d.Decode(&o) != nil {
			return
		}
		if s := unix.SignalNum("SIG" + o.Signal); s != 0 {
			if s == unix.SIGTERM {
				terminated.Store(true)
			}
			unix.Kill(-program, s)
		}
	}
}

// reap reaps every process that ends, until the program has ended. It returns the program's exit code, or 128 + its
// signal.
func reap(program int) int {
	for {
		var status unix.WaitStatus
		pid, err := unix.Wait4(-1, &status, 0, nil)
		switch {
		case err == unix.EINTR || err == nil && pid != program:
		case err != nil:
			return 1
		case status.Signaled():
			return 128 + int(status.Signal())
		default:
			return status.ExitStatus()
		}
	}
}

// reapGroup reaps processes until a process group is empty. A shell without a trap dies of TERM at once, but the
// command that it has started still needs time to handle TERM.
func reapGroup(group int) {
	for unix.Kill(-group, 0) == nil {
		if _, err := unix.Wait4(-1, nil, 0, nil); err != nil && err != unix.EINTR {
			return
		}
	}
}

// enter sets up the isolation, starts the program, and returns its process.
func (s *Spec) enter() (int, error) {
	unix.Sethostname([]byte("task"))
	if err := buildRoot(s); err != nil {
		return 0, err
	}
	if !s.Network {
		if err := loopbackUp(); err != nil {
			return 0, fmt.Errorf("turn on the loopback interface: %w", err)
		}
	}
	if err := os.Chdir(string(s.Dir)); err != nil {
		return 0, fmt.Errorf("its working directory %s: %w", s.Dir, errors.Unwrap(err))
	}
	os.Clearenv()
	for _, e := range s.Env { // the last value of a name counts
		name, value, _ := strings.Cut(e, "=")
		os.Setenv(name, value)
	}
	file, err := exec.LookPath(s.Argv[0])
	if err != nil {
		return 0, &startError{program: s.Argv[0], cause: err}
	}
	if s.RlimitOnly {
		mapped, err := dataBytes()
		if err != nil {
			return 0, err
		}
		limit := uint64(mapped + s.Memory)
		unix.Setrlimit(unix.RLIMIT_DATA, &unix.Rlimit{Cur: limit, Max: limit})
		// This limit counts processes of this namespace only, and does not apply to user 0.
		processes := uint64(s.Processes + initThreads)
		unix.Setrlimit(unix.RLIMIT_NPROC, &unix.Rlimit{Cur: processes, Max: processes})
	}
	unix.Setrlimit(unix.RLIMIT_CORE, &unix.Rlimit{})
	unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: 1024, Max: 4096})
	files := []uintptr{0, 1, 2}
	if s.Talk {
		files = append(files, talkInFD, talkOutFD)
	}
	type started struct {
		pid int
		err error
	}
	done := make(chan started)
	go func() {
		runtime.LockOSThread() // never unlocked: the restrictions apply only to this thread and its children
		if err := s.restrictThread(); err != nil {
			done <- started{0, err}
			return
		}
		pid, err := syscall.ForkExec(file, s.Argv, &syscall.ProcAttr{
			Env: os.Environ(), Files: files, Sys: &syscall.SysProcAttr{Setsid: true, Setctty: s.Terminal},
		})
		if err != nil {
			err = &startError{s.Argv[0], interpreterOf(file), err}
		}
		done <- started{pid, err}
		select {} // keep the restricted thread idle
	}()
	p := <-done
	return p.pid, p.err
}

// restrictThread removes all capabilities, all files except the given ones, and most system calls from this thread.
func (s *Spec) restrictThread() error {
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("give up new privileges: %w", err)
	}
	config := landlock.V6
	config.HandledAccessNet = 0 // the network namespace bounds it
	fd, flags, err := config.BestEffort().NewRulesetFD(s.fileRules(landlockABI())...)
	if err != nil {
		return fmt.Errorf("restrict files: %w", err)
	}
	if fd < 0 && !s.Weaker {
		return errors.New("there is no Landlock in this kernel")
	}
	if fd >= 0 {
		defer unix.Close(fd)
		if err := llsyscall.LandlockRestrictSelf(fd, flags); err != nil {
			return fmt.Errorf("restrict files: %w", err)
		}
	}
	if err := dropCapabilities(); err != nil {
		return fmt.Errorf("give up capabilities: %w", err)
	}
	listener, err := filterThread(sandboxCalls(s.Network))
	if err == nil && listener >= 0 {
		err = serveConnects(listener)
	}
	if err != nil {
		return fmt.Errorf("filter system calls: %w", err)
	}
	return nil
}

// fileRules returns the rules for files that a version of Landlock knows.
func (s *Spec) fileRules(abi int) []landlock.Rule {
	rules := []landlock.Rule{
		landlock.RODirs("/"), writableDir("/tmp", abi), landlock.RWDirs("/dev").WithIoctlDev(),
	}
	for _, b := range s.Binds {
		if b.Writable {
			rules = append(rules, writableDir(b.Inside, abi))
		}
	}
	return rules
}

// dropCapabilities also keeps user 0 from getting capabilities back by starting a program.
func dropCapabilities() error {
	for c := uintptr(0); c <= unix.CAP_LAST_CAP; c++ {
		// older kernels have fewer
		if err := unix.Prctl(unix.PR_CAPBSET_DROP, c, 0, 0, 0); err != nil && err != unix.EINVAL {
			return err
		}
	}
	const noRoot, noFixup, locked, noRaise = 1 << 0, 1 << 2, 1<<1 | 1<<3 | 1<<5 | 1<<7, 1 << 6
	if err := unix.Prctl(unix.PR_SET_SECUREBITS, noRoot|noFixup|noRaise|locked, 0, 0, 0); err != nil {
		return err
	}
	var none [2]unix.CapUserData
	return unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &none[0])
}
