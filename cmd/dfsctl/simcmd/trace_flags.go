package simcmd

import (
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"dfs/cmd/internal/cli/human"
	"dfs/osmodel/cpu/discipline"
	"dfs/osmodel/exercises"
	"dfs/osmodel/trace"
)

// traceFlagRules says which flags the comment "# flags:" of a trace may set, and how the command line overrides them.
type traceFlagRules struct {
	settings  []string                             // the flags that a trace may set; none reads or writes a file
	algorithm string                               // the flag that chooses the algorithm, if there is one
	applies   func(setting, algorithm string) bool // needed if there is such a flag
	ofProblem []string                             // settings that describe the problem, whatever the algorithm
}

// apply sets the flags of a trace, except those that the command line overrides.
func (r traceFlagRules) apply(flags *pflag.FlagSet, text string) error {
	inTrace := exercises.Flags(text)
	for _, flag := range inTrace {
		if err := r.check(flags, flag); err != nil {
			return err
		}
	}

	inTrace = withPriorityQuantum(flags, inTrace)
	for _, flag := range r.withoutOverridden(flags, inTrace) {
		if err := flags.Set(flag.Name, valueOf(flags, flag)); err != nil {
			return trace.Line{Number: flag.Line}.Errorf("# flags: %v", err)
		}
	}
	return nil
}

// check returns an error if a trace may not have this flag.
func (r traceFlagRules) check(flags *pflag.FlagSet, flag exercises.Flag) error {
	line := trace.Line{Number: flag.Line}
	switch {
	case flag.Name == "":
		return line.Errorf("# flags: %.40q is not a flag, which begins with two hyphens", flag.Value)
	case len(r.settings) == 0:
		return line.Errorf("# flags: cannot set --%.40s, because this simulator has no settings", flag.Name)
	case !slices.Contains(r.settings, flag.Name):
		return line.Errorf("# flags: cannot set --%.40s, only --%s", flag.Name, strings.Join(r.settings, ", --"))
	case valueOf(flags, flag) == "":
		return line.Errorf("# flags: --%s needs a value", flag.Name)
	}
	return nil
}

// valueOf returns the value of a flag in a trace. A switch needs none.
func valueOf(flags *pflag.FlagSet, flag exercises.Flag) string {
	if flag.Value == "" {
		return flags.Lookup(flag.Name).NoOptDefVal
	}
	return flag.Value
}

// lastValue returns the value that a trace gives to a flag in its plain spelling, or "".
func lastValue(flags *pflag.FlagSet, inTrace []exercises.Flag, name string) string {
	for _, flag := range slices.Backward(inTrace) {
		if flag.Name == name {
			return human.SyntaxOf(flags.Lookup(name)).Normalize(valueOf(flags, flag))
		}
	}
	return ""
}

// alternativeFlags maps a flag to the one that says the same in another way, and so replaces it.
var alternativeFlags = map[string]string{"holes": "size", "size": "holes"}

// withoutOverridden leaves out the flags that the command line has too. If the command line chooses an algorithm, it
// also leaves out those that the trace has for another one.
func (r traceFlagRules) withoutOverridden(flags *pflag.FlagSet, inTrace []exercises.Flag) []exercises.Flag {
	chosen := ""
	if flags.Changed(r.algorithm) {
		chosen, _ = flags.GetString(r.algorithm)
	}
	intended := lastValue(flags, inTrace, r.algorithm)
	compares := comparesDisciplines(flags, inTrace)

	return slices.DeleteFunc(slices.Clone(inTrace), func(flag exercises.Flag) bool {
		switch {
		case flags.Changed(flag.Name), flags.Changed(alternativeFlags[flag.Name]):
			return true
		case flag.Name == "priority-quantum" && flags.Changed("quantum") && !compares:
			return true
		case chosen == "":
			return false
		case !compares && !r.applies(flag.Name, chosen):
			return true
		}
		return intended != "" && intended != chosen && !slices.Contains(r.ofProblem, flag.Name)
	})
}

// comparesDisciplines reports whether the command line, or else the trace, asks for --compare.
func comparesDisciplines(flags *pflag.FlagSet, inTrace []exercises.Flag) bool {
	if flags.Changed("compare") {
		compare, _ := flags.GetBool("compare")
		return compare
	}
	return human.IsOn(lastValue(flags, inTrace, "compare"))
}

// withPriorityQuantum keeps a quantum for priority in a comparison, if it was given for priority: both stand on the
// command line, or both in the trace. It puts that quantum among the trace's flags as --priority-quantum.
func withPriorityQuantum(flags *pflag.FlagSet, inTrace []exercises.Flag) []exercises.Flag {
	const priority = string(discipline.Priority)
	if !comparesDisciplines(flags, inTrace) {
		return inTrace
	}

	if chosen, _ := flags.GetString("discipline"); chosen == priority && flags.Changed("quantum") {
		return append(inTrace, exercises.Flag{Name: "priority-quantum", Value: flags.Lookup("quantum").Value.String()})
	}
	quantum := lastValue(flags, inTrace, "quantum")
	if quantum != "" && lastValue(flags, inTrace, "discipline") == priority &&
		lastValue(flags, inTrace, "priority-quantum") == "" {
		return append(inTrace, exercises.Flag{Name: "priority-quantum", Value: quantum})
	}
	return inTrace
}

// ownedBy returns a function for traceFlagRules.applies. A setting that is not in owners applies to every algorithm.
func ownedBy[Name ~string](owners map[string][]Name) func(setting, algorithm string) bool {
	return func(setting, algorithm string) bool {
		names, ok := owners[setting]
		return !ok || slices.Contains(names, Name(algorithm))
	}
}

// changedSettings returns the settings that the command line or the trace has given.
func (r traceFlagRules) changedSettings(flags *pflag.FlagSet) map[string]string {
	values := map[string]string{}
	for _, name := range r.settings {
		if flags.Changed(name) {
			values[name] = flags.Lookup(name).Value.String()
		}
	}
	return values
}
