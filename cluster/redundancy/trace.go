package redundancy

import (
	"slices"
	"strings"
	"time"
)

// verbs has the verbs and what follows them: a peer's number, a size, or an optional size.
var verbs = map[string]string{
	Join:   "size?",
	Die:    "peer",
	Away:   "peer",
	Stop:   "peer",
	Back:   "peer",
	Drain:  "peer",
	Write:  "size",
	Delete: "size",
}

// Verbs lists the verbs of a ScenarioEvent.
func Verbs() []string { return []string{Join, Die, Away, Stop, Back, Drain, Write, Delete} }

// ScenarioEventParser reads the words of an event.
type ScenarioEventParser struct {
	Duration func(string) (time.Duration, error)
	Size     func(string) (int64, error)
	Number   func(word, what string, low int64) (int64, error)
	Wrong    func(format string, args ...any) error
}

// Read returns the event that the words of a line describe: TIME VERB [PEER or SIZE].
func (p ScenarioEventParser) Read(words []string) (event ScenarioEvent, err error) {
	if len(words) < 2 {
		return event, p.Wrong("want TIME VERB [PEER or SIZE]")
	}

	event.At, err = p.Duration(words[0])
	if err != nil {
		return event, p.Wrong("%q: want a time, such as 10d or 2h", words[0])
	}

	event.Verb = strings.ToLower(words[1])
	needs, known := verbs[event.Verb]
	rest := words[2:]
	switch {
	case !known:
		return event, p.Wrong("%q: want one of %s", words[1], strings.Join(Verbs(), ", "))
	case len(rest) > 1 || (len(rest) == 0 && needs != "size?"):
		return event, p.Wrong("%s wants one %s", event.Verb, strings.TrimSuffix(needs, "?"))
	case len(rest) == 0:
	case needs == "peer":
		n, err := p.Number(strings.TrimPrefix(strings.ToLower(rest[0]), "p"), "the number of a peer", 1)
		if err != nil {
			return event, err
		}
		event.Peer = int(min(n, 1<<23))
	default:
		event.Bytes, err = p.Size(rest[0])
		if err != nil || event.Bytes <= 0 {
			return event, p.Wrong("%q: want a size, such as 500G or 4T", rest[0])
		}
	}
	return event, nil
}

// SortByTime sorts events by time. Events at the same time keep their order.
func SortByTime(events []ScenarioEvent) {
	slices.SortStableFunc(events, func(a, b ScenarioEvent) int { return int(min(max(a.At-b.At, -1), 1)) })
}
