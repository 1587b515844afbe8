package planecmd

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
	"dfs/sched/plane"
)

// taskFlags holds the flags that describe a task. Most flags set a field of the draft directly.
type taskFlags struct {
	taskDraft
	parsers []func() error // parsers of the flags that were added as text
}

func (f *taskFlags) register(c *cobra.Command) {
	flags := c.Flags()
	req := &f.req
	flags.StringVar(&req.Function, "function", "",
		"call this function of PROGRAM, and print its result last, as JSON")
	f.addTextFlag(flags, "args", "[]", "the function's arguments, as a JSON array", func(text string) error {
		req.Args = json.RawMessage(text)
		if !json.Valid(req.Args) || !strings.HasPrefix(strings.TrimSpace(text), "[") {
			return fault.New("run", fault.Invalid, "--args is a JSON array, such as '[5, \"five\"]'")
		}
		return nil
	})

	flags.StringVar(&req.Label, "name", "", "label in task lists (default: the program's name)")
	flags.StringVar(&req.Runtime, "runtime", "auto",
		strings.Join(plane.Runtimes, ", ")+"; auto goes by the #! line or file name, or else uses python3")
	flags.Int64Var(&req.Priority, "priority", 0, "higher values run first")
	f.addTextFlag(flags, "estimate", "",
		"expected run time for sjf scheduling, such as 10s (default: the "+
			"previous run time)", parseInto(&req.Estimate, parseOptionalDuration))
	flags.Uint64Var(&req.Retries, "retries", 0, "number of retries after a failure, with backoff")
	f.addTextFlag(flags, "max-failures", "", maxFailuresUsage, parseInto(&req.MaxFailures, parseMaxFailures))
	f.addTextFlag(flags, "timeout", "", "run time limit; exit code 124 if exceeded (default: none)",
		parseInto(&req.Timeout, parseOptionalDuration))
	f.addTextFlag(flags, "grace", "", "delay before SIGKILL, after SIGTERM or the program's exit (default: 10s)",
		func(text string) error {
			d, err := parseOptionalDuration(text)
			req.Grace = d
			if d == 0 {
				req.Grace = -1
			}
			return err
		})

	f.addTextFlag(flags, "cpu", "", "CPU time limit (default: none)",
		parseInto(&req.CPU, parseOptionalDuration))
	f.addTextFlag(flags, "cpus", "",
		"CPUs on one machine; sets DFS_CPUS and, if given, OMP_NUM_THREADS (default: 1)",
		parseInto(&req.CPUs, parseCPUs))
	f.addTextFlag(flags, "gpus", "", "NVIDIA cards on one machine, such as 1 or a100:2; implies --no-sandbox",
		f.parseGPUs)
	f.addTextFlag(flags, "memory", "", "memory to reserve and limit, such as 2G (default: 512M, not reserved)",
		func(text string) (err error) {
			f.isMemoryBare = lacksUnit(text)
			req.Memory, err = human.ParseSize(text)
			return err
		})
	f.addTextFlag(flags, "output", "", "output size limit (default: 64M)",
		parseInto(&req.Output, human.ParseSize))

	human.Keyword.ApplyTo(flags, "runtime")
	human.Duration.ApplyTo(flags, "estimate", "grace")
	human.Timeout.ApplyTo(flags, "timeout", "cpu")
	human.Size.ApplyTo(flags, "memory", "output")

	flags.BoolVar(&req.Network, "network", false, "allow network access")
	flags.BoolVar(&req.NoSandbox, "no-sandbox", false, "run as an ordinary process, on a machine that allows it")
	flags.BoolVar(&f.keepsSandbox, "sandbox", false, "keep a Slurm script in the sandbox")
	f.parsers = append(f.parsers, func() error {
		f.keepsSandbox = f.keepsSandbox || (flags.Changed("no-sandbox") && !req.NoSandbox)
		return nil
	})
	flags.StringVar(&req.Peer, "peer", "",
		"run on this peer, waiting while it is offline")
	flags.BoolVar(&req.Once, "at-most-once", false, "fail instead of restarting if the peer is lost")
	flags.BoolVar(&req.Confidential, "confidential", false,
		"run on this peer, hiding program and arguments from other peers")
	f.addDependencyFlags(flags)
	flags.StringVar(&f.paths.logFile, "log", "",
		"append all output to this file on the drive; %j is the task's ID, %x its name; with --array, {} or %a "+
			"is the number, %A the first ID")
	flags.StringVar(&f.paths.outDir, "out", "",
		"directory on the drive to which $DFS_OUT is moved on success, replacing files of the same name; takes the "+
			"placeholders of --log")
	flags.StringArrayVar(&f.paths.inputs, "input", nil,
		"path on the drive that the task reads; peers that store it are preferred")

	claims := flags.StringSlice("claim", nil, "NAME=NUMBER of bank resources to hold while running")
	f.parsers = append(f.parsers, func() (err error) {
		if len(*claims) > 0 {
			req.Claims, err = parseAmounts(human.JoinNumbers(*claims))
		}
		return err
	})

	f.addTextFlag(flags, "array", "",
		"one task per number (DFS_INDEX), such as 1-100, 2,5,7 or 10-20:2; 1-100%4 runs at "+
			"most 4 at once", parseInto(&req.Array, parseArray))
	cached := flags.Bool("cached", false,
		"reuse the result of the same program, arguments and inputs; =false: never (default: only if "+
			"certainly identical)")
	f.parsers = append(f.parsers, func() error {
		if flags.Changed("cached") {
			req.Cached = cached
		}
		return nil
	})

	flags.StringVar(&req.Key, "key", "", "idempotency key: submit nothing if it was used before")
	flags.StringArrayVar(&req.Env, "env", nil, "set NAME=VALUE in the environment; NAME alone passes your value")
}

