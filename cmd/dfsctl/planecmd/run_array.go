package planecmd

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
	"dfs/sched/control"
)

var (
	thousandsComma = regexp.MustCompile(`,0\d`)
	arrayNumber    = regexp.MustCompile(`[^-,:]+`)
)

// parseArray reads an array as sbatch does: numbers, ranges and ranges with a step, then a limit. An example is
// 2,5,10-20:2%4.
func parseArray(text string) (*control.Array, error) {
	list, limit, hasLimit := strings.Cut(text, "%")
	if thousandsComma.MatchString(list) {
		return nil, cli.Hint(fault.New("array", fault.Invalid, "%q: a comma begins another number", text),
			"write a thousand as 1000, and other numbers without leading zeros")
	}

	plainNumber := func(number string) string { return human.StripSeparators(strings.TrimSpace(number)) }
	array := &control.Array{List: arrayNumber.ReplaceAllStringFunc(list, plainNumber)}
	if array.List == "" {
		return nil, fault.New("array", fault.Invalid, "%q has no numbers: write 1-100", text)
	}
	numbers, err := array.Numbers()
	if err != nil {
		return nil, err
	}

	array.First = numbers[0]
	array.Last = numbers[len(numbers)-1]
	if array.Last-array.First+1 == uint64(len(numbers)) && !strings.Contains(list, ":") { // tasks get the step
		array.List = ""
	}

	if hasLimit {
		array.AtOnce, err = strconv.ParseUint(plainNumber(limit), 10, 32)
		if err != nil || array.AtOnce == 0 {
			return nil, fault.New("array", fault.Invalid, "%q: write 1-100%%4 for 4 at once", text)
		}
	}
	return array, nil
}

// arrayNumbers returns the numbers of an array. It returns none for nil, and for an array that the sidecar will refuse.
func arrayNumbers(array *control.Array) []uint64 {
	if array == nil {
		return nil
	}
	numbers, _ := array.Numbers()
	return numbers
}

// formatArray is the inverse of parseArray.
func formatArray(numbers []uint64, atOnce uint64) string {
	if atOnce == 0 {
		return formatNumbers(numbers)
	}
	return fmt.Sprintf("%s%%%d", formatNumbers(numbers), atOnce)
}
