package planecmd

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"math"
	"os"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"
)

// sparkline shows in a line of text how many tasks there were over time. Each column stands for an interval, and shows
// the mean number of tasks in it.
type sparkline struct {
	spanMillis int64 // milliseconds of all columns
	columns    []float64
}

func newSparkline(width int, span int64) sparkline {
	return sparkline{max(span, 1), make([]float64, width)}
}

// add counts number tasks from start to end.
func (s sparkline) add(start, end int64, number float64) {
	scale := float64(len(s.columns)) / float64(s.spanMillis)
	from, to := float64(start)*scale, float64(end)*scale
	for i := max(int(from), 0); i < len(s.columns) && float64(i) < to; i++ {
		s.columns[i] += number * (min(to, float64(i+1)) - max(from, float64(i)))
	}
}

// peak returns the highest column.
func (s sparkline) peak() (high float64) {
	for _, v := range s.columns {
		high = max(high, v)
	}
	return high
}

// render draws the columns as digits, where 9 stands for nine tasks, or for peak if that is more. A point stands for
// none.
func (s sparkline) render(peak float64) string {
	row := bytes.Repeat([]byte{'.'}, len(s.columns))
	for i, v := range s.columns {
		if v > 1e-6 {
			row[i] = '0' + byte(min(9, max(1, math.Round(v*9/max(peak, 9)))))
		}
	}
	return string(row)
}

// writeScale explains the digits and the columns of sparklines.
func writeScale(w io.Writer, what string, peak float64, width int, span int64) {
	digit := "a digit is their number"
	if peak > 9 {
		digit = fmt.Sprintf("9 is %.0f", peak)
	}
	columnTime := time.Duration(float64(span) / float64(width) * float64(time.Millisecond))
	fmt.Fprintf(w, "%s over time: %s, a column is %s\n", what, digit, formatBrief(columnTime))
}

// formatBrief returns a duration with about three digits.
func formatBrief(d time.Duration) string {
	for _, unit := range []time.Duration{time.Minute, time.Second, 10 * time.Millisecond} {
		if d >= 100*unit {
			return d.Round(unit).String()
		}
	}
	return d.Round(100 * time.Microsecond).String()
}

// terminalWidth returns the width of the terminal to which c writes, or that of the usual one.
func terminalWidth(c *cobra.Command) int {
	width := 0
	if f, ok := c.OutOrStdout().(*os.File); ok {
		width, _, _ = term.GetSize(int(f.Fd())) // an error: it is no terminal
	}
	if width <= 0 {
		width, _ = strconv.Atoi(os.Getenv("COLUMNS"))
	}
	return min(max(cmp.Or(width, 80), 40), 400)
}
