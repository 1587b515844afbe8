package trace

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

var (
	// unitCell matches a unit, with or without brackets. Single capitals are missing, because they name resources.
	unitCell = regexp.MustCompile(`^[(\[]?(?:in )?([shd%]|(?i:[mnuµ]s|m?secs?|(?:milli)?seconds|min|minutes|hours|` +
		`days|ticks|cycles|(?:time )?units|bytes|[kmgtp]i?b|pages))[)\]]?$`)

	// spacedThousands matches a number with spaces between its thousands, such as "1 200".
	spacedThousands = regexp.MustCompile(`^[+-]?[1-9]\d{0,2}(\p{Zs}\d{3})+([.,]0{1,2})?$`)

	// sizeWithUnit matches a size of memory with its unit, in lower case.
	sizeWithUnit = regexp.MustCompile(`^(\d+(?:\.\d{1,2})?)\p{Zs}*(?:([kmgt])(?:i?b)?|b|bytes)$`)
)

// PlainSize returns a size of memory such as 212K or "1.5 MB" as a number, and any other word unchanged. As in
// textbooks, K, KB and KiB all stand for 1024.
func PlainSize(word string) string {
	m := sizeWithUnit.FindStringSubmatch(strings.ToLower(word))
	if m == nil {
		return word
	}
	n, err := strconv.ParseFloat(m[1], 64)
	n = math.Ldexp(n, 10*slices.Index([]string{"", "k", "m", "g", "t"}, m[2]))
	if err != nil || n != math.Trunc(n) {
		return word
	}
	return strconv.FormatFloat(n, 'f', 0, 64)
}

// ungroupDigits removes the spaces between the thousands of a number. Other words stay as they are.
func ungroupDigits(word string) string {
	if strings.ContainsFunc(word, unicode.IsSpace) && spacedThousands.MatchString(word) {
		return strings.Join(strings.Fields(word), "")
	}
	return word
}

// takeUnits moves a row of units, if it stands between the header and numbers, into the header's names. It returns
// the other rows.
func (h headerLayout) takeUnits(below []rawRow) []rawRow {
	if len(below) < 2 {
		return below
	}

	cells := h.cellsOf(below[0])
	other := func(cell string) bool { return cell != "" && cell != "-" && !unitCell.MatchString(cell) }
	if len(cells) > len(h.cells) || slices.ContainsFunc(cells, other) {
		return below
	}

	next := h.cellsOf(below[1])
	if !slices.ContainsFunc(next, func(cell string) bool { return numberPattern.MatchString(ungroupDigits(cell)) }) {
		return below
	}

	for i, cell := range cells {
		// Between spaces, a short row does not tell which columns have no unit.
		if unit := unitCell.FindStringSubmatch(cell); unit != nil && (h.sep != space || len(cells) == len(h.cells)) {
			h.cells[i] += " (" + unit[1] + ")"
		}
	}
	return below[1:]
}
