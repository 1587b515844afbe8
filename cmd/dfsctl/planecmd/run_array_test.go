package planecmd

import (
	"slices"
	"testing"

	"dfs/sched/plane"
)

func TestArrayTakesListsAndSteps(t *testing.T) {
	for text, want := range map[string]string{
		"1-100%4":        "1-100%4",
		"7":              "7",
		"0-15:4":         "0,4,8,12",
		"2,5,10-20:2%4":  "2,5,10,12,14,16,18,20%4",
		"5, 0, 3-6":      "0,3-6",
		"1-5,100":        "1-5,100",
		"001-003":        "1-3",
		"1-1_000%1,000":  "1-1000%1000",
		"0-90000:100000": "0",
	} {
		array, err := parseArray(text)
		if err != nil {
			t.Errorf("%s: %v", text, err)
		} else if got := formatArray(arrayNumbers(array), array.AtOnce); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func TestBadArrayIsRefused(t *testing.T) {
	for _, text := range []string{
		"1-1,000", "1,05", "3-1", "1-", "-1", "1,", ",1", "1-5:0", "5:2", "1-5%", "1-5%0", "%4", " ", "a", "1-2-3",
		"0-1000", "1-9223372036854775807", "1-600,1001-1600",
	} {
		if array, err := parseArray(text); err == nil {
			t.Errorf("%q is accepted as %+v", text, array)
		}
	}
}

// The array of a repeating command has the numbers that it was made from.
func FuzzArray(f *testing.F) {
	for _, text := range []string{"2,5,10-20:2%4", "1-1,000", "9223372036854775807", "0,100"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		array, err := parseArray(text)
		if err != nil {
			return
		}

		numbers := arrayNumbers(array)
		again, err := parseArray(formatArray(numbers, array.AtOnce))
		if err != nil || len(numbers) > plane.TasksAtOnce || !slices.Equal(arrayNumbers(again), numbers) {
			t.Errorf("%v, then %+v, %v", numbers, again, err)
		}
	})
}
