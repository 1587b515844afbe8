package testenv

import (
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"testing"
)

func TestRandDependsOnSeedAndTestName(t *testing.T) {
	t.Setenv("DFS_SOAK", "")
	drawWithSeed := func(seed string) uint64 {
		t.Setenv("DFS_SEED", seed)
		return Rand(t).Uint64()
	}

	defaultValue := drawWithSeed("")
	if drawWithSeed("1") != defaultValue || drawWithSeed("2") == defaultValue {
		t.Error("the numbers do not follow DFS_SEED")
	}
	if first := drawWithSeed("new"); first == drawWithSeed("new") {
		t.Error("a new seed is the old one")
	}
	t.Run("another test", func(t *testing.T) {
		t.Setenv("DFS_SEED", "")
		if Rand(t).Uint64() == defaultValue {
			t.Error("two tests get the same numbers")
		}
	})
}

func TestProgramsDoNotInheritIgnoredSignals(t *testing.T) {
	for name, sig := range map[string]os.Signal{"HUP": syscall.SIGHUP, "INT": syscall.SIGINT} {
		childSurvives := func() bool { return exec.Command("sh", "-c", "kill -"+name+" $$").Run() == nil }
		signal.Ignore(sig)
		if !childSurvives() {
			t.Fatalf("SIG%s is not inherited as ignored: the test proves nothing", name)
		}
		DefaultSignals()
		if childSurvives() {
			t.Errorf("a program ignores SIG%s", name)
		}
	}
}
