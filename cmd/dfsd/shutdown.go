package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/net/clock"
)

const (
	awaitOthersTimeout = 15 * time.Second // less than the unit's TimeoutStopSec
	othersPollInterval = 100 * time.Millisecond
)

// awaitOthersCommand is the unit's ExecStop. systemd stops units without a mutual order at the same time. The unit
// cannot name every service that uses the drive, nor the applications in a user's manager.
func awaitOthersCommand() *cobra.Command {
	c := &cobra.Command{
		Use:    "await-others",
		Short:  "at a shutdown, wait until other programs have saved",
		Hidden: true,
		Args:   cobra.NoArgs,
	}
	c.RunE = func(c *cobra.Command, _ []string) error {
		ownUnit().awaitOthers(c.Context())
		return nil
	}
	return c
}

// awaitOthers returns when the manager stops no other programs, or at once if the manager itself goes on.
func (s peerSystemdUnit) awaitOthers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, awaitOthersTimeout)
	defer cancel()
	if !s.isStoppingOthers(ctx) {
		return
	}
	if s.User { // the user's whole manager is killed after a limit, and the peer needs its share of that time
		text, _ := newPeerSystemdUnit(false).Systemctl(ctx, "show", "--value", "--property=TimeoutStopUSec",
			fmt.Sprintf("user@%d.service", os.Geteuid()))
		text = strings.NewReplacer("min", "m", " ", "", "\n", "").Replace(text)
		if limit, err := time.ParseDuration(text); err == nil {
			defer time.AfterFunc(limit/2, cancel).Stop()
		}
	}
	for clock.Sleep(ctx, othersPollInterval) && s.isStoppingOthers(ctx) {
	}
}

func (s peerSystemdUnit) isStoppingOthers(ctx context.Context) bool {
	for range 2 { // one poll may fall between the end of a job and the beginning of the next
		if jobs, err := s.Systemctl(ctx, "list-jobs", "--no-legend", "--full"); err == nil && othersAreEnding(jobs) {
			return true
		}
	}
	return false
}

// othersAreEnding reports whether the lines of systemctl list-jobs show a shutdown in which other programs are being
// stopped. Jobs that have not begun do not count, because they may wait for this unit.
func othersAreEnding(jobs string) bool {
	var isShutdown, othersStopping bool
	for line := range strings.Lines(jobs) {
		var id, unit, verb, state string
		fmt.Sscan(line, &id, &unit, &verb, &state) // a shorter line is no job
		isProgram := strings.HasSuffix(unit, ".service") || strings.HasSuffix(unit, ".scope")
		isShutdown = isShutdown || (unit == "shutdown.target" && verb == "start")
		othersStopping = othersStopping || (isProgram && unit != unitName && verb == "stop" && state == "running")
	}
	return isShutdown && othersStopping
}
