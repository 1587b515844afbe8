package trace

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
)

var (
	// unitCell matches a unit, with or without brackets. Single capitals are missing, because they name resources.
	unitCell = regexp.MustCompile(`^[(\[]?(?:in )?([shd%]|(?i:[mnuµ]s|m?secs?|(?:milli)?seconds|min|minutes|hours|` +
		`days|ticks|cycles|(?:time )?units|bytes|[kmgtp]i?b|pages))[)\]]?$`)

	// spaced matches a number with spaces between its thousands, such as "1 200".
	spaced = regexp.MustCompile(`^[+-]?[1-9]\d{0,2}(\p{Zs}\d{3})+([.,]0{1,2})?$`)
)

// ungrouped removes the spaces between the thousands of a number. Other words stay as they are.
func ungrouped(word string) string {
	if strings.ContainsFunc(word, unicode.IsSpace) && spaced.MatchString(word) {
		return strings.Join(strings.Fields(word), "")
	}
	return word
}

// takeUnits moves a row of units, if it stands between the header and numbers, into the header's names. It returns
// the other rows.
func (h header) takeUnits(below []row) []row {
	if len(below) < 2 {
		return below
	}
	cells := h.cellsOf(below[0])
	other := func(cell string) bool { return cell != "" && cell != "-" && !unitCell.MatchString(cell) }
	if len(cells) > len(h.cells) || slices.ContainsFunc(cells, other) {
		return below
	}
	next := h.cellsOf(below[1])
	if !slices.ContainsFunc(next, func(cell string) bool { return numeric.MatchString(ungrouped(cell)) }) {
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
