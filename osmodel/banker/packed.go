package banker

import (
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"dfs/osmodel/trace"
)

// Textbooks print vectors so tightly that copies of them lose their spaces: 7 5 3 becomes 753. Such a packed vector
// looks like the number of a single resource.

var (
	leadingZero   = regexp.MustCompile(`^0\d+$`)
	severalDigits = regexp.MustCompile(`^\d\d+$`)

	// numberWithUnits matches "150 units", which is one number for certain.
	numberWithUnits = regexp.MustCompile(`(?i)\b(\d+) ?units?\b`)

	// resourceSymbol matches the short name of a resource, and packedSymbols several numbered ones without spaces.
	resourceSymbol = regexp.MustCompile(`^\pL\d*$`)
	packedSymbols  = regexp.MustCompile(`^(\pL\d+){2,}$`)
)

const spacesHint = "if digits stand for several numbers, put spaces between them"

func withoutUnits(text string) string { return numberWithUnits.ReplaceAllString(text, "$1") }

func packedError(l trace.Line, digits string) error {
	return l.Errorf("%s can be one number or several: put spaces between them", digits)
}

// explainWideHeading adds the probable cause to an error about a line such as "A B C A B C", which names more resources
// than the rows have numbers.
func explainWideHeading(text string, err error) error {
	var e *trace.Error
	if !errors.As(err, &e) || e.Line == 0 {
		return err
	}
	for _, word := range splitVector(strings.Split(text, "\n")[e.Line-1]) {
		if !resourceSymbol.MatchString(word) {
			return err
		}
	}
	return trace.Line{Number: e.Line}.Errorf("%s: %s", e.Detail, spacesHint)
}

// rejectPacked returns an error if p has one resource whose numbers may be packed vectors. p was read from text, and
// lines has the line of its total and of each operation. Without hasClaims, Max of a process is its request.
func rejectPacked(text string, lines []trace.Line, p Problem, hasClaims bool) error {
	if len(p.Total) != 1 {
		return nil
	}
	first := slices.IndexFunc(p.Ops, func(op Op) bool { return slices.Max(append(op.numbers(), 0)) > 9 })
	if first < 0 {
		return nil
	}

	t, _ := readTable(text) // a trace that is no table has only lines with a verb
	if t.countsInUnits(text) || !t.looksPacked(text, p, hasClaims) {
		return nil
	}

	op := p.Ops[first]
	example := slices.MaxFunc(op.numbers(), func(a, b int64) int { return digitCount(a) - digitCount(b) })
	return lines[first+1].Errorf("%d can be one number or several: put spaces between them in all rows; "+
		`if there is only one resource, write "units" after the total or available number`, example)
}

// numbers returns the elements of all vectors of op.
func (op Op) numbers() []int64 { return slices.Concat(op.Allocated, op.Max, op.Amount) }

func digitCount(n int64) int { return len(strconv.FormatInt(n, 10)) }

// countsInUnits reports whether a line with data, and not just a title or a comment, has a number with "units".
func (t parsedInputTable) countsInUnits(text string) bool {
	texts := strings.Split(text, "\n")
	return slices.ContainsFunc(slices.Concat(t.Lines, t.verbLines), func(l trace.Line) bool {
		data, _, _ := strings.Cut(texts[l.Number-1], "#")
		return numberWithUnits.MatchString(data)
	})
}

// looksPacked judges a problem with one resource by the names in its header, or else by its numbers.
func (t parsedInputTable) looksPacked(text string, p Problem, hasClaims bool) bool {
	if t.Header.Words != nil {
		if named := countSymbols(t.headerNames(text)); named > 0 {
			return named > 1
		}
	}

	var numbers []int64
	for _, op := range p.Ops {
		numbers = append(numbers, op.numbers()...)
	}
	if t.contradictsVectors(text, p, hasClaims, slices.Max(numbers)) {
		return false
	}

	// Zeros that end every number would be resources without units, which change no verdict.
	total := p.Total[0]
	for total%10 == 0 && !slices.ContainsFunc(numbers, func(n int64) bool { return n%10 != 0 }) {
		total /= 10
		for i := range numbers {
			numbers[i] /= 10
		}
	}
	if t.Header.Words == nil {
		return haveVectorWidth(numbers, total)
	}

	// A spreadsheet turns 010 into 10 and 000 into 0, so in a table the widths may differ.
	numbers = slices.DeleteFunc(numbers, func(n int64) bool { return n == 0 })
	narrow := slices.DeleteFunc(slices.Clone(numbers), func(n int64) bool { return n > 9 })
	return 2*len(narrow) <= len(numbers)
}

