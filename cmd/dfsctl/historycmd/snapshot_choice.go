package historycmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
	"dfs/net/fspath"
)

// snapshotTimesHelp is the part of the help that describes chooseSnapshot.
const snapshotTimesHelp = `

Instead of a name, you can give latest, today, yesterday, 2026-12-28 or "2026-12-28 14:30", in local time. Unless a
snapshot has that name, this selects the newest snapshot up to that time that contains the path.`

// snapshotChoice is a snapshot that the user has given by its name, its ID or a time.
type snapshotChoice struct {
	argument      string
	matchedByTime *admin.Snapshot
}

// name returns the name or ID for the daemon.
func (s snapshotChoice) name() string {
	if s.matchedByTime != nil {
		return s.matchedByTime.ID
	}
	return s.argument
}

// printChoice says which snapshot a time has selected.
func (s snapshotChoice) printChoice(w io.Writer) {
	if found := s.matchedByTime; found != nil {
		fmt.Fprintf(w, "%s means the snapshot %s (%s), taken at %s\n", s.argument, cli.Printable(found.Name), found.ID,
			formatLocalTime(found.Time))
	}
}

// chooseSnapshot resolves an argument of restore or diff. Commands that destroy snapshots take only names. The daemon
// cannot do this, because it does not know the user's time zone.
func chooseSnapshot(ctx context.Context, p locate.DrivePath, arg string) (snapshotChoice, error) {
	s := snapshotChoice{argument: snapshotName(arg)}
	end, isTime := parseEndTime(arg, time.Now())
	if !isTime {
		return s, nil
	}

	pathListing, err := p.Client.Snapshots(ctx, p.Path)
	if err != nil {
		return s, err
	}
	driveListing, err := p.Client.Snapshots(ctx, "/")
	if err == nil {
		s.matchedByTime, err = newestBefore(end, arg, pathListing, driveListing.Snapshots)
	}
	return s, err
}

// parseEndTime is human.EndOf with the word "latest".
func parseEndTime(text string, now time.Time) (end time.Time, ok bool) {
	if strings.EqualFold(text, "latest") {
		return now.AddDate(1000, 0, 0), true // the clock of another peer may be ahead
	}
	return human.EndOf(text, now)
}

// newestBefore returns the last snapshot before end that has the listed path. It returns nil if argument is a name:
// also that of a snapshot among allSnapshots that covers the path and lacks it, because the user did not ask for
// another one then.
func newestBefore(
	end time.Time, argument string, pathListing admin.Snapshots, allSnapshots []admin.Snapshot,
) (*admin.Snapshot, error) {
	covers := func(dir, path admin.Path) bool { return fspath.IsWithin(string(path), string(dir)) }
	if slices.ContainsFunc(allSnapshots, func(s admin.Snapshot) bool {
		return s.Name == argument && covers(s.Dir, pathListing.Path)
	}) {
		return nil, nil
	}

	var newest *admin.Snapshot
	for _, s := range pathListing.Snapshots {
		switch {
		case s.Dir != pathListing.Path && covers(pathListing.Path, s.Dir): // it has only a part
		case s.Name == argument:
			return nil, nil
		case s.Time.Before(end) && (newest == nil || !s.Time.Before(newest.Time)):
			newest = &s
		}
	}
	if newest == nil {
		return nil, cli.Hint(fault.New("snapshot", fault.NotExist, "%q has no snapshot %q, and none from before then",
			pathListing.Path, argument), "dfsctl snapshot list")
	}
	return newest, nil
}
