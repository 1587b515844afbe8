package power

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"dfs/blockstore/placement"
	"dfs/fs/fstest"
	"dfs/integration/harness"
	"dfs/net/testenv"
)

// Environment variables that make the test program run as the process that loses its power.
const (
	workDir  = "DFS_POWER_DIR"
	workAs   = "DFS_POWER_ROUND"
	layoutOf = "DFS_POWER_LAYOUT"
	readOnly = "DFS_POWER_READ"
)

func TestMain(m *testing.M) {
	dir := os.Getenv(workDir)
	if dir == "" {
		fstest.IsolateMounts()
		os.Exit(m.Run())
	}

	round, err := strconv.ParseUint(os.Getenv(workAs), 10, 64)
	var layout placement.Layout
	if text := os.Getenv(layoutOf); text != "" && err == nil {
		layout, err = placement.ParseLayout(text)
	}
	if err == nil {
		err = work(dir, round, layout, os.Getenv(readOnly) != "")
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "FAILED:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

const (
	shortCuts = 25 // on each file system
	longCuts  = 500
	patience  = 2 * time.Minute // for the start of one process
)

func cuts() int {
	if harness.Soak() {
		return longCuts
	}
	return shortCuts
}

func TestPowerCutsOnExt4(t *testing.T) { t.Parallel(); powerCuts(t, "ext4", cuts(), "") }
func TestPowerCutsOnXFS(t *testing.T)  { t.Parallel(); powerCuts(t, "xfs", cuts(), "") }

// The power of all peers fails while files become stripes, and while stripes are overwritten and freed.
func TestPowerCutsWithStripes(t *testing.T) {
	if a := powerCuts(t, "ext4", cuts()/3, "ec=2+1"); a.stripes < cuts()/3 {
		t.Errorf("only %d stripes were made", a.stripes)
	}
}

func powerCuts(t *testing.T, fs string, cuts int, layout string) *account {
	testenv.NeedAll(t, "cuts the power of disk images")
	d := harness.NewLoopDisk(t, fs, 2<<30)
	seed := testenv.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 1))
	a := newAccount()

	for round := range cuts {
		p := start(t, d.Dir, uint64(round+1)+seed<<16&0x7fff0000, layout, false)
		if !p.listen(t, a, nil) {
			t.Fatalf("round %d: the storage does not open after the cut:\n%s", round, &p.stderr)
		}
		left := 1 + rng.IntN(1+rng.IntN(1200)) // lines of output until the power fails
		p.listen(t, a, func() bool { left--; return left <= 0 })
		d.Cut(t)
		p.kill()
		p.listen(t, a, nil)
		d.Replug(t)
	}

	p := start(t, d.Dir, 1<<31, layout, true)
	if !p.listen(t, a, nil) {
		t.Fatalf("at the end:\n%s", &p.stderr)
	}
	p.kill()
	d.Unplug(t)

	t.Logf("%d cuts, %d promises, %d unsynced blocks lost, %d stripes", cuts, a.promises, a.volatile,
		a.stripes)
	if a.promises < 20*cuts {
		t.Errorf("only %d promises: the load is too small to prove anything", a.promises)
	}
	return a
}

// process runs the storage until a power cut.
type process struct {
	cmd    *exec.Cmd
	lines  chan string
	stderr bytes.Buffer
	ended  chan struct{}
}

func start(t *testing.T, dir string, round uint64, layout string, read bool) *process {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	t.Cleanup(cancel)
	p := &process{cmd: exec.CommandContext(ctx, os.Args[0]), lines: make(chan string, 1024), ended: make(chan struct{})}
	p.cmd.Env = append(os.Environ(), workDir+"="+filepath.Join(dir, "peer"), workAs+"="+strconv.FormatUint(round, 10),
		layoutOf+"="+layout, "GOTRACEBACK=single")
	if read {
		p.cmd.Env = append(p.cmd.Env, readOnly+"=1")
	}

	p.cmd.Stderr = &p.stderr
	out, err := p.cmd.StdoutPipe()
	if err == nil {
		err = p.cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}

	go func() { // ends with the process's output
		defer close(p.ended)
		defer close(p.lines)
		for s := bufio.NewScanner(out); s.Scan(); {
			p.lines <- s.Text()
		}
	}()
	return p
}

// kill ends the process like a power cut. Its output can still be read.
func (p *process) kill() { p.cmd.Process.Kill() }

// listen passes the process's output to the account: until the process is ready, until enough returns true, or to the
// end of the output. It reports whether the process became ready.
func (p *process) listen(t *testing.T, a *account, enough func() bool) bool {
	t.Helper()
	if enough == nil && p.cmd.ProcessState == nil && a.listening != p {
		a.listening = p
		a.begin()
	}
	for line := range p.lines {
		ready, err := a.hear(line)
		if err != nil {
			t.Fatalf("%v\n%s", err, &p.stderr)
		}
		if ready || (enough != nil && enough()) {
			return ready
		}
	}
	<-p.ended
	p.cmd.Wait()
	return false
}
