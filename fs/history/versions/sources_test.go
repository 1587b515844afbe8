package versions

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"dfs/fs/meta"
)

func TestSourcesOfferStartOfSlowMassChange(t *testing.T) {
	for _, files := range []int{11, 13, 30} {
		for _, pause := range []time.Duration{0, time.Hour} {
			s := newScenario(t)
			s.createTree("/p/ /p/other")
			for i := range files {
				s.save(fmt.Sprint("/p/", i), "first")
			}
			for range 20 {
				s.save("/p/other", "earlier work")
			}

			s.now += meta.Time(5 * (time.Minute + pause))
			for i := range files {
				s.save(fmt.Sprint("/p/", i), "garbage")
				s.now += meta.Time(pause) * meta.Time(2+i%2) / 2
			}

			sources, err := s.historyFor(teacher).Sources(t.Context(), "/p")
			s.must(err)
			undoesMassChange := func(c ChangeBurst) bool {
				plan, err := s.historyFor(teacher).PlanRestore(t.Context(), RestoreRequest{Path: "/p", At: c.Began - 1})
				s.must(err)
				return len(plan.Steps) == files && plan.Unchanged == 1
			}

			changes := 0
			for _, c := range sources.Changes {
				changes += 1 + c.Joined
			}
			if !slices.ContainsFunc(sources.Changes, undoesMassChange) || len(sources.Changes) > 15 ||
				changes != files+20 {
				t.Errorf("%d files with pauses of %v: %+v", files, pause, sources.Changes)
			}
		}
	}
}
