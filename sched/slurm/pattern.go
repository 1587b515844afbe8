package slurm

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Pattern is the name of a file for a job's output. A symbol such as %j stands for a fact about the job, and %4j pads
// a number with zeros. %% is a percent sign, and so is any % that begins no symbol.
//
// The facts become known one after the other. So each With method fills in one symbol, and leaves the others. In its
// result, each percent sign that is text is written as %%.
type Pattern string

// Symbol is the letter after a percent sign.
type Symbol string

// The symbols that dfs fills in.
const (
	JobID   Symbol = "j"
	StepID  Symbol = "J" // in a job script, the same as JobID
	ArrayID Symbol = "A" // the id of an array's first job
	Index   Symbol = "a"
	JobName Symbol = "x"
	User    Symbol = "u"
	Node    Symbol = "N"
)

// The symbols that only srun fills in.
const (
	stepNumber Symbol = "s"
	taskNumber Symbol = "t"
	nodeNumber Symbol = "n"
)

// NoIndex is the Index of a job outside an array.
const NoIndex = 1<<32 - 2

// Discard is the name for output that nobody wants.
const Discard Pattern = "/dev/null"

var (
	knownSymbol = regexp.MustCompile(`%%|%(\d*)([jJAaxuN])`)
	otherSymbol = regexp.MustCompile(`%%|%\d*[bnrSst]`)
)

// Quote returns the pattern that stands for text.
func Quote(text string) Pattern { return Pattern(strings.ReplaceAll(text, "%", "%%")) }

// Check returns an error if p has a symbol of sbatch that dfs lacks.
func (p Pattern) Check() error {
	for _, symbol := range otherSymbol.FindAllString(string(p), -1) {
		if symbol != "%%" {
			return fmt.Errorf("a file name may have %%j, %%A, %%a, %%x, %%u and %%N, but not %s", symbol)
		}
	}
	return nil
}

// Has reports whether p has one of these symbols. Without arguments, any symbol counts.
func (p Pattern) Has(symbols ...Symbol) bool {
	for _, match := range knownSymbol.FindAllStringSubmatch(string(p), -1) {
		found := Symbol(match[2])
		if found != "" && (len(symbols) == 0 || slices.Contains(symbols, found)) {
			return true
		}
	}
	return false
}

// WithText fills in a symbol. Percent signs in text stay text.
func (p Pattern) WithText(symbol Symbol, text string) Pattern {
	return p.replace(symbol, func(string) Pattern { return Quote(text) })
}

// WithNumber fills in a symbol, with as many digits as it asks for.
func (p Pattern) WithNumber(symbol Symbol, n uint64) Pattern {
	return p.replace(symbol, func(digits string) Pattern { return Pattern(padNumber(n, digits)) })
}

// padNumber pads n with zeros to the width in digits.
func padNumber(n uint64, digits string) string {
	const widthMax = 10
	width, _ := strconv.Atoi(digits) // no digits give 0, and too many the largest int
	return fmt.Sprintf("%0*d", min(width, widthMax), n)
}

// WithSymbol replaces one symbol by another.
func (p Pattern) WithSymbol(symbol, other Symbol) Pattern {
	return p.replace(symbol, func(digits string) Pattern { return Pattern("%" + digits + string(other)) })
}

// token matches a symbol or a percent sign that is text.
var token = regexp.MustCompile(knownSymbol.String() + `|%`)

// replace also doubles each lone percent sign, so that it cannot form a symbol with the new text behind it.
func (p Pattern) replace(symbol Symbol, replacement func(digits string) Pattern) Pattern {
	return Pattern(token.ReplaceAllStringFunc(string(p), func(match string) string {
		if match == "%" {
			return "%%"
		}
		if digits, ok := strings.CutSuffix(match[1:], string(symbol)); ok {
			return string(replacement(digits))
		}
		return match
	}))
}

// Text returns the file name. Symbols that are not filled in stay as they are.
func (p Pattern) Text() string { return strings.ReplaceAll(string(p), "%%", "%") }
