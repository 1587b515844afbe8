package integration

import (
	"fmt"
	"strings"
	"testing"

	"dfs/fs/meta"
	"dfs/integration/harness"
)

func TestLockLimitsRaiseEventsThatNameTheLargestHolder(t *testing.T) {
	harness.Parallel(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	hog, victim := harness.NewPython(t), harness.NewPython(t)
	for _, py := range []*harness.Python{hog, victim} {
		py.Must(t, fmt.Sprintf(`
os.chdir(%q)
def lock(name, count, first=0):
    f = os.open(name, os.O_RDWR | os.O_CREAT)
    for i in range(first, first + count): fcntl.lockf(f, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, 2 * i)`, p.Mount))
	}
	hogID := hog.Must(t, `open("/proc/self/comm", "w").write("hog"); os.getpid()`)
	wantEvent := func(subject string, limit int) {
		t.Helper()
		want := fmt.Sprintf(`%s has reached its limit of %d locks, so further requests fail with ENOLCK; `+
			`"hog" (process %s) has %[2]d of them`, subject, limit, hogID)
		if out, _ := p.Ctl("events"); strings.Count(out, want) != 1 {
			t.Errorf("want one event with %q:\n%s", want, out)
		}
	}

	// In a new directory the mount grants locks by itself. It must not grant more than the log would take.
	hog.Want(t, fmt.Sprintf(`os.mkdir("new"); lock("new/0", %d)`, meta.FileLocksMax+1), "ENOLCK")
	victim.Want(t, `lock("new/0", 1, 9999)`, "ENOLCK")
	wantEvent("a file", meta.FileLocksMax)

	hog.Must(t, fmt.Sprintf(`for n in range(1, %d): lock(f"new/{n}", %d)`,
		meta.SessionLocksMax/meta.FileLocksMax, meta.FileLocksMax))
	victim.Want(t, `lock("other", 1)`, "ENOLCK")
	victim.Want(t, `lock("other", 1)`, "ENOLCK")
	wantEvent("this machine", meta.SessionLocksMax)

	hog.Kill()
	victim.Must(t, `lock("other", 1)`)
}
