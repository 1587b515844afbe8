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
	if model := runPowerCuts(t, "ext4", cutCount()/3, "ec=2+1"); model.stripes < cutCount()/3 {
		t.Errorf("only %d stripes were made", model.stripes)
	}
}

func runPowerCuts(t *testing.T, fs string, cuts int, layout string) *durabilityModel {
	testenv.NeedAll(t, "cuts the power of disk images")
	disk := harness.NewLoopDisk(t, fs, 2<<30)
	seed := testenv.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 1))
	model := newDurabilityModel()

	for round := range cuts {
		p := startStorageProcess(t, disk.Dir, uint64(round+1)+seed<<16&0x7fff0000, layout, false)
		if !p.readOutput(t, model, nil) {
			t.Fatalf("round %d: the storage does not open after the cut:\n%s", round, &p.stderr)
		}

		linesLeft := 1 + rng.IntN(1+rng.IntN(1200)) // lines of output until the power fails
		p.readOutput(t, model, func() bool { linesLeft--; return linesLeft <= 0 })

		disk.CutPower(t)
		p.kill()
		p.readOutput(t, model, nil)
		disk.Replug(t)
	}

	p := startStorageProcess(t, disk.Dir, 1<<31, layout, true)
	if !p.readOutput(t, model, nil) {
		t.Fatalf("at the end:\n%s", &p.stderr)
	}
	p.kill()
	disk.Unplug(t)

	t.Logf("%d cuts, %d promises, %d unsynced blocks lost, %d stripes", cuts, model.promises, model.lostUnsynced,
		model.stripes)
	if model.promises < 20*cuts {
		t.Errorf("only %d promises: the load is too small to prove anything", model.promises)
	}
	return model
}

// storageProcess runs the storage until a power cut.
type storageProcess struct {
	cmd    *exec.Cmd
	lines  chan string
	stderr bytes.Buffer
	ended  chan struct{}
}

func startStorageProcess(t *testing.T, dir string, round uint64, layout string, readOnly bool) *storageProcess {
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
	if readOnly {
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

// readOutput passes the process's output to the model: until the process is ready, until shouldStop returns true, or to
// the end of the output. It reports whether the process became ready.
func (p *storageProcess) readOutput(t *testing.T, model *durabilityModel, shouldStop func() bool) bool {
	t.Helper()
	if shouldStop == nil && p.cmd.ProcessState == nil && model.process != p {
		model.process = p
		model.startRound()
	}
	for line := range p.lines {
		ready, err := model.handleLine(line)
		if err != nil {
			t.Fatalf("%v\n%s", err, &p.stderr)
		}
		if ready || (shouldStop != nil && shouldStop()) {
			return ready
		}
	}
	<-p.ended
	p.cmd.Wait()
	return false
}
