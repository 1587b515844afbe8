// Package exercises has the classic problems that ship with the simulators, as trace files, and makes new ones from
// seeds.
//
// The comments of a file tell its title, its source and its flags:
//
//	# title: First come, first served, the long one first
//	# source: OSC 5.3.1
//	# flags: --discipline fcfs
package exercises

import (
	"embed"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path"
	"strings"
)

//go:embed files
var files embed.FS

// Exercise is a problem.
type Exercise struct {
	Name   string // unique, as in sched-fcfs
	Kind   string // the simulator: sched, mem, paging, banker, deadlock, ipc
	Title  string
	Source string
	Flags  []string // words, as on a command line
	Trace  string
}

// All returns the exercises by name.
func All() ([]Exercise, error) {
	entries, err := fs.ReadDir(files, "files")
	if err != nil {
		return nil, err
	}
	var exercises []Exercise
	for _, e := range entries {
		text, err := files.ReadFile(path.Join("files", e.Name()))
		if err != nil {
			return nil, err
		}
		exercises = append(exercises, parse(strings.TrimSuffix(e.Name(), ".trace"), string(text)))
	}
	return exercises, nil
}

// Find returns the exercise with a name, or nil.
func Find(name string) (*Exercise, error) {
	all, err := All()
	if err != nil {
		return nil, err
	}
	for _, e := range all {
		if e.Name == name {
			return &e, nil
		}
	}
	return nil, nil
}

func parse(name, text string) Exercise {
	kind, _, _ := strings.Cut(name, "-")
	e := Exercise{Name: name, Kind: kind, Trace: text}
	for line := range strings.Lines(text) {
		key, value, ok := strings.Cut(strings.TrimSpace(strings.TrimPrefix(line, "#")), ":")
		if !strings.HasPrefix(line, "#") || !ok {
			continue
		}
		value = strings.TrimSpace(value)
		switch key {
		case "title":
			e.Title = value
		case "source":
			e.Source = value
		case "flags":
			e.Flags = strings.Fields(value)
		}
	}
	return e
}

// Generate makes a problem for a simulator from a seed. The same seed makes the same problem. It returns "" for an
// unknown kind. The kinds of ipc are ipc-monitor, ipc-posix and ipc-sysv.
func Generate(kind string, seed uint64) string {
	r := rand.New(rand.NewPCG(seed, 0xd15c))
	var b strings.Builder
	switch kind {
	case "sched":
		b.WriteString("# ID ARRIVAL BURST PRIORITY\n")
		var arrival int
		for i := range 4 + r.IntN(2) {
			fmt.Fprintf(&b, "P%d %d %d %d\n", i+1, arrival, 1+r.IntN(10), 1+r.IntN(5))
			arrival += r.IntN(4)
		}

	case "mem":
		generateMemory(&b, r)

	case "paging":
		pages := 4 + r.IntN(4)
		for i := range 16 {
			if i > 0 {
				b.WriteByte(' ')
			}
			fmt.Fprint(&b, r.IntN(pages))
		}
		b.WriteByte('\n')

	case "banker":
		generateBanker(&b, r)

	case "deadlock":
		generateDeadlock(&b, r)

	case "ipc-monitor":
		generateMonitor(&b, r)
	case "ipc-posix", "ipc-sysv":
		generateQueue(&b, r, kind == "ipc-sysv")
	}
	return b.String()
}

func generateMemory(b *strings.Builder, r *rand.Rand) {
	var allocatedNames []string
	for i := range 10 {
		if len(allocatedNames) > 2 && r.IntN(5) < 2 {
			k := r.IntN(len(allocatedNames))
			fmt.Fprintf(b, "free %s\n", allocatedNames[k])
			allocatedNames = append(allocatedNames[:k], allocatedNames[k+1:]...)
			continue
		}
		name := string(rune('A' + i))
		fmt.Fprintf(b, "allocate %s %d\n", name, 10*(2+r.IntN(30)))
		allocatedNames = append(allocatedNames, name)
	}
}

// generateBanker makes a safe state and a few requests. It hands out resources along a safe sequence.
func generateBanker(b *strings.Builder, r *rand.Rand) {
	const n, m = 4, 3
	var claim, held [n][m]int
	total := [m]int{}
	for k := range m {
		for i := range n {
			claim[i][k] = r.IntN(8)
			held[i][k] = r.IntN(claim[i][k]/2 + 1)
		}
		// Some order is safe if the largest need is available beside what the processes hold.
		maxNeed := 0
		for i := range n {
			total[k] += held[i][k]
			maxNeed = max(maxNeed, claim[i][k]-held[i][k])
		}
		total[k] += maxNeed
	}

	fmt.Fprintf(b, "total %s\n", formatVector(total[:]))
	for i := range n {
		fmt.Fprintf(b, "process P%d max %s allocated %s\n", i, formatVector(claim[i][:]), formatVector(held[i][:]))
	}

	for range 4 {
		i := r.IntN(n)
		var want [m]int
		for k := range m {
			want[k] = r.IntN(claim[i][k] - held[i][k] + 1)
		}
		fmt.Fprintf(b, "request P%d %s\n", i, formatVector(want[:]))
	}
}

func formatVector(v []int) string { return strings.Trim(fmt.Sprint(v), "[]") }

// generateMonitor makes the calls of a few processes that enter a monitor and wait for conditions or signal them.
func generateMonitor(b *strings.Builder, r *rand.Rand) {
	holder := ""
	notEntered := []string{"A", "B", "C", "D"}
	for range 12 {
		switch {
		case holder == "" || (len(notEntered) > 0 && r.IntN(3) == 0):
			if len(notEntered) == 0 {
				return
			}
			fmt.Fprintf(b, "%s enter\n", notEntered[0])
			if holder == "" {
				holder = notEntered[0]
			}
			notEntered = notEntered[1:]
		case r.IntN(2) == 0:
			fmt.Fprintf(b, "%s signal full\n", holder)
		default:
			fmt.Fprintf(b, "%s %s\n", holder, []string{"leave", "wait full"}[r.IntN(2)])
			holder = ""
		}
	}
}

// generateQueue makes calls of senders and receivers. The number of a message is its priority or type.
func generateQueue(b *strings.Builder, r *rand.Rand, isSysV bool) {
	for i := range 6 {
		fmt.Fprintf(b, "S%d send m%d %d\n", i+1, i+1, 1+r.IntN(4))
	}
	for i := range 6 {
		typeArg := ""
		if isSysV {
			typeArg = fmt.Sprintf(" %d", []int{0, -2, 1 + r.IntN(4)}[r.IntN(3)])
		}
		fmt.Fprintf(b, "R%d receive%s\n", i+1, typeArg)
	}
}

func generateDeadlock(b *strings.Builder, r *rand.Rand) {
	n := 4 + r.IntN(3)
	for i := range n {
		if r.IntN(5) > 0 {
			fmt.Fprintf(b, "P%d holds R%d\n", i+1, i+1)
		}
	}
	for i := range n {
		seen := map[int]bool{i: true}
		for range 1 + r.IntN(2) {
			if k := r.IntN(n); !seen[k] {
				seen[k] = true
				fmt.Fprintf(b, "P%d wants R%d\n", i+1, k+1)
			}
		}
	}
}
