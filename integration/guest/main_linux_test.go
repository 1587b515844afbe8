package guest

import (
	"os"
	"testing"

	"dfs/integration/harness"
)

func wanted() bool { return os.Getenv("DFS_GUEST") != "" }

func TestMain(m *testing.M) {
	if !wanted() {
		os.Exit(m.Run())
	}
	harness.Main(m)
}

// eachKernel runs test as a subtest for each kernel, one after the other.
func eachKernel(t *testing.T, test func(*testing.T, Kernel)) {
	if !wanted() {
		t.Skip("takes an hour: make test-guest runs it")
	}
	needTools(t)
	for _, k := range Kernels {
		t.Run(k.Version, func(t *testing.T) { test(t, k) })
	}
}

// lazily returns a function that returns a running machine. The first call creates it, so that scenarios that are not
// selected cost nothing. give puts the files for /given into a directory. The machine lasts until t ends.
func lazily(t *testing.T, k Kernel, give func(t *testing.T, dir string)) func(*testing.T) *Machine {
	var m *Machine
	return func(scenario *testing.T) *Machine {
		if m == nil {
			given := scenario.TempDir()
			give(scenario, given)
			m = New(outliving{scenario, t}, k, given)
		}
		if !m.IsOn() {
			m.Boot(scenario)
		}
		return m
	}
}

// outliving is a test whose directories and cleanups belong to its parent.
type outliving struct {
	*testing.T
	parent *testing.T
}

func (o outliving) TempDir() string  { return o.parent.TempDir() }
func (o outliving) Cleanup(f func()) { o.parent.Cleanup(f) }
