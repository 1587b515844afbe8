// Package spent tells the processor time of the measured system.
package spent

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

const tick = 10 * time.Millisecond // USER_HZ is 100 on every machine that dfs runs on

// WithDescendants returns the processor time of processes, of their descendants, and of those that have ended.
func WithDescendants(pids []string) (sum time.Duration) {
	pids = slices.Clone(pids)
	seen := map[string]bool{}
	for len(pids) > 0 {
		pid := pids[len(pids)-1]
		pids = pids[:len(pids)-1]
		stat, err := os.ReadFile("/proc/" + pid + "/stat")
		if err != nil || seen[pid] {
			continue
		}

		seen[pid] = true
		_, after, _ := strings.Cut(string(stat), ") ")
		if f := strings.Fields(after); len(f) > 14 {
			for _, ticks := range f[11:15] { // of itself and of children that have ended, in user and system mode
				n, _ := strconv.Atoi(ticks)
				sum += time.Duration(n) * tick
			}
		}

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
		stat, _ := os.ReadFile("/proc/" + pid + "/stat")
		_, after, _ := strings.Cut(string(stat), ") ")
		if f := strings.Fields(after); len(f) > 12 {
			for _, ticks := range f[11:13] {
				n, _ := strconv.Atoi(ticks)
				sum += time.Duration(n) * tick
			}
		}
	}
	return sum
}
