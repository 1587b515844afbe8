package slurm

import (
	"slices"
	"strings"
)

// threadsVariable is set by dfs for every job, but not by Slurm.
const threadsVariable = "OMP_NUM_THREADS"

// exportedVariables applies the value of srun's --export to the variables of its caller. Of two values of a variable in
// the result, the later counts.
func exportedVariables(caller []string, list string) []string {
	var all bool
	var names, assignments []string
	for _, item := range splitExportList(list) {
		switch {
		case strings.EqualFold(item, "ALL"):
			all = true
		case strings.EqualFold(item, "NONE"):
			return exportedVariables(caller, "")
		case strings.Contains(item, "="):
			assignments = append(assignments, item)
		default:
			names = append(names, item)
		}
	}

	if all {
		// As in Slurm, the caller's values overrule the list. The default of dfs must not, because Slurm has none.
		env := slices.Concat(assignments, caller)
		for _, v := range assignments {
			if strings.HasPrefix(v, threadsVariable+"=") {
				env = append(env, v)
			}
		}
		return env
	}

	env := slices.DeleteFunc(slices.Clone(caller), func(v string) bool {
		name, _, _ := strings.Cut(v, "=")
		return !isAlwaysExported(name) && !slices.Contains(names, name)
	})
	return append(env, assignments...)
}

// isAlwaysExported reports whether a variable belongs to Slurm or dfs, or is one that every task needs.
func isAlwaysExported(name string) bool {
	return strings.HasPrefix(name, "SLURM") || strings.HasPrefix(name, "DFS_") ||
		slices.Contains([]string{"PATH", "HOME", "TMPDIR", threadsVariable}, name)
}

// splitExportList splits list at the commas outside quotes. As in Slurm, the quotes stay.
func splitExportList(list string) (items []string) {
	var quote byte
	start := 0
	for i := range len(list) {
		switch c := list[i]; {
		case quote != 0:
			if c == quote {
				quote = 0
			}
		case c == '"' || c == '\'':
			quote = c
		case c == ',':
			items = append(items, list[start:i])
			start = i + 1
		}
	}
	return append(items, list[start:])
}
