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
	id       int // within its program. Its records have the numbers id, id+len(workload.allWriters()), ...
	idle     bool
	machine  *machine // changes only while the writer is stopped

	stop  context.CancelFunc // ends the restarts, and asks the process to end
	ended chan struct{}

	mu             sync.Mutex
	process        *os.Process // nil between two starts
	input          io.Writer
	starts         int
	nextRecord     int // the first record that it has not begun
	expectedRecord int // the first record that counts as progress
	newestRecord   int // of the confirmed records
	confirmed      map[int]confirmation
}

type confirmation struct {
	at      time.Time
	durable bool // otherwise a power cut of the writer's machine may take the record
}

func (load *workload) newWriter(m *machine, idle bool) *writer {
	id := len(load.writers)
	return &writer{
		workload:     load,
		id:           id,
		idle:         idle,
		machine:      m,
		nextRecord:   id,
		newestRecord: -1,
		confirmed:    map[int]confirmation{},
		stop:         func() {},
	}
}

func (load *workload) addWriter(m *machine, idle bool) {
	load.writers = append(load.writers, load.newWriter(m, idle))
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
			before := w.newestRecord
			w.workload.logf("%v starts", w)
			w.workload.logf("%v has ended: %v", w, w.runOnce(ctx))
			if w.newestRecord > before {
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
	cmd.Env = append(cmd.Env, fmt.Sprint("FIRST=", w.nextRecord), fmt.Sprint("IDLE=", w.idle))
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
		w.nextRecord = n + len(w.workload.allWriters())
	case err == nil && word == "done":
		w.newestRecord = n
	case err == nil && (word == "stored" || word == "durable"):
		w.confirmed[n] = confirmation{time.Now(), word == "durable"}
		w.newestRecord = max(w.newestRecord, n)
	default:
		w.workload.home.t.Errorf("%s prints %q", w.workload.script, line)
	}
}

func (w *writer) expectProgress() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.expectedRecord = w.nextRecord
}

// awaitProgress waits for a record that was begun after expectProgress.
func (w *writer) awaitProgress(startsMax int) error {
	_, before := w.progress()
	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		switch progressed, starts := w.progress(); {
		case progressed || w.idle:
			return nil
		case starts-before > startsMax || time.Since(began) > waitTimeout:
			return fmt.Errorf("%v has confirmed nothing in %v and %d starts", w, time.Since(began).Round(time.Second),
				starts-before)
		}
	}
}

func (w *writer) progress() (progressed bool, starts int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.newestRecord >= w.expectedRecord, w.starts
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
	w.workload.home.must(os.WriteFile(filepath.Join(w.workload.localDir, "power-cut"), nil, 0o644))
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
