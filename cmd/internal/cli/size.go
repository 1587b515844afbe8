package cli

import (
	"errors"
	"math"
	"strconv"
	"strings"
	"time"

	"dfs/net/clock"
	"dfs/net/fault"
)

var sizeUnits = map[string]float64{
	"": 1, "b": 1,
	"k": 1 << 10, "ki": 1 << 10, "kib": 1 << 10, "kb": 1e3,
	"m": 1 << 20, "mi": 1 << 20, "mib": 1 << 20, "mb": 1e6,
	"g": 1 << 30, "gi": 1 << 30, "gib": 1 << 30, "gb": 1e9,
	"t": 1 << 40, "ti": 1 << 40, "tib": 1 << 40, "tb": 1e12,
	"p": 1 << 50, "pi": 1 << 50, "pib": 1 << 50, "pb": 1e15,
}

// roundedFrom is the smallest amount whose fraction is dropped. Scripts compute sizes such as 966367641.6.
const roundedFrom = 1024

// ErrFraction is the cause for refusing an amount such as 1.5 or 0.0001K. Rounding would hide the mistake, and 0 often
// means "no limit".
var ErrFraction = errors.New("not a whole number")

// Fraction returns the error for an argument, such as keys=1.5, whose amount ParseSize refused with ErrFraction.
func Fraction(op, argument string) error {
	return &fault.Error{Op: op, Kind: fault.Invalid, Detail: strconv.Quote(argument), Err: ErrFraction}
}

// ParseSize reads a number of bytes: "512", "64K", "4MiB", "1.5 GB". K, M, G, T, P and KiB ... are powers of 1024,
// kB ... powers of 1000. It may fail with fault.Invalid.
func ParseSize(s string) (int64, error) {
	text := strings.TrimSpace(s)
	end := len(text)
	for end > 0 && (text[end-1] < '0' || text[end-1] > '9') && text[end-1] != '.' {
		end--
	}
	unit, ok := sizeUnits[strings.ToLower(strings.TrimSpace(text[end:]))]
	number := text[:end]
	n, err := strconv.ParseFloat(number, 64)
	if err != nil || !ok || strings.Trim(number, "0123456789.") != "" || n*unit >= math.MaxInt64 {
		return 0, fault.New("size", fault.Invalid, "%q: write 512, 64K, 4MiB or 1.5GB", s)
	}
	if 0 < n*unit && n*unit < 1 || unit == 1 && n < roundedFrom && n != math.Trunc(n) {
		return 0, Fraction("size", s)
	}
	return int64(n * unit), nil
}

// ParseDuration is clock.ParseDuration.
func ParseDuration(s string) (time.Duration, error) { return clock.ParseDuration(s) }
