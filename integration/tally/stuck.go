package main

import (
	"context"
	"fmt"
	"maps"
	"time"

	"dfs/net/clock"
)

const (
	// stuckQuick is the limit of one test in the short tier. The timeout of go test cannot serve: it limits the sum of
	// a package's tests, which a slow machine would exceed.
	stuckQuick    = 270 * time.Second
	quitGrace     = 20 * time.Second // for a stuck test program to print its stacks and end
	watchInterval = time.Second
)

// runningTests has the packages, tests and subtests that have begun and not ended.
type runningTests map[testKey]*runningTest

type runningTest struct {
	age    time.Duration // for which it has not waited for other tests
	paused bool          // it waits for its turn
}

// observe follows the events of `go test`. Output is no progress, because a stuck test may go on logging.
func (t runningTests) observe(e testEvent) {
	k := testKey{e.Package, e.Test}
	switch e.Action {
	case "start", "run", "cont", "pause":
		t[k] = &runningTest{paused: e.Action == "pause"}
	case "pass", "fail", "skip":
		delete(t, k)
		if k.test == "" { // after a panic, no event tells of the ends of its tests
			maps.DeleteFunc(t, func(other testKey, _ *runningTest) bool { return other.pkg == k.pkg })
		}
	}
}

// working returns those that wait neither for their turn nor for a subtest.
func (t runningTests) working() runningTests {
	running := maps.Clone(t)
	maps.DeleteFunc(running, func(_ testKey, b *runningTest) bool { return b.paused })
	running.dropParents(running)
	leaves := maps.Clone(running)
	leaves.dropParents(t)

	busy := map[string]bool{}
	for k := range leaves {
		busy[k.pkg] = true
	}
	// A test with paused subtests waits for their turn only while another test of its package works.
	maps.DeleteFunc(running, func(k testKey, _ *runningTest) bool { return leaves[k] == nil && busy[k.pkg] })
	return running
}

// dropParents removes the packages and tests above the given ones.
func (t runningTests) dropParents(of runningTests) {
	for k := range of {
		for k.test != "" {
			k = parentOf(k)
			delete(t, k)
		}
	}
}

// watchdog ends stuck tests.
type watchdog struct {
	limit time.Duration
	quit  func(pkg string) // makes the package's test program print its stacks and end
	abort func()           // ends go test, for a program that does not: it may hang in its own mount
}

// run fails each test that works for longer than the limit, until ctx ends. It counts ticks, so that the time of a
// suspended run does not count.
func (w watchdog) run(ctx context.Context, c *collector) {
	for w.limit > 0 && clock.Sleep(ctx, watchInterval) {
		stuck, overdue := c.advanceAges(w.limit)
		for _, pkg := range stuck {
			w.quit(pkg)
		}
		if overdue {
			w.abort()
			return
		}
	}
}

// advanceAges adds a tick to the working tests, fails those that reach the limit, and returns their packages. A test is
// overdue if it is still there after quitGrace.
func (c *collector) advanceAges(limit time.Duration) (stuck []string, overdue bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for k, b := range c.unfinished.working() {
		if b.age < limit && b.age+watchInterval >= limit {
			c.t.fail(k.String(), fmt.Sprintf("stuck: no end after %v; on a very slow machine, try STUCK=1h\n", limit))
			c.broken[testKey{pkg: k.pkg}] = true
			stuck = append(stuck, k.pkg)
		}
		b.age += watchInterval
		overdue = overdue || b.age >= limit+quitGrace
	}
	return stuck, overdue
}
