package planecmd

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
	"dfs/sched/slurm"
)

// checkOptions refuses a task that would ignore an option, or read it otherwise than it was meant.
func (b *requestBuilder) checkOptions(d *taskDraft) error {
	for _, check := range []func(*taskDraft) error{
		b.checkFlagOrder, b.checkArgs, b.checkFunction, b.checkMemory, b.checkLogPattern, b.checkOutPattern,
		checkMaxFailures,
	} {
		if err := check(d); err != nil {
			return runError(err)
		}
	}
	return nil
}

func refusal(format string, args ...any) error {
	return fault.New("run", fault.Invalid, format, args...)
}

// withOption returns the user's command with another value of a flag, or the field to write in a batch file.
func (b *requestBuilder) withOption(d *taskDraft, name, value string) string {
	if d.line > 0 {
		return fmt.Sprintf("write %q: %q", name, value)
	}
	_ = b.cmd.Flags().Set(name, value) // these flags take any text
	return retypedCommand(b.cmd, cli.Arguments(b.cmd)...)
}

// retypedCommand returns the user's command with its present flags, and these arguments.
func retypedCommand(c *cobra.Command, args ...string) string {
	return cli.CorrectedCommand(c, c.CommandPath(), args...)
}

// checkFlagOrder refuses a flag behind the program that dfsctl has taken, although it may be the program's.
func (b *requestBuilder) checkFlagOrder(d *taskDraft) error {
	if d.line > 0 || d.file == "" || b.cmd.ArgsLenAtDash() == 0 {
		return nil
	}
	words := human.JoinUnits(b.cmd.Root(), os.Args[1:])
	flag, rest := flagBehindProgram(b.cmd, words, d)
	if flag == "" {
		return nil
	}

	forProgram := slices.Concat([]string{b.cmd.Root().Name()}, words[:rest], []string{"--"}, words[rest:])
	if dash := slices.Index(words, "--"); dash >= 0 {
		forProgram = slices.Delete(forProgram, dash+2, dash+3)
	}
	return cli.Hint(refusal("%s stands behind %s, so it may be meant for the program or for dfsctl", flag,
		cli.ShellQuote(d.file)), "for the program: %s; for dfsctl: %s", shellLine(forProgram),
		retypedCommand(b.cmd, cli.Arguments(b.cmd)...))
}

// flagBehindProgram returns the first ambiguous flag in words, the command line of dfsctl, and the index of the word
// after the program. A flag is for dfsctl if the program does not mention it, and if it is a flag of all commands or
// the program gets its arguments in another way.
func flagBehindProgram(c *cobra.Command, words []string, d *taskDraft) (name string, rest int) {
	end := slices.Index(words, "--")
	if end < 0 {
		end = len(words)
	}

	for i := 0; i < end; i++ {
		name, _, hasValue := strings.Cut(words[i], "=")
		if len(name) < 2 || name[0] != '-' {
			if words[i] == d.file {
				rest = i + 1 // the last one, because the first "run" may be the command
			}
			continue
		}

		flag := c.Flags().Lookup(name[2:])
		if name[1] != '-' {
			flag = c.Flags().ShorthandLookup(name[1:2])
			hasValue = len(words[i]) > 2
		}
		if flag == nil {
			continue
		}

		isForDfsctl := d.req.Function != "" || end < len(words) || c.InheritedFlags().Lookup(flag.Name) != nil
		if rest > 0 && (!isForDfsctl || mentionsFlag(d.req.Program, name)) {
			return name, rest
		}
		if !hasValue && flag.NoOptDefVal == "" {
			i++
		}
	}
	return "", 0
}

// mentionsFlag reports whether a program has a flag as a whole word. "built-in" does not mention -i.
func mentionsFlag(program []byte, flag string) bool {
	word := regexp.QuoteMeta(strings.ToValidUTF8(flag, ""))
	return regexp.MustCompile(`(^|[^\w-])` + word + `($|[^\w-])`).Match(program)
}

func shellLine(words []string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = cli.ShellQuote(word)
	}
	return strings.Join(quoted, " ")
}

// functionWithParameters matches the definitions at the top of a script that could take --args.
var functionWithParameters = regexp.MustCompile(`(?m)^def (\w+)\(\s*[^\s)]`)

