package rules

import (
	"regexp"
	"testing"
)

func TestFakeClockTestsUseClocktest(t *testing.T) {
	unlimited := regexp.MustCompile(`\bsynctest\.Test\(`)
	for _, f := range parseTree(t) {
		if f.Dir != "net/clock/clocktest" && unlimited.Match(f.Source) {
			t.Errorf("%s calls synctest.Test, in which a wait can spin forever; use clocktest.Run", f.Path)
		}
	}
}
