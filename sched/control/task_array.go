package control

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"dfs/net/fault"
	"dfs/sched/plane"
)

// Numbers returns the numbers of the array's tasks, each once and in rising order. There is at least one.
func (a *Array) Numbers() ([]uint64, error) {
	list := cmp.Or(a.List, fmt.Sprintf("%d-%d", a.First, a.Last))
	numbers := map[uint64]bool{}
	for part := range strings.SplitSeq(list, ",") {
		first, last, step, ok := parseSpan(part)
		if !ok {
			return nil, fault.New("array", fault.Invalid, "%.100q: write 1-100, or 2,5,7, or 10-20:2", list)
		}

		for n := first; n <= last && len(numbers) <= plane.TasksAtOnce; n += step {
			numbers[n] = true
		}
		if len(numbers) > plane.TasksAtOnce {
			return nil, fault.New("array", fault.Invalid, "an array has 1 to %d tasks", plane.TasksAtOnce)
		}
	}
	return slices.Sorted(maps.Keys(numbers)), nil
}

// parseSpan reads NUMBER, FIRST-LAST or FIRST-LAST:STEP. The numbers have at most 63 bits, so a step cannot overflow.
func parseSpan(text string) (first, last, step uint64, ok bool) {
	span, stepText, hasStep := strings.Cut(text, ":")
	firstText, lastText, isRange := strings.Cut(span, "-")
	if !hasStep {
		stepText = "1"
	}
	if !isRange {
		lastText = firstText
	}

	first, firstErr := strconv.ParseUint(firstText, 10, 63)
	last, lastErr := strconv.ParseUint(lastText, 10, 63)
	step, stepErr := strconv.ParseUint(stepText, 10, 63)
	ok = errors.Join(firstErr, lastErr, stepErr) == nil && first <= last && step > 0 && (isRange || !hasStep)
	return first, last, step, ok
}