// checkArgs refuses --args without --function. They are meant for a function if the script has a main or an only
// function that takes arguments, and otherwise for its command line.
func (b *requestBuilder) checkArgs(d *taskDraft) error {
	var args []json.RawMessage
	if d.req.Function != "" || json.Unmarshal(d.req.Args, &args) != nil || len(args) == 0 {
		return nil
	}
	err := refusal("--args needs --function")

	functions := functionWithParameters.FindAllSubmatch(d.req.Program, -1)
	for _, m := range functions {
		if name := string(m[1]); name == "main" || len(functions) == 1 {
			return cli.Hint(err, "%s", b.withOption(d, "function", name))
		}
	}
	if len(functions) > 0 {
		return cli.Hint(err, "%s", b.withOption(d, "function", "NAME"))
	}
	if d.line > 0 {
		return cli.Hint(err, `name a "function", or write the program's arguments into "command"`)
	}

	words := cli.Arguments(b.cmd)
	end := slices.IndexFunc(words, isSeparator)
	if end < 0 {
		end = len(words)
	}
	for i, arg := range args {
		text := string(arg)
		_ = json.Unmarshal(arg, &text) // only a string loses its quotes
		words = slices.Insert(words, end+i, text)
	}
	if !slices.Contains(words, "--") {
		words = slices.Insert(words, 1, "--")
	}
	b.cmd.Flag("args").Changed = false
	return cli.Hint(err, "%s", retypedCommand(b.cmd, words...))
}

// systemPython matches a #! line that starts the same interpreter as the runtime python3.
var systemPython = regexp.MustCompile(`^#! ?(/usr)?/bin/(env +)?python3?[ \t]*\r?\n`)

// checkFunction makes sure that --function is obeyed. A script with a #! line would run as a whole, so it gets the
// runtime python3 if that line asks for the same. Other programs that start by themselves are refused.
func (b *requestBuilder) checkFunction(d *taskDraft) error {
	req := &d.req
	isNative := slices.Contains([]string{"", "auto", "native"}, req.Runtime)
	hasShebang := bytes.HasPrefix(req.Program, []byte("#!"))
	startsItself := req.Program == nil || (isNative && (hasShebang || bytes.HasPrefix(req.Program, []byte(elfMagic))))
	if req.Function == "" || !startsItself {
		return nil
	}

	hasOwnPath := slices.ContainsFunc(req.Env, func(v string) bool { return strings.HasPrefix(v, "PATH=") })
	if systemPython.Match(req.Program) && !hasOwnPath {
		req.Runtime = "python3"
		return nil
	}

	firstLine, _, _ := bytes.Cut(req.Program, []byte("\n"))
	if hasShebang && bytes.Contains(firstLine, []byte("python")) {
		return cli.Hint(refusal("--function needs the peer's python3, and the #! line may start another Python"),
			"%s", b.withOption(d, "runtime", "python3"))
	}

	err := refusal("--function calls only functions of Python, Starlark and WebAssembly programs")
	words := cli.Arguments(b.cmd)
	switch {
	case d.line > 0:
		return cli.Hint(err, `name such a program in "file", or leave out "function" and "args"`)
	case req.Program == nil && startsPython(req) && len(req.Command) > 1 && strings.HasSuffix(req.Command[1], ".py"):
		words = slices.Concat(words[2:3], []string{"--"}, words[3:]) // after "--" and "python3"
	default:
		b.cmd.Flag("function").Changed = false
		b.cmd.Flag("args").Changed = false
	}
	return cli.Hint(err, "%s", retypedCommand(b.cmd, words...))
}

// checkMemory refuses a number of bytes that is too small for any task. Slurm reads it as megabytes.
func (b *requestBuilder) checkMemory(d *taskDraft) error {
	const gigabytesMax = 64 // a smaller number is too little in megabytes, too

	size := d.req.Memory
	if !d.isMemoryBare || size <= 0 || size >= 1<<20 {
		return nil
	}

	unit := "M"
	if size <= gigabytesMax {
		unit = "G"
	}
	return cli.Hint(refusal("--memory needs a unit; without one, the task would get only %d bytes", size),
		"%s", b.withOption(d, "memory", strconv.FormatInt(size, 10)+unit))
}

// lacksUnit reports whether a size ends with a digit.
func lacksUnit(size string) bool {
	size = strings.TrimSpace(size)
	return strings.TrimRight(size, "0123456789") != size
}

