package main

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestRepetitionFindsRareFailures(t *testing.T) {
	m := newModule(t, options{repeat: time.Hour})
	m.write("clocktest/c.go", `package clocktest; import "testing"; func Run(t *testing.T) { t.Attr("fake-time", "") }`)
	m.write("a/a_test.go", `package a; import ("testing"; "m/clocktest"); var runs int
		func TestRealClock(t *testing.T) { if runs++; runs == 2 { t.Fail() } }
		func TestFakeClock(t *testing.T) { clocktest.Run(t); TestRealClock(t) }`)
	var out strings.Builder
	n := newTotals(&out, false)
	repeatTests(t.Context(), n, m.options)
	if !slices.Equal(n.failures, []string{"m/a.TestFakeClock"}) {
		t.Errorf("failed: %v\n%s", n.failures, &out)
	}
}
