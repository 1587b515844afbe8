package testenv

import (
	"flag"
	"os"
	"testing"
)

// ForAll ends the message of each test that only the short tier skips.
const ForAll = "make test-all runs it"

// Soak reports whether tests run in their long forms: with DFS_SOAK=1, as in make soak.
func Soak() bool { return os.Getenv("DFS_SOAK") != "" }

// All reports whether tests run in the full tier: with DFS_ALL=1, as in make test-all, and in long runs.
func All() bool { return os.Getenv("DFS_ALL") != "" || Soak() }

// ByTier returns the value for this run: that of make test, of make test-all, or of make soak.
func ByTier[T any](short, all, soak T) T {
	switch {
	case Soak():
		return soak
	case All():
		return all
	}
	return short
}

// OnlyQuick reports whether slow tests are left out: in the short tier, unless -run selects tests. The flags must have
// been parsed.
func OnlyQuick() bool { return !All() && flag.Lookup("test.run").Value.String() == "" }

// NeedAll leaves a test out of the short tier, unless -run selects it.
func NeedAll(t testing.TB, why string) {
	t.Helper()
	if OnlyQuick() {
		t.Skip(why + ": " + ForAll)
	}
}
