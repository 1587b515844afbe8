package peerconf

import (
	"strings"
	"testing"

	"dfs/cluster/level"
	"dfs/net/fault"
)

func TestOnlyDaemonsOfThisAndTheLastReleasePass(t *testing.T) {
	for _, newest := range []uint32{0, level.Floor, level.Newest} {
		if err := checkLevel("/data", newest); err != nil {
			t.Errorf("level %d: %v", newest, err)
		}
	}

	for newest, want := range map[uint32]string{level.Floor - 1: "older", level.Newest + 1: "newer"} {
		err := checkLevel("/data", newest)
		if err == nil || !strings.Contains(err.Error(), want) || fault.NextStep(err) == "" {
			t.Errorf("level %d: got %v, want %q and a next step", newest, err, want)
		}
	}
}
