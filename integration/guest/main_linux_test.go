package guest

import (
	"os"
	"testing"

	"dfs/integration/harness"
)

func guestTestsEnabled() bool { return os.Getenv("DFS_GUEST") != "" }

func TestMain(m *testing.M) {
	if !guestTestsEnabled() {
		os.Exit(m.Run())
	}
	harness.Main(m)
}

// forEachKernel runs test as a subtest for each kernel, one after the other.
func forEachKernel(t *testing.T, test func(*testing.T, Kernel)) {
	if !guestTestsEnabled() {
		t.Skip("takes an hour: make test-guest runs it")
	}
	needTools(t)
	for _, k := range Kernels {
		t.Run(k.Version, func(t *testing.T) { test(t, k) })
	}
}

// lazyMachine returns a function that returns a running machine. The first call creates it, so that scenarios that are
// not selected cost nothing. provideFiles puts the files for /given into a directory. The machine lasts until t ends.
func lazyMachine(t *testing.T, k Kernel, provideFiles func(t *testing.T, dir string)) func(*testing.T) *Machine {
	var m *Machine
	return func(scenario *testing.T) *Machine {
		if m == nil {
			givenDir := scenario.TempDir()
			provideFiles(scenario, givenDir)
			m = New(parentScopedTest{scenario, t}, k, givenDir)
		}
		if !m.IsOn() {
			m.Boot(scenario)
		}
		return m
	}
}

// parentScopedTest is a test whose directories and cleanups belong to its parent.
type parentScopedTest struct {
	*testing.T
	parent *testing.T
}

func (p parentScopedTest) TempDir() string  { return p.parent.TempDir() }
func (p parentScopedTest) Cleanup(f func()) { p.parent.Cleanup(f) }
