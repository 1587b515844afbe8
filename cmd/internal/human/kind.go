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

// ValueKind is a kind of value. All flags and settings of one ValueKind take the same spellings, and commands and files
// see only the plain one, which earlier releases read too. The zero ValueKind is text, such as a name, and is never
// changed.
type ValueKind struct {
	name     string
	synonyms map[string]string   // the plain spellings of keywords
	plain    func(string) string // that of other texts; it leaves invalid ones to the parser
	valid    func(string) bool   // only for values that may have several words
	inWords  func(string) string // of a valid text
}

// The kinds of values.
var (
	Size      = ValueKind{name: "size", valid: validatorOf(ParseSize), inWords: SizeInWords}
	Rate      = ValueKind{name: "rate", valid: validatorOf(ParseRate), plain: plainRate, inWords: rateInWords}
	Duration  = ValueKind{name: "duration", valid: validatorOf(ParseDuration), inWords: clock.InWords}
	Timeout   = Duration.OrNoLimit("0")
	TimeOfDay = ValueKind{name: "time of day", valid: validatorOf(ParseTimeOfDay)}
	Keyword   = ValueKind{name: "keyword", plain: NormalizeWord}

	// Retention says how long data is kept. It has no synonyms: see IsOff.
	Retention = ValueKind{name: "retention", valid: Duration.valid, inWords: Duration.inWords}

	Switch    = ValueKind{name: "switch", plain: plainSwitch}
	Hours     = ValueKind{name: "hours", valid: validatorOf(clock.ParseHours), plain: plainHours, inWords: hoursInWords}
	TextOrOff = ValueKind{name: "text"}.OrOff("off")
)

// KeywordBy returns a ValueKind of keywords whose plain spelling a function gives.
func KeywordBy(plain func(string) string) ValueKind {
	return ValueKind{name: Keyword.name, plain: plain}
}

// CountBy returns a ValueKind of whole numbers with units, which a function multiplies out.
func CountBy(plain func(string) string) ValueKind {
	k := ValueKind{name: "count", plain: func(text string) string { return plain(StripSeparators(text)) }}
	k.valid = validatorOf(func(text string) (int, error) { return strconv.Atoi(k.plain(text)) })
	return k
}

func validatorOf[T any](parse func(string) (T, error)) func(string) bool {
	return func(text string) bool {
		_, err := parse(text)
		return err == nil
	}
}

func (k ValueKind) String() string { return k.name }

// OrOff returns a ValueKind in which the words of IsOff stand for plain.
func (k ValueKind) OrOff(plain string) ValueKind {
	k.name += " or off"
	return k.WithSynonyms(plain, offWords...)
}

// OrOn returns a ValueKind in which the words of IsOn stand for plain.
func (k ValueKind) OrOn(plain string) ValueKind { return k.WithSynonyms(plain, onWords...) }

// OrNoLimit returns a ValueKind in which the words of IsNoLimit stand for plain. A time may also be forever or never.
func (k ValueKind) OrNoLimit(plain string) ValueKind {
	if k.name == Duration.name {
		k = k.WithSynonyms(plain, "forever", "for ever", "never")
	}
	k.name += " or no limit"
	return k.WithSynonyms(plain, noLimitWords...)
}

// WithSynonyms returns a ValueKind in which some words stand for plain.
func (k ValueKind) WithSynonyms(plain string, words ...string) ValueKind {
	k.synonyms = maps.Collect(maps.All(k.synonyms))
	for _, w := range words {
		k.synonyms[w] = plain
	}
	return k
}

// Normalize returns the plain spelling of a text.
func (k ValueKind) Normalize(text string) string {
	if plain, ok := k.synonyms[NormalizeWord(text)]; ok {
		return plain
	}
	if k.plain == nil {
		return text
	}
	return cmp.Or(k.plain(text), text)
}

// InWords says how a valid text with a unit is understood. It returns "" for other texts.
func (k ValueKind) InWords(text string) string {
	if k.inWords == nil || !k.valid(text) {
		return ""
	}
	return k.inWords(text)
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
func (k ValueKind) Flag(f *pflag.FlagSet, name, value, usage string) *string {
	text := f.String(name, value, usage)
	k.ApplyTo(f, name)
	return text
}

// ApplyTo gives this kind to flags that are defined already.
func (k ValueKind) ApplyTo(f *pflag.FlagSet, names ...string) {
	for _, name := range names {
		flag := f.Lookup(name)
		flag.Value = &kindFlagValue{flag.Value, k}
	}
}

// KindOf returns the kind of a flag, which may be nil.
func KindOf(f *pflag.Flag) ValueKind {
	if f != nil {
		if v, ok := f.Value.(*kindFlagValue); ok {
			return v.kind
		}
	}
	return ValueKind{}
}

type kindFlagValue struct {
	pflag.Value
	kind ValueKind
}

func (v *kindFlagValue) Set(text string) error {
	err := v.Value.Set(v.kind.Normalize(text))
	if err != nil && v.Type() == "bool" {
		_, err = ParseSwitch(text) // its message lists the spellings
	}
	return err
}

// idFlags lists the flags whose number names something. There "12,345" is more likely a list.
var idFlags = []string{"pid", "parent", "lease", "token"}

// MarkByType gives the switches and counts of c, and of all commands below it, their kinds.
func MarkByType(c *cobra.Command) {
	for _, set := range []*pflag.FlagSet{c.Flags(), c.PersistentFlags()} {
		set.VisitAll(func(f *pflag.Flag) {
			switch t := f.Value.Type(); {
			case KindOf(f).name != "":
			case t == "bool":
				Switch.ApplyTo(set, f.Name)
			case slices.Contains([]string{"int", "int64", "uint", "uint64"}, t) && !slices.Contains(idFlags, f.Name):
				ValueKind{name: "count", plain: StripSeparators}.ApplyTo(set, f.Name)
			}
		})
	}
	for _, sub := range c.Commands() {
		MarkByType(sub)
	}
}

// needsUnit matches a number other than 0.
var needsUnit = regexp.MustCompile(`^[\d.,:]*[1-9][\d.,:]*$`)

// isUnitOf reports whether two arguments are a number and its unit.
func (k ValueKind) isUnitOf(unit, number string) bool {
	return k.valid != nil && needsUnit.MatchString(number) && NormalizeWord(unit) != "" &&
		!strings.ContainsAny(unit, "0123456789") && k.valid("1 "+unit)
}

// CutValue takes one value from the front of args. The shell may have divided it, as in 200 GB or 11 pm to 5 am.
func (k ValueKind) CutValue(args []string) (value string, rest []string) {
	for n := len(args); n > 1 && k.valid != nil; n-- {
		if value = strings.Join(args[:n], " "); k.valid(value) || (n == 2 && k.isUnitOf(args[1], args[0])) {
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
		name, number, assigned := strings.Cut(name, "=")
		unit := i + 1
		if !assigned {
			number = args[i+1]
			unit = i + 2
		}

		if isFlag && !assigned && KindOf(c.Flag(name)).name == Moment.name { // it may have any number of words
			value, rest := Moment.CutValue(args[i+1:])
			args = slices.Concat(args[:i+1], []string{value}, rest)
			continue
		}

		if !isFlag || unit == len(args) || !KindOf(c.Flag(name)).isUnitOf(args[unit], number) {
			continue
		}
		if _, err := os.Lstat(args[unit]); err != nil {
			args = slices.Replace(args, unit-1, unit+1, args[unit-1]+" "+args[unit])
		}
	}
	return args
}
