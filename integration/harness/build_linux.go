package harness

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"dfs/fs/mount/mounttest"
	"dfs/net/testenv"
)

// programsDir is the directory with the programs of this run.
var programsDir string

// forksMax is how many forks may wait for a frozen mount at once. Each keeps one of Go's processors: see frozenPeers.
const forksMax = 4

// Main builds the programs, runs the tests and deletes the programs. Call it from TestMain. On a machine without Go,
// the variable DFS_PROGRAMS names a directory with programs that were built elsewhere.
func Main(m *testing.M) { os.Exit(Run(m)) }

// ShortTier names the only tests of a package that the short tier runs, unless -run selects others. Call it before
// Main.
func ShortTier(tests ...func(*testing.T)) {
	for _, test := range tests {
		name := runtime.FuncForPC(reflect.ValueOf(test).Pointer()).Name()
		shortTier = append(shortTier, name[strings.LastIndexByte(name, '.')+1:])
	}
}

var shortTier []string

// Run is Main for callers that clean up afterwards. It returns the exit code.
func Run(m *testing.M) int {
	code, err := buildAndRun(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	return code
}

func buildAndRun(m *testing.M) (int, error) {
	flag.Parse()
	quick := testenv.OnlyQuick()
	if quick && len(shortTier) > 0 {
		fmt.Printf("only %d tests of this package run; DFS_ALL=1 or -run selects the others\n", len(shortTier))
		if err := flag.Set("test.run", "^("+strings.Join(shortTier, "|")+")$"); err != nil {
			return 1, err
		}
	}

	if dir := os.Getenv("DFS_PROGRAMS"); dir != "" {
		return runWith(m, dir), nil
	}

	dir, err := os.MkdirTemp("", "dfs-bin-")
	if err != nil {
		return 1, err
	}
	defer os.RemoveAll(dir)

	// Without data for debuggers, linking takes half the time.
	build := exec.Command("go", "build", "-ldflags=-w", "-o", dir+"/")
	// The short tier keeps the settings of go test, so that nothing is compiled twice. Other tests need static
	// programs, and with -trimpath the build cache serves the builds of releases too.
	if !quick {
		build.Args = append(build.Args, "-trimpath")
		build.Env = append(os.Environ(), "CGO_ENABLED=0")
	}
	build.Args = append(build.Args, "dfs/cmd/dfsd", "dfs/cmd/dfsplane", "dfs/cmd/dfsctl")
	if out, err := build.CombinedOutput(); err != nil {
		return 1, fmt.Errorf("build: %w\n%s", err, out)
	}
	return runWith(m, dir), nil
}

func runWith(m *testing.M, programs string) int {
	programsDir = programs
	runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + forksMax)
	os.Setenv("DFS_NO_BEACON", "true") // tests announce nothing on the machine's own networks
	os.Setenv("DFS_SSD", "off")        // and place data alike on every machine
	testenv.DefaultSignals()
	return m.Run()
}

// Program returns the path of dfsd, dfsctl or dfsplane.
func Program(name string) string { return filepath.Join(programsDir, name) }

// NeedFUSE skips the test on machines that cannot mount.
func NeedFUSE(t testing.TB) {
	t.Helper()
	mounttest.NeedFUSE(t)
}

// Soak reports whether long tests are requested (make soak).
func Soak() bool { return testenv.Soak() }

// SizeByTier returns usual, or long in long runs.
func SizeByTier(usual, long int) int { return testenv.ByTier(usual, usual, long) }

// Parallel runs a test in parallel with others that call it. Tests that measure times do not call it, and run before.
// Clusters mostly wait, so two of them can share a machine.
func Parallel(t *testing.T) { t.Parallel() }
