package cpu

import (
	"fmt"
	"math"
	"strings"
)

// Decimals is the number of decimal places in the times of a problem. With 1, a tick is a tenth of the problem's unit.
type Decimals uint8

// MaxDecimals is the finest resolution of time.
const MaxDecimals Decimals = 6

// Unit returns the ticks in one unit of the problem.
func (d Decimals) Unit() float64 { return math.Pow10(int(d)) }

// Text writes ticks, which are not negative, in the problem's unit.
func (d Decimals) Text(ticks int64) string {
	digits := fmt.Sprintf("%0*d", int(d)+1, ticks)
	point := len(digits) - int(d)
	return strings.TrimSuffix(digits[:point]+"."+strings.TrimRight(digits[point:], "0"), ".")
}