// addDependencyFlags adds --after, --after-batch and --after-any. pflag's own lists would drop all ids after the first
// line.
func (f *taskFlags) addDependencyFlags(flags *pflag.FlagSet) {
	after := flags.StringArray("after", nil, "IDs of tasks that must succeed first")
	afterBatch := flags.StringArray("after-batch", nil,
		"ID of a task whose whole batch must succeed first")
	afterAny := flags.StringArray("after-any", nil, "ID of a task whose whole batch must end first, with any result")

	f.parsers = append(f.parsers, func() (err error) {
		f.req.After, err = splitTaskIDs("--after", *after)
		if err == nil {
			f.req.AfterBatch, err = splitTaskIDs("--after-batch", *afterBatch)
		}
		if err == nil {
			f.req.AfterAny, err = splitTaskIDs("--after-any", *afterAny)
		}
		return err
	})
}

// takeLooseTaskIDs moves the ids that stand before the program into the only --after* flag, and returns the other
// arguments. A shell leaves them there for --after-batch $IDS without quotes. A number that names a file is a program.
func takeLooseTaskIDs(c *cobra.Command) ([]string, error) {
	flags := c.Flags()
	words := cli.Arguments(c)
	count := slices.IndexFunc(words, func(word string) bool {
		_, numberErr := strconv.ParseUint(word, 10, 64)
		info, statErr := os.Stat(word)
		return numberErr != nil || (statErr == nil && !info.IsDir())
	})

	names := slices.DeleteFunc([]string{"after", "after-batch", "after-any"},
		func(name string) bool { return !flags.Changed(name) })
	if count == 0 || len(names) == 0 {
		return flags.Args(), nil
	}

	name := names[len(names)-1]
	if count < 0 || slices.Equal(words[count:], []string{"--"}) {
		return nil, refusal("want a PROGRAM, or -- and a COMMAND, after the ids of --%s", name)
	}
	if len(names) > 1 {
		return nil, cli.Hint(refusal("%s may belong to --%s or to --%s", words[0], names[0], name),
			`put the ids of each flag in quotes, as in --after-batch "$IDS"`)
	}

	if err := flags.Set(name, strings.Join(words[:count], ",")); err != nil {
		return nil, err
	}
	err := flags.Parse(words[count:]) // it finds the new place of "--"
	return flags.Args(), err
}

