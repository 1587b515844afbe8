package simcmd

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"dfs/osmodel/cpu"
)

// timeFlags are the flags of sched that take a time in the unit of the trace.
var timeFlags = []string{"quantum", "priority-quantum", "aging", "allotment", "boost", "latency", "granularity",
	"switch-cost"}

const (
	timeUnits      = `([mnuµ]?s|m?secs?|(?:milli)?seconds?|min|minutes?)`
	unitAnnotation = "time-unit"
)

var (
	flagTime  = regexp.MustCompile(`(?i)^([\d.]+)\p{Zs}*` + timeUnits + `$`)
	traceUnit = regexp.MustCompile(`(?i)(?:\b\d+\p{Zs}?|[(\[](?:in )?|\bin |_)` + timeUnits + `\b`) // cell or header

	unitSymbols = strings.NewReplacer("milli", "m", "seconds", "s", "second", "s", "secs", "s", "sec", "s",
		"minutes", "min", "minute", "min", "µ", "u")
)

// timeValue is a number that may have a unit. The unit becomes an annotation of the flag.
type timeValue struct {
	pflag.Value
	flags *pflag.FlagSet
	name  string
}

func (v timeValue) Set(text string) error {
	var units []string
	if m := flagTime.FindStringSubmatch(text); m != nil {
		text, units = m[1], m[2:]
	}
	if err := v.flags.SetAnnotation(v.name, unitAnnotation, units); err != nil {
		return err
	}
	return v.Value.Set(text)
}

// acceptTimeUnits lets the timeFlags have a unit, as in "4 ms".
func acceptTimeUnits(flags *pflag.FlagSet) {
	for _, name := range timeFlags {
		flag := flags.Lookup(name)
		flag.Value = timeValue{flag.Value, flags, name}
	}
}

// checkTimeUnits returns an error if a flag has another unit than the trace or another flag. Nothing is converted.
func checkTimeUnits(flags *pflag.FlagSet, text string) error {
	var others []string
	for _, m := range traceUnit.FindAllStringSubmatch(comments.ReplaceAllString(text, ""), -1) {
		others = append(others, m[1])
	}

	for _, name := range timeFlags {
		for _, unit := range flags.Lookup(name).Annotations[unitAnnotation] {
			for _, other := range others {
				if unitSymbols.Replace(strings.ToLower(unit)) != unitSymbols.Replace(strings.ToLower(other)) {
					return fmt.Errorf("--%s is in %s, and another time in %s: write all times in one unit",
						name, unit, other)
				}
			}
			others = []string{unit}
		}
	}
	return nil
}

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
