package human

import (
	"regexp"
	"strings"
)

// The kinds of algorithms, with the names that textbooks give them.
var (
	Discipline = Choice("fcfs|fifo|first come first served|first come first serve|first in first out",
		"sjf|sjn|spn|shortest job first|shortest job next|shortest process next",
		"srtf|srt|stcf|shortest remaining time first|shortest remaining time",
		"priority", "rr|round robin", "mlfq|multilevel feedback queue|multilevel feedback", "lottery", "stride",
		"cfs|completely fair|completely fair scheduler", "eevdf|earliest eligible virtual deadline first")
	Fit = Choice("first|first fit", "best|best fit", "worst|worst fit", "next|next fit", "buddy|buddy system",
		"tlsf|two-level segregated fit", "slab")
	Replacement = Choice("fifo|first in first out", "lru|least recently used", "clock", "opt|optimal|min|belady",
		"lfu|least frequently used", "second-chance", "working-set")
)

var betweenWords = regexp.MustCompile(`[\s\p{Zs}\p{Pd}_,]`)

// Choice returns a FlagValueSyntax of keywords in which neither the case nor the marks between words count. Each choice
// is a plain spelling, followed by its other names with "|" between them.
func Choice(choices ...string) FlagValueSyntax {
	letters := func(text string) string { return betweenWords.ReplaceAllString(NormalizeWord(text), "") }
	return KeywordBy(func(text string) string {
		for _, choice := range choices {
			names := strings.Split(choice, "|")
			for _, name := range names {
				if letters(name) == letters(text) {
					return names[0]
				}
			}
		}
		return text
	})
}
