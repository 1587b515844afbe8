package simcmd

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"dfs/osmodel/alloc"
	"dfs/osmodel/trace"
)

var (
	sizeWithUnit = regexp.MustCompile(`(?i)\b(\d+)\p{Zs}?([kmgt](?:i?b)?)\b`)
	comments     = regexp.MustCompile(`#.*`)

	// betweenHoles separates the sizes in "100K, 500K, and 200K", in "100K 500K" and in "100 500", but not "1 000".
	betweenHoles = regexp.MustCompile(`(?i),? +and +|[,;]|([kmgtb]) +,?|\b +([1-9])`)
)

// holeSizes returns the words of --holes.
func holeSizes(list string) []string {
	list = betweenHoles.ReplaceAllString(strings.TrimSpace(trace.WithoutFullStops(list)), "$1,$2")
	return slices.DeleteFunc(strings.Split(list, ","), func(word string) bool { return word == "and" })
}

// smallestUnit returns the smallest unit in text, as it is spelled there.
func smallestUnit(text string) (u alloc.Unit) {
	for _, m := range sizeWithUnit.FindAllStringSubmatch(comments.ReplaceAllString(text, ""), -1) {
		if size, _ := strconv.ParseInt(trace.PlainSize("1"+m[2]), 10, 64); u.Size == 0 || size < u.Size {
			u = alloc.Unit{Name: m[2], Size: size}
		}
	}
	return u
}

// gapNote explains the addresses of several holes, if they show the gaps. See alloc.Replay.AddressText.
func gapNote(holes string, align int64, unit alloc.Unit) string {
	if len(holeSizes(holes)) < 2 || (unit.Size > 0 && align == 1) {
		return ""
	}
	return ". One unused address lies between the given holes, so that they never merge."
}

// unitNotes warns if only the holes, or only the requests, are written with a unit.
func unitNotes(holes, text string) []string {
	if holes == "" || (smallestUnit(holes).Size == 0) == (smallestUnit(text).Size == 0) {
		return nil
	}
	return []string{"only one of --holes and the trace has units; K stands for 1024, so write it in both or in neither"}
}

// sameSizes reports whether an answer has these sizes. Its numbers may lack the unit.
func sameSizes(answer string, want []string, u alloc.Unit) bool {
	return slices.EqualFunc(splitAnswer(sizeWithUnit.ReplaceAllString(answer, "$1$2")), want,
		func(got, want string) bool {
			return trace.PlainSize(got) == trace.PlainSize(want) || got+u.Name == want
		})
}
