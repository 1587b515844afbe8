package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"dfs/integration/harness"
)

// mapCells starts a program that has mapped the file "cells" of p as an array of doubles.
func mapCells(t *testing.T, p *harness.Peer) *harness.Python {
	py := harness.NewPython(t)
	py.Must(t, fmt.Sprintf(`f = open(%q, "r+b"); m = mmap.mmap(f.fileno(), 0); cells = memoryview(m).cast("d")`,
		p.Path("cells")))
	return py
}

func requireNoConflictCopies(t *testing.T, p *harness.Peer) {
	t.Helper()
	if copies, _ := filepath.Glob(p.Path("*conflict*")); len(copies) > 0 {
		t.Errorf("got conflict copies: %v", copies)
	}
}

func TestCollidingMappedStoresKeepTheLaterValueWhole(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})
	must(t, os.WriteFile(c.Peer(1).Path("cells"), make([]byte, 8192), 0o644))
	earlier, later := mapCells(t, c.Peer(1)), mapCells(t, c.Peer(2))

	earlier.Must(t, "cells[0] = 3.141592653589793; cells[1] = 1.0")
	later.Must(t, "cells[0] = 2.5; cells[2] = 2.0")
	earlier.Must(t, "m.flush()")

	later.Want(t, "cells[:3].tolist()", "[2.5, 1.0, 2.0]")
	later.Want(t, "m.flush()", "EIO")
	later.Must(t, "m.flush()")
	earlier.Want(t, "m.flush(); cells[:3].tolist()", "[2.5, 1.0, 2.0]")
	waitUntil(t, "an event names the file", func() bool {
		out, _ := c.Peer(2).Ctl("events")
		return strings.Contains(out, "writes lost") && strings.Contains(out, "/cells")
	})
	requireNoConflictCopies(t, c.Peer(1))
}

// The election ends the leases of both mounts, so their dirty pages are late.
func TestMappedPagesAreMergedAfterTheLeaderIsKilled(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{Args: longCutOffArgs})
	c.WaitHealthy()
	leader := c.Leader(t, c.Peer(1))
	others := slices.DeleteFunc(slices.Clone(c.Peers()), func(p *harness.Peer) bool { return p == leader })
	must(t, os.WriteFile(others[0].Path("cells"), make([]byte, 8192), 0o644))
	programs := []*harness.Python{mapCells(t, others[0]), mapCells(t, others[1])}

	for i, py := range programs {
		py.Must(t, fmt.Sprintf("cells[%d] = %d", i, i+1))
	}
	leader.Kill()
	for _, p := range others {
		waitUntil(t, "the lease has ended", func() bool { return p.CountInLog("its lease had ended") > 0 })
	}

	for _, py := range programs {
		py.Must(t, "m.flush()")
	}
	for _, py := range programs {
		py.Want(t, "cells[:2].tolist()", "[1.0, 2.0]")
	}
	requireNoConflictCopies(t, others[0])
}

// The other machine's unlock commits its page while the daemon is down. The next daemon repeats a write beside it.
func TestMountSurvivesCrashBesideWritesToOtherPages(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Args: longCutOffArgs})
	voter, p := c.Peer(1), c.Peer(2)
	must(t, os.WriteFile(voter.Path("data"), make([]byte, 8192), 0o644))
	startWriter := func(p *harness.Peer, page int) *harness.Python {
		py := harness.NewPython(t)
		py.Must(t, fmt.Sprintf(`
lock = open(%q, "w"); data = os.open(%q, os.O_RDWR)
def write(letter): os.pwrite(data, letter * 4096, %d * 4096)
def take_turn(letter): fcntl.flock(lock, fcntl.LOCK_EX); write(letter); fcntl.flock(lock, fcntl.LOCK_UN)`,
			p.Path("lock"), p.Path("data"), page))
		return py
	}
	other, survivor := startWriter(voter, 0), startWriter(p, 1)
	survivor.Must(t, `take_turn(b"1")`)
	other.Must(t, `take_turn(b"2")`)

	survivor.Must(t, `write(b"3")`)
	other.Must(t, `take_turn(b"4")`)
	restart := p.CrashWithoutRestart()
	other.Must(t, `take_turn(b"5")`)
	restart()

	survivor.Want(t, `os.fsync(data); os.pread(data, 2, 4095).decode()`, "53")
	requireNoConflictCopies(t, voter)
}
