// Package spent tells the processor time of the measured system.
package spent

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"dfs/net/procstat"
)

// WithDescendants returns the processor time of processes, of their descendants, and of those that have ended.
func WithDescendants(pids []string) (sum time.Duration) {
	pids = slices.Clone(pids)
	seen := map[string]bool{}
	for len(pids) > 0 {
		pid := pids[len(pids)-1]
		pids = pids[:len(pids)-1]
		stat, err := readStat(pid)
		if err != nil || seen[pid] {
			continue
		}

		seen[pid] = true
		sum += stat.CPU + stat.ChildCPU

		threads, _ := filepath.Glob("/proc/" + pid + "/task/*/children")
		for _, file := range threads {
			children, _ := os.ReadFile(file)
			pids = append(pids, strings.Fields(string(children))...)
		}
	}
	return sum
}

// WithoutDescendants returns the processor time of processes without their descendants. It never falls.
func WithoutDescendants(pids []string) (sum time.Duration) {
	for _, pid := range pids {
		stat, _ := readStat(pid)
		sum += stat.CPU
	}
	return sum
}

func readStat(pid string) (procstat.Stat, error) {
	n, err := strconv.Atoi(pid)
	if err != nil {
		return procstat.Stat{}, err
	}
	return procstat.Read(n)
}
