package cluster

import "fmt"

// ScrubMinutesLeft is the number of minutes until a peer's scrub has verified its disks. 0 means unknown.
type ScrubMinutesLeft int64

// ScrubPaused says that a person has paused the scrub.
const ScrubPaused ScrubMinutesLeft = -1

// Describe returns a sentence about a peer with an unverified disk.
func (left ScrubMinutesLeft) Describe(peer string) string {
	text := "the scrub of " + peer + " has yet to verify a returned disk"
	switch {
	case left == ScrubPaused:
		return text + " (it is paused: dfsctl scrub start)"
	case left >= 120:
		return fmt.Sprintf("%s (about %d h left)", text, (left+30)/60)
	case left > 0:
		return fmt.Sprintf("%s (about %d min left)", text, left)
	}
	return text
}
