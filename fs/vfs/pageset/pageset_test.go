package pageset

import (
	"maps"
	"math"
	"os"
	"testing"
)

var page = int64(os.Getpagesize())

func TestSetWithFewRangesIsExact(t *testing.T) {
	s := Set{}.Add(page+1, 9*page+1).Remove(2*page+1, 5*page+1).Remove(8*page, math.MaxInt64)
	got, want := maps.Collect(s.Within(0, 8*page-1)), map[int64]int64{page: 3 * page, 5 * page: 8*page - 1}
	if !maps.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

func TestSetStaysBoundedWithoutLosingPages(t *testing.T) {
	for _, step := range []int64{3 * page, math.MaxInt64 / (2 * runsMax)} {
		var s Set
		for i := range int64(2*runsMax + 1) {
			s = s.Add(i*step, i*step+1).Remove(max(0, (i-1)*step+1), i*step)
		}
		if len(s.units) > runsMax {
			t.Errorf("%d ranges", len(s.units))
		}
		for i := range int64(2*runsMax + 1) {
			if len(maps.Collect(s.Within(i*step, i*step+1))) == 0 {
				t.Fatalf("byte %d is missing", i*step)
			}
		}
	}
}
