package simcmd

import (
	"strings"
	"testing"
)

func TestSimFlagsAcceptCommonSynonyms(t *testing.T) {
	for typed, plain := range map[string]string{
		"sched --discipline round-robin --exercise sched-rr": "sched --exercise sched-rr",
		"sched --discipline Shortest_Job_First --seed 1":     "sched --discipline sjf --seed 1",
		"mem --fit first-fit --seed 1":                       "mem --seed 1",
		"mem --fit BestFit --size 2K --seed 1":               "mem --fit best --size 2048 --seed 1",
		"paging --policy Optimal --page-bytes 4KB --seed 1":  "paging --policy opt --page-bytes 4096 --seed 1",
		"deadlock --prevent Wait_Die --seed 1":               "deadlock --prevent wait-die --seed 1",
		"ipc --object System-V --seed 1":                     "ipc --object sysv --seed 1",
		"classic dining-philosophers":                        "classic philosophers",
		"redundancy --runs 0 --layout Replicas=3":            "redundancy --runs 0 --layout copies=3",
	} {
		code, got, stderr := runSim(t, "", strings.Fields(typed)...)
		_, want, _ := runSim(t, "", strings.Fields(plain)...)
		if code != 0 || got != want {
			t.Errorf("%s: exit code %d: %s%s\nwant\n%s", typed, code, stderr, got, want)
		}
	}
}

func TestSimMemAcceptsSizesWithUnits(t *testing.T) {
	_, want, _ := runSim(t, "allocate A 217088\n", "mem", "--trace", "-", "--holes", "102400,524288", "--json")
	for _, trace := range []string{
		"allocate A 212K", "allocate A 212kb\r\n", "allocate A 212 KiB", "allocate,A,212 KB",
		"Process;Size\nA;212K", "Process,Size\nA,212 KB", "Process Size\nA 212 K", "Size Name\n212K A",
	} {
		_, got, stderr := runSim(t, trace, "mem", "--trace", "-", "--holes", "100K, 0.5 MB", "--json")
		if got != want || stderr != "" {
			t.Errorf("%q: %s%s\nwant\n%s", trace, stderr, got, want)
		}
	}

	for _, c := range []struct{ size, holes, want string }{
		{"212K", "100,500", "in both or in neither"},
		{"212", "100K,500K", "in both or in neither"},
		{"0.1K", "500", "not a whole number"},
		{"1.000K", "500", "not a whole number"},
		{"212X", "500", "not a whole number"},
		{"9T", "500", "above"},
	} {
		_, _, stderr := runSim(t, "allocate A "+c.size, "mem", "--trace", "-", "--holes", c.holes)
		if !strings.Contains(stderr, c.want) {
			t.Errorf("%s in %s: %q", c.size, c.holes, stderr)
		}
	}
}
