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
	dirEnv      = "DFS_POWER_DIR"
	roundEnv    = "DFS_POWER_ROUND"
	layoutEnv   = "DFS_POWER_LAYOUT"
	readOnlyEnv = "DFS_POWER_READ"
)

func TestMain(m *testing.M) {
	dir := os.Getenv(dirEnv)
	if dir == "" {
		fstest.IsolateMounts()
		os.Exit(m.Run())
	}

	round, err := strconv.ParseUint(os.Getenv(roundEnv), 10, 64)
	var layout placement.Layout
	if text := os.Getenv(layoutEnv); text != "" && err == nil {
		layout, err = placement.ParseLayout(text)
	}
	if err == nil {
		err = runWorkload(dir, round, layout, os.Getenv(readOnlyEnv) != "")
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "FAILED:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

const (
	shortCuts    = 25 // on each file system
	longCuts     = 500
	startTimeout = 2 * time.Minute // for the start of one process
)

func cutCount() int {
	if harness.Soak() {
		return longCuts
	}
	return shortCuts
}

func TestSyncedDataSurvivesPowerCutsOnExt4(t *testing.T) {
	t.Parallel()
	runPowerCuts(t, "ext4", cutCount(), "")
}
func TestSyncedDataSurvivesPowerCutsOnXFS(t *testing.T) {
	t.Parallel()
	runPowerCuts(t, "xfs", cutCount(), "")
}

// The power of all peers fails while files become stripes, and while stripes are overwritten and freed.
func TestSyncedDataSurvivesPowerCutsWithStripes(t *testing.T) {
	if a := runPowerCuts(t, "ext4", cutCount()/3, "ec=2+1"); a.stripes < cutCount()/3 {
		t.Errorf("only %d stripes were made", a.stripes)
	}
}

func runPowerCuts(t *testing.T, fs string, cuts int, layout string) *durabilityModel {
	testenv.NeedAll(t, "cuts the power of disk images")
	d := harness.NewLoopDisk(t, fs, 2<<30)
	seed := testenv.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 1))
	a := newDurabilityModel()

	for round := range cuts {
		p := startStorageProcess(t, d.Dir, uint64(round+1)+seed<<16&0x7fff0000, layout, false)
		if !p.readOutput(t, a, nil) {
			t.Fatalf("round %d: the storage does not open after the cut:\n%s", round, &p.stderr)
		}

		left := 1 + rng.IntN(1+rng.IntN(1200)) // lines of output until the power fails
		p.readOutput(t, a, func() bool { left--; return left <= 0 })

		d.CutPower(t)
		p.kill()
		p.readOutput(t, a, nil)
		d.Replug(t)
	}

	p := startStorageProcess(t, d.Dir, 1<<31, layout, true)
	if !p.readOutput(t, a, nil) {
		t.Fatalf("at the end:\n%s", &p.stderr)
	}
	p.kill()
	d.Unplug(t)

	t.Logf("%d cuts, %d promises, %d unsynced blocks lost, %d stripes", cuts, a.promises, a.lostUnsynced,
		a.stripes)
	if a.promises < 20*cuts {
		t.Errorf("only %d promises: the load is too small to prove anything", a.promises)
	}
	return a
}

// storageProcess runs the storage until a power cut.
type storageProcess struct {
	cmd    *exec.Cmd
	lines  chan string
	stderr bytes.Buffer
	ended  chan struct{}
}

func startStorageProcess(t *testing.T, dir string, round uint64, layout string, read bool) *storageProcess {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	t.Cleanup(cancel)
	p := &storageProcess{
		cmd:   exec.CommandContext(ctx, os.Args[0]),
		lines: make(chan string, 1024),
		ended: make(chan struct{}),
	}
	p.cmd.Env = append(os.Environ(), dirEnv+"="+filepath.Join(dir, "peer"), roundEnv+"="+strconv.FormatUint(round, 10),
		layoutEnv+"="+layout, "GOTRACEBACK=single")
	if read {
		p.cmd.Env = append(p.cmd.Env, readOnlyEnv+"=1")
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
func (p *storageProcess) kill() { p.cmd.Process.Kill() }

// readOutput passes the process's output to the model: until the process is ready, until enough returns true, or to
// the end of the output. It reports whether the process became ready.
func (p *storageProcess) readOutput(t *testing.T, a *durabilityModel, enough func() bool) bool {
	t.Helper()
	if enough == nil && p.cmd.ProcessState == nil && a.listening != p {
		a.listening = p
		a.startRound()
	}
	for line := range p.lines {
		ready, err := a.handleLine(line)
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
