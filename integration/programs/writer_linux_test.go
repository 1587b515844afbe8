package programs

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"dfs/net/clock"
)

// writer keeps one process of a program running, as a service manager would, and records its confirmations.
type writer struct {
	workload *workload
	id       int // within its program. Its records have the numbers id, id+len(files.all()), ...
	idle     bool
	machine  *machine // changes only while the writer is stopped

	stop  context.CancelFunc // ends the restarts, and asks the process to end
	ended chan struct{}

	mu        sync.Mutex
	process   *os.Process // nil between two starts
	input     io.Writer
	starts    int
	next      int // the first record that it has not begun
	expected  int // the first record that counts as progress
	newest    int // of the confirmed records
	confirmed map[int]confirmation
}

type confirmation struct {
	at      time.Time
	durable bool // otherwise a power cut of the writer's machine may take the record
}

func (f *workload) newWriter(m *machine, idle bool) *writer {
	id := len(f.writers)
	return &writer{
		workload:  f,
		id:        id,
		idle:      idle,
		machine:   m,
		next:      id,
		newest:    -1,
		confirmed: map[int]confirmation{},
		stop:      func() {},
	}
}

func (f *workload) addWriter(m *machine, idle bool) {
	f.writers = append(f.writers, f.newWriter(m, idle))
}

func (w *writer) String() string { return fmt.Sprintf("writer %d on the %s", w.id, w.machine.name) }

func (w *writer) start() {
	ctx, stop := context.WithCancel(context.Background())
	w.stop = stop
	w.ended = make(chan struct{})
	go func() {
		defer close(w.ended)
		const pauseMin, pauseMax = 100 * time.Millisecond, 2 * time.Second
		for pause := time.Duration(0); clock.Sleep(ctx, pause); pause = min(pauseMin+3*pause, pauseMax) {
			before := w.newest
			w.workload.logf("%v starts", w)
			w.workload.logf("%v has ended: %v", w, w.runOnce(ctx))
			if w.newest > before {
				pause = 0
			}
		}
	}()
}

func (w *writer) runOnce(ctx context.Context) error {
	cmd, output, err := w.launch(ctx)
	if err != nil {
		return err
	}
	for lines := bufio.NewScanner(output); lines.Scan(); {
		w.handleLine(lines.Text())
	}

	w.mu.Lock()
	w.process = nil
	w.mu.Unlock()
	return cmd.Wait()
}

func (w *writer) launch(ctx context.Context) (*exec.Cmd, io.Reader, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	cmd := w.workload.command(ctx, w.machine, "work")
	cmd.Env = append(cmd.Env, fmt.Sprint("FIRST=", w.next), fmt.Sprint("IDLE=", w.idle))
	input, inErr := cmd.StdinPipe()
	output, outErr := cmd.StdoutPipe()
	cmd.Cancel = func() error { return input.Close() }
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		return nil, nil, err
	}

	w.process = cmd.Process
	w.input = input
	w.starts++
	return cmd, output, nil
}

func (w *writer) handleLine(line string) {
	w.workload.logf("%v: %s", w, line)
	w.mu.Lock()
	defer w.mu.Unlock()
	word, number, _ := strings.Cut(line, " ")
	switch n, err := strconv.Atoi(number); {
	case err == nil && word == "begin":
		w.next = n + len(w.workload.allWriters())
	case err == nil && word == "done":
		w.newest = n
	case err == nil && (word == "stored" || word == "durable"):
		w.confirmed[n] = confirmation{time.Now(), word == "durable"}
		w.newest = max(w.newest, n)
	default:
		w.workload.home.t.Errorf("%s prints %q", w.workload.script, line)
	}
}

func (w *writer) expectProgress() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.expected = w.next
}

// awaitProgress waits for a record that was begun after expectProgress.
func (w *writer) awaitProgress(startsMax int) error {
	_, before := w.progress()
	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		switch made, starts := w.progress(); {
		case made || w.idle:
			return nil
		case starts-before > startsMax || time.Since(began) > waitTimeout:
			return fmt.Errorf("%v has confirmed nothing in %v and %d starts", w, time.Since(began).Round(time.Second),
				starts-before)
		}
	}
}

func (w *writer) progress() (made bool, starts int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.newest >= w.expected, w.starts
}

// setPace sets the pace of a busy writer: see records in driver.py.
func (w *writer) setPace(word string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.process != nil && !w.idle {
		_, _ = fmt.Fprintln(w.input, word) // it may just have ended
	}
}

// finish lets the process close its files and end.
func (w *writer) finish() error {
	w.stop()
	select {
	case <-w.ended:
		return nil
	case <-time.After(waitTimeout):
		return fmt.Errorf("%v does not end", w)
	}
}

func (w *writer) kill() {
	w.stop()
	w.signal(syscall.SIGKILL)
	if err := w.finish(); err != nil {
		w.workload.home.t.Fatalf("%s: %v", w.workload.name, err)
	}
}

func (w *writer) losePower() {
	w.kill()
	maps.DeleteFunc(w.confirmed, func(_ int, c confirmation) bool { return !c.durable })
	w.workload.home.must(os.WriteFile(filepath.Join(w.workload.local, "power-cut"), nil, 0o644))
}

// signal sends s to the process and its descendants.
func (w *writer) signal(s syscall.Signal) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.process != nil {
		signalTree(w.process.Pid, s)
	}
}

// signalTree does not use a process group, because the children of PostgreSQL leave theirs.
func signalTree(pid int, s syscall.Signal) {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, list := range lists {
		children, _ := os.ReadFile(list)
		for child := range strings.FieldsSeq(string(children)) {
			if id, err := strconv.Atoi(child); err == nil {
				signalTree(id, s)
			}
		}
	}
	_ = syscall.Kill(pid, s) // it may just have ended
}
