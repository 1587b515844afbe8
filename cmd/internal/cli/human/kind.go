// Package human reads and writes sizes, rates, times and switches as people spell them.
package human

import (
	"cmp"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"dfs/net/clock"
)

// FlagValueSyntax is a kind of value. All flags and settings of one FlagValueSyntax take the same spellings, and
// commands and files see only the plain one, which earlier releases read too. The zero FlagValueSyntax is text, such as
// a name, and is never changed.
type FlagValueSyntax struct {
	name      string
	synonyms  map[string]string   // the plain spellings of keywords
	normalize func(string) string // that of other texts; it leaves invalid ones to the parser
	valid     func(string) bool   // only for values that may have several words
	describe  func(string) string // of a valid text
}

// The kinds of values.
var (
	Size = FlagValueSyntax{name: "size", valid: validatorOf(ParseSize), describe: SizeInWords}
	Rate = FlagValueSyntax{
		name:      "rate",
		valid:     validatorOf(ParseRate),
		normalize: plainRate,
		describe:  rateInWords,
	}
	Duration  = FlagValueSyntax{name: "duration", valid: validatorOf(ParseDuration), describe: clock.InWords}
	Timeout   = Duration.OrNoLimit("0")
	TimeOfDay = FlagValueSyntax{name: "time of day", valid: validatorOf(ParseTimeOfDay)}
	Keyword   = FlagValueSyntax{name: "keyword", normalize: NormalizeWord}

	// Retention says how long data is kept. It has no synonyms: see IsOff.
	Retention = FlagValueSyntax{name: "retention", valid: Duration.valid, describe: Duration.describe}

	Switch = FlagValueSyntax{name: "switch", normalize: plainSwitch}
	Hours  = FlagValueSyntax{
		name:      "hours",
		valid:     validatorOf(clock.ParseHours),
		normalize: plainHours,
		describe:  hoursInWords,
	}
	TextOrOff = FlagValueSyntax{name: "text"}.OrOff("off")
)

// KeywordBy returns a FlagValueSyntax of keywords whose plain spelling a function gives.
func KeywordBy(plain func(string) string) FlagValueSyntax {
	return FlagValueSyntax{name: Keyword.name, normalize: plain}
}

// CountBy returns a FlagValueSyntax of whole numbers with units, which a function multiplies out.
func CountBy(plain func(string) string) FlagValueSyntax {
	k := FlagValueSyntax{name: "count", normalize: func(text string) string { return plain(StripSeparators(text)) }}
	k.valid = validatorOf(func(text string) (int, error) { return strconv.Atoi(k.normalize(text)) })
	return k
}

func validatorOf[T any](parse func(string) (T, error)) func(string) bool {
	return func(text string) bool {
		_, err := parse(text)
		return err == nil
	}
}

func (s FlagValueSyntax) String() string { return s.name }

// OrOff returns a FlagValueSyntax in which the words of IsOff stand for plain.
func (s FlagValueSyntax) OrOff(plain string) FlagValueSyntax {
	s.name += " or off"
	return s.WithSynonyms(plain, offWords...)
}

// OrOn returns a FlagValueSyntax in which the words of IsOn stand for plain.
func (s FlagValueSyntax) OrOn(plain string) FlagValueSyntax { return s.WithSynonyms(plain, onWords...) }

// OrNoLimit returns a FlagValueSyntax in which the words of IsNoLimit stand for plain. A time may also be forever or
// never.
func (s FlagValueSyntax) OrNoLimit(plain string) FlagValueSyntax {
	if s.name == Duration.name {
		s = s.WithSynonyms(plain, "forever", "for ever", "never")
	}
	s.name += " or no limit"
	return s.WithSynonyms(plain, noLimitWords...)
}

// WithSynonyms returns a FlagValueSyntax in which some words stand for plain.
func (s FlagValueSyntax) WithSynonyms(plain string, words ...string) FlagValueSyntax {
	s.synonyms = maps.Collect(maps.All(s.synonyms))
	for _, w := range words {
		s.synonyms[w] = plain
	}
	return s
}

// Normalize returns the plain spelling of a text.
func (s FlagValueSyntax) Normalize(text string) string {
	if plain, ok := s.synonyms[NormalizeWord(text)]; ok {
		return plain
	}
	if s.normalize == nil {
		return text
	}
	return cmp.Or(s.normalize(text), text)
}

// InWords says how a valid text with a unit is understood. It returns "" for other texts.
func (s FlagValueSyntax) InWords(text string) string {
	if s.describe == nil || !s.valid(text) {
		return ""
	}
	return s.describe(text)
}

func plainSwitch(text string) string {
	if on, err := ParseSwitch(text); err == nil {
		return strconv.FormatBool(on)
	}
	return text
}

