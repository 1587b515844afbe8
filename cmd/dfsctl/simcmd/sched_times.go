package simcmd

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"dfs/osmodel/cpu"
)

// timeFlags are the flags of sched that take a time in the unit of the trace.
var timeFlags = []string{"quantum", "priority-quantum", "aging", "allotment", "boost", "latency", "granularity",
	"switch-cost"}

// flagDecimals checks the timeFlags, and returns the most decimal places among them.
func flagDecimals(flags *pflag.FlagSet) (maxPlaces cpu.Decimals, err error) {
	for _, name := range timeFlags {
		t, _ := flags.GetFloat64(name)
		if t == 0 && (!flags.Changed(name) || name == "switch-cost") {
			continue
		}
		_, places, _ := strings.Cut(strconv.FormatFloat(t, 'f', -1, 64), ".")
		if !(t > 0 && t <= cpu.MaxTicks) || len(places) > int(cpu.MaxDecimals) {
			return 0, fmt.Errorf("--%s %v: want a time above 0 and up to 10^12, with at most %d decimal places", name,
				t, cpu.MaxDecimals)
		}
		maxPlaces = max(maxPlaces, cpu.Decimals(len(places)))
	}
	return maxPlaces, nil
}

// flagTicks returns one of the timeFlags in ticks.
func flagTicks(flags *pflag.FlagSet, name string, d cpu.Decimals) int64 {
	t, _ := flags.GetFloat64(name)
	return int64(math.Round(t * d.Unit()))
}