// haveVectorWidth reports whether all numbers have the same width, as packed vectors do. From three digits on, the
// total may be wider, as in 1057 for 10 5 7.
func haveVectorWidth(numbers []int64, total int64) bool {
	width := digitCount(numbers[0])
	if width == 1 || slices.ContainsFunc(numbers, func(n int64) bool { return digitCount(n) != width }) {
		return false
	}
	return digitCount(total) == width || (width > 2 && digitCount(total) > width)
}

// contradictsVectors reports whether the processes, read as vectors, would hold more than they claim or than exists.
// Textbooks have vectors of three or more numbers, and some have a misprint, so there half of the rows must show it.
func (t parsedInputTable) contradictsVectors(text string, p Problem, hasClaims bool, largest int64) bool {
	// The digits of a sum prove nothing, because they may have carried.
	isTotalGiven := GivenAvailable(text, p) == nil
	isMaxGiven := hasClaims && !slices.ContainsFunc(t.Lines, func(l trace.Line) bool {
		return t.Header.Words != nil && l.Word(maxColumn) == "" && l.Word(needColumn) != ""
	})

	var rows, impossible int
	for _, op := range p.Ops {
		if op.Verb != "process" {
			continue
		}
		rows++
		held := op.Allocated[0]
		if (isMaxGiven && exceedsAsVector(held, op.Max[0])) || (isTotalGiven && exceedsAsVector(held, p.Total[0])) {
			impossible++
		}
	}
	return impossible > 0 && (largest < 100 || 2*impossible >= rows)
}

// exceedsAsVector reports whether n is within limit as a number, but exceeds it in one digit, as 45 does 70.
func exceedsAsVector(n, limit int64) bool {
	if n > limit || digitCount(limit) > max(2, digitCount(n)) { // a longer limit may have an element above 9
		return false
	}
	for ; n > 0; n, limit = n/10, limit/10 {
		if n%10 > limit%10 {
			return true
		}
	}
	return false
}

// countSymbols returns how many resources these words name at least. Words such as "tapes" or "MB" name none.
func countSymbols(words []string) (n int) {
	for _, w := range slices.Compact(slices.Sorted(slices.Values(words))) {
		switch {
		case resourceSymbol.MatchString(w):
			n++
		case packedSymbols.MatchString(w), strings.Contains("ABCDEFGHIJKLMNOPQRSTUVWXYZ abcdefgh", w):
			n += 2
		}
	}
	return n
}

// isPackedVector reports whether words, which should be a vector of this length, is one word that looks like a vector.
func isPackedVector(words []string, length int) bool {
	return len(words) == 1 && (leadingZero.MatchString(words[0]) || (length > 1 && severalDigits.MatchString(words[0])))
}

// isPackedRow reports whether words, which should be one vector, look like several packed ones.
func isPackedRow(words []string) bool {
	return len(words) > 1 && !slices.ContainsFunc(words, func(w string) bool {
		return !severalDigits.MatchString(w) || len(w) != len(words[0])
	})
}

// rejectPackedNames returns an error if the cells that should name resources look like packed vectors.
func (t parsedInputTable) rejectPackedNames() error {
	for _, l := range t.Lines {
		cells := []string{l.Word(allocatedColumn), l.Word(amountColumn)}
		if isPackedRow(cells) && slices.ContainsFunc(cells, leadingZero.MatchString) {
			return l.Errorf("%s can be a name or several numbers: put spaces between them and add what is available, "+
				"or begin the name with a letter", cells[0])
		}
	}
	return nil
}
