package programs

import (
	"math/rand/v2"
	"slices"
	"time"
)

// kind says which machine a home has beside its server, and which faults it suffers.
type kind struct {
	second string
	flags  []string // of its peer
	mbit   int      // of its link; 0: unlimited

	first   []fault // all of the short form
	further []fault // the long ones outlast --cut-off-after and the sessions
}

var withDesktop = kind{
	second: "desktop", flags: []string{"--vote", "spare"},
	first: []fault{
		{kill, 0, 0}, {reload, 0, 0}, {freeze, 1, 3}, {cutLink, 1, 3}, {sleep, 4, 6}, {fillDisks, 1, 3},
		{moveVote, 1, 2}, {cutPower, 0, 2}, {cutAllPower, 0, 1},
	},
	further: slices.Concat(inEveryHome, []fault{
		{kill, 0, 0}, {kill, 0, 0}, {fillDrive, 2, 8}, {moveVote, 0, 5}, {cutAllPower, 0, 0},
	}),
}

var withLaptop = kind{
	second: "laptop", flags: []string{"--no-store"}, mbit: 10,
	first: []fault{{onSecond(reboot), 0, 1}, {onSecond(sleepAndTakeOver), 0, 0}},
	further: slices.Concat(inEveryHome, []fault{
		{onSecond(rebootOffline), 0, 10}, {onSecond(cutLinkAndTakeOver), 0, 0}, {onSecond(cutPower), 0, 2},
		{sleep, 4, 6}, {fillDisks, 1, 3}, {kill, 0, 0}, {kill, 0, 0},
	}),
}

var inEveryHome = []fault{
	{kill, 0, 0}, {kill, 0, 0}, {kill, 0, 0}, {reload, 0, 0}, {reload, 0, 0}, {freeze, 1, 20}, {cutLink, 1, 8},
	{cutLink, 8, 25}, {sleep, 60, 60}, {cutPower, 0, 10}, {cutAllPower, 0, 3}, {onSecond(returnLate), 3, 8},
	{reboot, 0, 10}, {rebootAll, 0, 0}, {onSecond(sleepAndTakeOver), 1, 5}, {onSecond(cutLinkAndTakeOver), 1, 5},
}

// onSecond keeps an accident away from the server.
func onSecond(a accident) accident {
	return func(h *home, _ *machine, lasts time.Duration) { a(h, h.machines[1], lasts) }
}

// slow reports whether the link is limited. All near writers then stay behind it.
func (k kind) slow() bool { return k.mbit > 0 }

func (k kind) runs(p program) bool { return p.selected() && !(p.large && k.slow()) }

// faultCount returns the number of faults in all homes of this kind. Those with a laptop get a third.
func (k kind) faultCount() int {
	switch {
	case *with != "" && *with != k.second, !slices.ContainsFunc(programs, k.runs):
		return 0
	case *faultCount < 0:
		return len(k.first)
	case *with != "" || !slices.ContainsFunc(programs, withLaptop.runs):
		return *faultCount
	case k.slow():
		return *faultCount / 3
	}
	return *faultCount - *faultCount/3
}

func (k kind) drawFaults(rng *rand.Rand) (all []fault) {
	for _, faults := range [][]fault{k.first, k.further} {
		for _, i := range rng.Perm(len(faults)) {
			all = append(all, faults[i])
		}
	}
	return all
}
