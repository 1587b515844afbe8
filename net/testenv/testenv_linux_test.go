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
	draw := func(seed string) uint64 {
		t.Setenv("DFS_SEED", seed)
		return Rand(t).Uint64()
	}

	usual := draw("")
	if draw("1") != usual || draw("2") == usual {
		t.Error("the numbers do not follow DFS_SEED")
	}
	if first := draw("new"); first == draw("new") {
		t.Error("a new seed is the old one")
	}
	t.Run("another test", func(t *testing.T) {
		t.Setenv("DFS_SEED", "")
		if Rand(t).Uint64() == usual {
			t.Error("two tests get the same numbers")
		}
	})
}

func TestProgramsDoNotInheritIgnoredSignals(t *testing.T) {
	for name, s := range map[string]os.Signal{"HUP": syscall.SIGHUP, "INT": syscall.SIGINT} {
		survives := func() bool { return exec.Command("sh", "-c", "kill -"+name+" $$").Run() == nil }
		signal.Ignore(s)
		if !survives() {
			t.Fatalf("SIG%s is not inherited as ignored: the test proves nothing", name)
		}
		DefaultSignals()
		if survives() {
			t.Errorf("a program ignores SIG%s", name)
		}
	}
}