func plainHours(text string) string {
	if h, err := clock.ParseHours(text); err == nil && strings.Trim(text, "0123456789:-") != "" {
		return h.String()
	}
	return text
}

func hoursInWords(text string) string {
	h, _ := clock.ParseHours(text)
	return "from " + strings.Replace(h.String(), "-", " to ", 1) + " local time"
}

// Flag defines a flag of this kind. The command parses the result, so that it chooses the exit code of a mistake.
func (s FlagValueSyntax) Flag(f *pflag.FlagSet, name, value, usage string) *string {
	text := f.String(name, value, usage)
	s.ApplyTo(f, name)
	return text
}

// ApplyTo gives this kind to flags that are defined already.
func (s FlagValueSyntax) ApplyTo(f *pflag.FlagSet, names ...string) {
	for _, name := range names {
		flag := f.Lookup(name)
		flag.Value = &normalizingFlagValue{flag.Value, s}
	}
}

// SyntaxOf returns the syntax of a flag, which may be nil.
func SyntaxOf(f *pflag.Flag) FlagValueSyntax {
	if f != nil {
		if v, ok := f.Value.(*normalizingFlagValue); ok {
			return v.syntax
		}
	}
	return FlagValueSyntax{}
}

type normalizingFlagValue struct {
	pflag.Value
	syntax FlagValueSyntax
}

func (v *normalizingFlagValue) Set(text string) error {
	err := v.Value.Set(v.syntax.Normalize(text))
	if err != nil && v.Type() == "bool" {
		_, err = ParseSwitch(text) // its message lists the spellings
	}
	return err
}

// idFlags lists the flags whose number names something. There "12,345" is more likely a list.
var idFlags = []string{"pid", "parent", "lease", "token"}

// ApplyDefaultSyntaxes gives the switches and counts of c, and of all commands below it, their syntaxes.
func ApplyDefaultSyntaxes(c *cobra.Command) {
	for _, set := range []*pflag.FlagSet{c.Flags(), c.PersistentFlags()} {
		set.VisitAll(func(f *pflag.Flag) {
			switch t := f.Value.Type(); {
			case SyntaxOf(f).name != "":
			case t == "bool":
				Switch.ApplyTo(set, f.Name)
			case slices.Contains([]string{"int", "int64", "uint", "uint64"}, t) && !slices.Contains(idFlags, f.Name):
				FlagValueSyntax{name: "count", normalize: StripSeparators}.ApplyTo(set, f.Name)
			}
		})
	}
	for _, sub := range c.Commands() {
		ApplyDefaultSyntaxes(sub)
	}
}

// needsUnit matches a number other than 0.
var needsUnit = regexp.MustCompile(`^[\d.,:]*[1-9][\d.,:]*$`)

// isUnitOf reports whether two arguments are a number and its unit.
func (s FlagValueSyntax) isUnitOf(unit, number string) bool {
	return s.valid != nil && needsUnit.MatchString(number) && NormalizeWord(unit) != "" &&
		!strings.ContainsAny(unit, "0123456789") && s.valid("1 "+unit)
}

// CutValue takes one value from the front of args. The shell may have divided it, as in 200 GB or 11 pm to 5 am.
func (s FlagValueSyntax) CutValue(args []string) (value string, rest []string) {
	for n := len(args); n > 1 && s.valid != nil; n-- {
		if value = strings.Join(args[:n], " "); s.valid(value) || (n == 2 && s.isUnitOf(args[1], args[0])) {
			return value, args[n:]
		}
	}
	return args[0], args[1:]
}

// JoinUnits returns the arguments of a program with "--capacity 200 GB" as one value. A word that names a file stays an
// argument of its own.
func JoinUnits(root *cobra.Command, args []string) []string {
	c, _, _ := root.Find(args) // Main reports an unknown command
	args = slices.Clone(args)
	for i := 0; i+1 < len(args) && args[i] != "--"; i++ {
		name, isFlag := strings.CutPrefix(args[i], "--")
		name, number, hasEquals := strings.Cut(name, "=")
		unitIndex := i + 1
		if !hasEquals {
			number = args[i+1]
			unitIndex = i + 2
		}

		if isFlag && !hasEquals && SyntaxOf(c.Flag(name)).name == Moment.name { // it may have any number of words
			value, rest := Moment.CutValue(args[i+1:])
			args = slices.Concat(args[:i+1], []string{value}, rest)
			continue
		}

		if !isFlag || unitIndex == len(args) || !SyntaxOf(c.Flag(name)).isUnitOf(args[unitIndex], number) {
			continue
		}
		if _, err := os.Lstat(args[unitIndex]); err != nil {
			args = slices.Replace(args, unitIndex-1, unitIndex+1, args[unitIndex-1]+" "+args[unitIndex])
		}
	}
	return args
}
