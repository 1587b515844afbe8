package human

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"dfs/net/clock"
	"dfs/net/cluster"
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

// roundingMin is the smallest amount whose fraction is dropped. Scripts compute sizes such as 966367641.6.
const roundingMin = 1024

// ErrFraction is the cause for refusing an amount such as 1.5 or 0.0001K. Rounding would hide the mistake, and 0 often
// means "no limit".
var ErrFraction = errors.New("not a whole number")

// FractionError returns the error for an argument, such as keys=1.5, whose amount ParseSize refused with ErrFraction.
func FractionError(op, argument string) error {
	return &fault.Error{Op: op, Kind: fault.Invalid, Detail: strconv.Quote(argument), Err: ErrFraction}
}

// ParseSize reads a number of bytes: "512", "64K", "4MiB", "1.5 GB". K, M, G, T, P and KiB ... are powers of 1024,
// kB ... powers of 1000. It may fail with fault.Invalid.
func ParseSize(s string) (int64, error) {
	number, letters := cutUnit(s)
	unit, ok := sizeUnits[letters]
	n, err := strconv.ParseFloat(number, 64)
	if err != nil || !ok || strings.Trim(number, "0123456789.") != "" || n*unit >= math.MaxInt64 {
		return 0, fault.New("size", fault.Invalid, "%q: write 512, 64K, 4MiB or 1.5GB", s)
	}
	if (0 < n*unit && n*unit < 1) || (unit == 1 && n < roundingMin && n != math.Trunc(n)) {
		return 0, FractionError("size", s)
	}
	return int64(n * unit), nil
}

// cutUnit divides a size into its number and its unit in lower case. Only a number of single bytes may have separators
// of thousands, because "1,500G" is 1.5G to many people.
func cutUnit(s string) (number, unit string) {
	s = strings.TrimSpace(s)
	end := strings.LastIndexAny(s, "0123456789.") + 1
	number = s[:end]
	unit = strings.ToLower(strings.TrimSpace(s[end:]))
	if sizeUnits[unit] == 1 {
		number = StripSeparators(number)
	}
	return number, unit
}

// The names of the units in output, the smallest first.
var (
	decimalUnits = []string{"kB", "MB", "GB", "TB", "PB"}
	binaryUnits  = []string{"KiB", "MiB", "GiB", "TiB", "PiB"}
)

func bytesIn(unit string) float64 { return sizeUnits[strings.ToLower(unit)] }

// SizeInWords says how ParseSize understands a valid text: "100G" is "100 GiB (107,374,182,400 bytes)".
func SizeInWords(s string) string {
	n, _ := ParseSize(s)
	number, letters := cutUnit(s)
	for _, unit := range slices.Concat(decimalUnits, binaryUnits) {
		if bytesIn(unit) == sizeUnits[letters] {
			return fmt.Sprintf("%s %s (%s)", number, unit, LargeCount(n, "byte"))
		}
	}
	return LargeCount(n, "byte")
}

// FormatLimit formats a size that a person has chosen. Only its bytes are stored, so FormatLimit looks for the unit in
// which it is a short number: 100G is "100 GiB", and 100GB is "100 GB".
func FormatLimit(n int64) string {
	const digitsMax = 4
	text := cluster.FormatBytes(n)
	fewestDigits := digitsMax + 1
	for _, unit := range slices.Concat(decimalUnits, binaryUnits) {
		x := math.Round(float64(n)/bytesIn(unit)*100) / 100
		number := strconv.FormatFloat(x, 'f', -1, 64)
		digits := len(strings.Replace(number, ".", "", 1))
		if x >= 1 && int64(x*bytesIn(unit)) == n && digits < fewestDigits {
			text = number + " " + unit
			fewestDigits = digits
		}
	}
	return text
}

// FormatUsedOf formats a usage and its FormatLimit in units of the same kind, such as "1.5 GiB of 100 GiB".
func FormatUsedOf(used, limit int64) string {
	return FormatUsed(used, limit) + " of " + FormatLimit(limit)
}

// FormatUsed formats a usage in units of the same kind as its FormatLimit.
func FormatUsed(used, limit int64) string {
	text := cluster.FormatBytes(used)
	limitText := FormatLimit(limit)
	for _, unit := range binaryUnits {
		if strings.HasSuffix(limitText, "iB") && float64(used) >= bytesIn(unit) {
			text = fmt.Sprintf("%.1f %s", float64(used)/bytesIn(unit), unit)
		}
	}
	return text
}

// BareMinutes matches a time in minutes that may have been meant as months.
var BareMinutes = regexp.MustCompile(`^\s*(\d\d?)\s*m\s*$`)

// ParseDuration is clock.ParseDuration.
func ParseDuration(s string) (time.Duration, error) { return clock.ParseDuration(s) }

// ParseTimeOfDay is clock.ParseTimeOfDay.
func ParseTimeOfDay(s string) (time.Duration, error) { return clock.ParseTimeOfDay(s) }
