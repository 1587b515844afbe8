package programs

import (
	"math/rand/v2"
	"slices"
	"time"
)

// homeKind says which machine a home has beside its server, and which faults it suffers.
type homeKind struct {
	secondName string
	flags      []string // of its peer
	mbit       int      // of its link; 0: unlimited

	shortFaults []fault // all of the short form
	longFaults  []fault // the long ones outlast --cut-off-after and the sessions
}

var desktopHome = homeKind{
	secondName: "desktop",
	flags:      []string{"--vote", "spare"},
	shortFaults: []fault{
		{killDaemon, 0, 0},
		{reloadPeer, 0, 0},
		{freezeDaemon, 1, 3},
		{cutLink, 1, 3},
		{suspendMachine, 4, 6},
		{fillDisks, 1, 3},
		{moveVote, 1, 2},
		{cutPower, 0, 2},
		{cutAllPower, 0, 1},
	},
	longFaults: slices.Concat(commonFaults, []fault{
		{killDaemon, 0, 0}, {killDaemon, 0, 0}, {fillDrive, 2, 8}, {moveVote, 0, 5}, {cutAllPower, 0, 0},
	}),
}

var laptopHome = homeKind{
	secondName:  "laptop",
	flags:       []string{"--no-store"},
	mbit:        10,
	shortFaults: []fault{{onSecondMachine(reboot), 0, 1}, {onSecondMachine(sleepAndTakeOver), 0, 0}},
	longFaults: slices.Concat(commonFaults, []fault{
		{onSecondMachine(rebootOffline), 0, 10},
		{onSecondMachine(cutLinkAndTakeOver), 0, 0},
		{onSecondMachine(cutPower), 0, 2},
		{suspendMachine, 4, 6},
		{fillDisks, 1, 3},
		{killDaemon, 0, 0},
		{killDaemon, 0, 0},
	}),
}

var commonFaults = []fault{
	{killDaemon, 0, 0},
	{killDaemon, 0, 0},
	{killDaemon, 0, 0},
	{reloadPeer, 0, 0},
	{reloadPeer, 0, 0},
	{freezeDaemon, 1, 20},
	{cutLink, 1, 8},
	{cutLink, 8, 25},
	{suspendMachine, 60, 60},
	{cutPower, 0, 10},
	{cutAllPower, 0, 3},
	{onSecondMachine(cutPowerAndReturnLate), 3, 8},
	{reboot, 0, 10},
	{rebootAll, 0, 0},
	{onSecondMachine(sleepAndTakeOver), 1, 5},
	{onSecondMachine(cutLinkAndTakeOver), 1, 5},
}

// onSecondMachine makes a fault hit the second machine, never the server.
func onSecondMachine(inject faultFunc) faultFunc {
	return func(h *homeCluster, _ *machine, duration time.Duration) { inject(h, h.machines[1], duration) }
}

// hasSlowLink reports whether the link is limited. All near writers then stay behind it.
func (k homeKind) hasSlowLink() bool { return k.mbit > 0 }

func (k homeKind) canRun(p program) bool { return p.isSelected() && !(p.large && k.hasSlowLink()) }

// faultCount returns the number of faults in all homes of this kind. Those with a laptop get a third.
func (k homeKind) faultCount() int {
	switch {
	case *withFlag != "" && *withFlag != k.secondName, !slices.ContainsFunc(programs, k.canRun):
		return 0
	case *faultCount < 0:
		return len(k.shortFaults)
	case *withFlag != "" || !slices.ContainsFunc(programs, laptopHome.canRun):
		return *faultCount
	case k.hasSlowLink():
		return *faultCount / 3
	}
	return *faultCount - *faultCount/3
}

func (k homeKind) drawFaults(rng *rand.Rand) (drawn []fault) {
	for _, faults := range [][]fault{k.shortFaults, k.longFaults} {
		for _, i := range rng.Perm(len(faults)) {
			drawn = append(drawn, faults[i])
		}
	}
	return drawn
}
