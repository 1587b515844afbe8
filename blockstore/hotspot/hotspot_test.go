package hotspot

import (
	"slices"
	"testing"
)

func TestKeyIsHotAtTheThresholdAndAfterEachRepeat(t *testing.T) {
	for repeat, want := range map[int][]int{3: {3, 6, 9, 12}, 5: {3, 8, 13}} {
		c := NewCounter[string](2, 3, repeat)

		var got []int
		for read := 1; read <= 13; read++ {
			if c.CountRead("key") {
				got = append(got, read)
			}
		}

		if !slices.Equal(got, want) {
			t.Errorf("repeat %d: hot at the reads %v, want %v", repeat, got, want)
		}
	}
}

func TestLeastRecentlyReadKeyIsForgotten(t *testing.T) {
	c := NewCounter[rune](2, 3, 3)

	var got []rune
	for _, key := range "abacabb" { // c displaces b
		if c.CountRead(key) {
			got = append(got, key)
		}
	}

	if string(got) != "a" {
		t.Errorf("the hot keys are %q, want only a", got)
	}
}