// slurmFilePattern matches the job's number, index, name, node or user in the file name of sbatch --output.
var slurmFilePattern = regexp.MustCompile(`%\d*[AajJxNu]`)

// outSymbol is like slurmFilePattern, but does not match the "%20a" of an address. A directory may well have that name.
var outSymbol = regexp.MustCompile(`%0?\d?[AajJxNu]`)

// checkLogPattern makes the symbols of sbatch work in --log.
func (b *requestBuilder) checkLogPattern(d *taskDraft) error {
	pattern, err := b.readPattern(d, "log", cmp.Or(d.paths.logFile, d.req.Log), slurmFilePattern)
	if pattern == "" {
		return err
	}

	d.req.LogMode.Patterns = true
	if d.paths.logFile != "" {
		d.paths.logFile = string(pattern)
	}
	return nil
}

// checkOutPattern makes the placeholders of --log work in --out.
func (b *requestBuilder) checkOutPattern(d *taskDraft) error {
	name := cmp.Or(d.paths.outDir, d.req.Out)
	pattern, err := b.readPattern(d, "out", name, outSymbol)
	if err != nil {
		return err
	}
	if pattern == "" && d.req.Array != nil && oneList.has(anyPlaceholder, name) {
		pattern = slurm.Quote(name)
	}
	if pattern == "" {
		return nil
	}

	d.req.OutPatterns = true
	if d.paths.outDir != "" {
		d.paths.outDir = string(pattern)
	} else {
		d.req.Out = string(pattern)
	}
	return nil
}

// readPattern returns the path of a flag as a pattern, or "" if it has none of the symbols. It refuses a part that has
// no value for this task, because tasks would share a file by mistake.
func (b *requestBuilder) readPattern(d *taskDraft, flag, name string, symbols *regexp.Regexp) (slurm.Pattern, error) {
	dir, rest := cutWorkDir(name)
	pattern := slurm.Pattern(rest)
	hasSymbols := symbols.MatchString(rest)

	if part, corrected := partWithoutValue(d, pattern, hasSymbols); part != "" {
		return "", cli.Hint(refusal("in --%s, %s has no value for this task", flag, part), "%s",
			b.withOption(d, flag, dir+corrected))
	}
	if !hasSymbols {
		return "", nil
	}
	if err := pattern.Check(); err != nil {
		return "", cli.Hint(refusal("--%s: %v", flag, err), "leave it out, or write a percent sign as %%%%")
	}
	return slurm.Quote(dir) + pattern, nil
}

// partWithoutValue returns the first such part of a name, or "". In corrected, a part that tells the tasks apart
// stands for each of them.
func partWithoutValue(d *taskDraft, name slurm.Pattern, hasSymbols bool) (part, corrected string) {
	isArray := d.req.Array != nil
	replacement := "%j"
	if d.isTemplate || isArray {
		replacement = "{#}"
	}

	if !isArray && hasSymbols && name.Has(slurm.Index) {
		part = "%a"
		name = slurm.Pattern(indexSymbol.ReplaceAllLiteralString(string(name), replacement))
	}
	corrected = braces.ReplaceAllStringFunc(string(name), func(form string) string {
		isIndex := isArray && (form == "{}" || form == "{#}")
		if d.isTemplate || isIndex || !oneList.has(anyPlaceholder, form) {
			return form
		}
		part = cmp.Or(part, form)
		return replacement
	})
	return part, corrected
}

var indexSymbol = regexp.MustCompile(`%\d*a`)

// checkMaxFailures refuses --max-failures for a single task, where --retries may be meant.
func checkMaxFailures(d *taskDraft) error {
	if d.req.MaxFailures == 0 || d.isTemplate || d.req.Array != nil || d.line > 0 {
		return nil
	}
	return cli.Hint(refusal("--max-failures needs --each or --array"), "--retries N repeats a task that fails")
}

// cutWorkDir divides a path after the name of the current directory, as from $PWD, which is never a pattern.
func cutWorkDir(name string) (dir, rest string) {
	if cwd, err := os.Getwd(); err == nil && strings.HasPrefix(name, cwd+string(os.PathSeparator)) {
		dir = cwd
	}
	return dir, name[len(dir):]
}
