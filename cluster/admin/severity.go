package admin

import (
	"regexp"
	"slices"
	"strings"
)

// Severities of events.
const (
	SeverityInfo    = "info"    // good news, or the ordinary course of things
	SeverityWarning = "warning" // dfs copes, but a person should look soon
	SeverityError   = "error"   // files or their protection are lost or at risk
)

// WritesLost is the kind of the event for dropped bytes. On its own peer, the detail "file" has their path.
const WritesLost = "writes lost"

// The log stores only the kind and the text of an event. So the severity follows from these, also for the events of
// older peers. A kind that is not listed here is a warning.
var (
	infoKinds = []string{"peer joined", "peer stopped", "peer silent", "peer back", "peer returned", "peer removed",
		"connected", "backup done", "repair done", "rebalance began", "rebalance done", "encryption done",
		"scrub started", "replica healed", "log replaced", "rejoined"}
	errorKinds = []string{"peer failed", "majority away", "backup failed", "backup overdue", "snapshot failed",
		"no room", "repair stuck", "replica damaged", "state damaged", "log damaged", "journal damaged", "files hidden",
		"recovered apart", "different history", "files shortened", "mount ended", "rolled back", "disk", WritesLost,
		"save failed"}

	diskInfo = regexp.MustCompile(
		`^(disk .* (was added|was removed|is in use again)|it has room again|the problem of this peer is solved)$`)
	diskWarning = regexp.MustCompile(`^(disk .* was given up|it is full and takes no more data)$`)
)

// SeverityOf returns the severity of an event.
func SeverityOf(kind, text string) string {
	plainDisk := kind == "disk" && !strings.Contains(text, ": ") // the cause of a failure may end like good news
	switch {
	case slices.Contains(infoKinds, kind), plainDisk && diskInfo.MatchString(text):
		return SeverityInfo
	case !slices.Contains(errorKinds, kind), plainDisk && diskWarning.MatchString(text):
		return SeverityWarning
	}
	return SeverityError
}