// splitTaskIDs returns the ids in the values of a flag, which are lists with commas, spaces or lines. It refuses an
// empty id, which a script passes after a failed submission. Without quotes, the flag then takes the next flag or "--".
func splitTaskIDs(flag string, lists []string) (ids []string, err error) {
	for _, list := range lists {
		for part := range strings.SplitSeq(list, ",") {
			if strings.TrimSpace(part) == "" || strings.HasPrefix(part, "-") {
				return nil, cli.Hint(fault.New("run", fault.Invalid, "%s %q has an empty id", flag, list),
					"check that the earlier tasks were submitted: dfsctl task list")
			}
			ids = append(ids, strings.Fields(part)...)
		}
	}
	return ids, nil
}

// addTextFlag adds a flag whose value must be parsed, such as a duration. If cobra parsed the value, a bad value would
// give exit code 2, which the task's program may use too. So cobra stores only the string. draft later calls
// set to parse it, and a bad value gives exitRunFailed.
func (f *taskFlags) addTextFlag(s *pflag.FlagSet, name, defaultValue, usage string, set func(text string) error) {
	text := s.String(name, defaultValue, usage)
	f.parsers = append(f.parsers, func() error {
		if *text == "" && defaultValue == "" { // the flag was not given
			return nil
		}
		return set(*text)
	})
}

// parseInto returns a function that stores the result of parse.
func parseInto[T any](to *T, parse func(string) (T, error)) func(string) error {
	return func(text string) (err error) {
		*to, err = parse(text)
		return err
	}
}

// draft returns the task that the flags and args describe. After "--", args is a command line. Otherwise args[0] is a
// program file, followed by its arguments.
func (f *taskFlags) draft(c *cobra.Command, args []string) (*taskDraft, error) {
	for _, parse := range f.parsers {
		if err := parse(); err != nil {
			return nil, err
		}
	}

	d := f.taskDraft
	d.req.Command = args
	if c.ArgsLenAtDash() == 0 {
		return &d, nil
	}

	if args[0] == "" {
		return nil, fault.New("run", fault.NotExist, "the name of the program is empty")
	}
	d.file = args[0]
	d.req.Command = args[1:]
	return &d, nil
}

// hintAsCommand advises to run args as a command line, if args[0] is no file and begins with a bare name: the user may
// have meant a program such as ls, or a line for the shell such as 'echo hi'.
func hintAsCommand(c *cobra.Command, err error, args []string) error {
	program := args[0]
	if end := strings.IndexAny(program, " \t\n;|&<>"); end > 0 {
		program = program[:end]
	}
	if !errors.Is(err, fault.NotExist) || filepath.Base(program) != program {
		return err
	}

	if program != args[0] {
		if each, _ := c.Flags().GetBool("each"); each { // a shell would run the inputs as code
			return cli.Hint(err, "give the command without quotes, as in: dfsctl run --each -- gzip {} ::: *.txt")
		}
		info, statErr := os.Stat(program)
		isScript := statErr == nil && info.Mode().IsRegular() && filepath.Ext(program) != ""
		if isScript && !strings.ContainsAny(args[0], ";|&<>$") { // a shell would not find it
			return cli.Hint(err, "give %s and its arguments without quotes around them all", cli.ShellQuote(program))
		}

		line := args[0]
		for _, arg := range args[1:] {
			line += " " + cli.ShellQuote(arg)
		}
		args = []string{"sh", "-c", line}
	}
	return cli.Hint(err, "%s", cli.CorrectedCommand(c, c.CommandPath(), append([]string{"--"}, args...)...))
}

const maxFailuresUsage = "cancel the batch's waiting tasks once this many have failed (default: no limit)"

// parseMaxFailures reads the flag --max-failures.
func parseMaxFailures(text string) (uint64, error) {
	n, err := strconv.ParseUint(human.StripSeparators(strings.TrimSpace(text)), 10, 31)
	if err != nil || n == 0 {
		return 0, fault.New("max-failures", fault.Invalid, "%q: write a number of tasks, from 1 on", text)
	}
	return n, nil
}

// parseCPUs reads the flag --cpus.
func parseCPUs(text string) (uint64, error) {
	n, err := strconv.ParseUint(human.StripSeparators(strings.TrimSpace(text)), 10, 64)
	if err != nil || n == 0 || n > plane.CPUsMax {
		return 0, fault.New("cpus", fault.Invalid, "%q: write a whole number from 1 to %d; --cpu limits CPU time", text,
			plane.CPUsMax)
	}
	return n, nil
}
