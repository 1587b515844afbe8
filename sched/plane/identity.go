package plane

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Identity is the user as whom a task runs. In the log it has the numbers of the drive, like the owners of files.
type Identity struct {
	UID, GID uint32
	Groups   []uint32 // further groups, at most GroupsMax
}

// GroupsMax is the number of further groups that a task can have.
const GroupsMax = 64

// RunOptions say how a peer runs a task. They were added after the first release, whose peers cannot decode a Spec with
// more fields. So the options are stored as environment variables in Spec.Env. A peer of the first release just passes
// these variables on to the program.
type RunOptions struct {
	As    *Identity     // nil: the user of the daemon
	Grace time.Duration // between TERM and KILL; 0: the usual time
	Umask *uint32       // nil: that of the daemon
	Peer  string        // the peer that the submitter has chosen, and for which the task waits; "": none
	Batch BatchName
	Notes bool // the runner may add notes for people to the standard error of the task

	OpenFiles FileLimit // that of the submitter; zero: the usual one. Since level.Level28, see DropFileLimits

	OneStream bool // the program's standard error is its standard output, so that their lines stay in order

	WatchStdin bool // the submitter has input that it does not send, and asks for Ending.Stdin

	TemporaryDir bool // Spec.Reads only leads to the program, so the task does not work there

	HomeFlag string // the flag that would pass the submitter's home to the task; "": that home is not on the drive

	WhyStarlark string // why a script runs as Starlark although its submitter has not asked for that
	Script      string // the file of the program: a path on the drive, or relative to Spec.Dir; "": it is elsewhere
}

// FileLimit is a limit on open files, and the value to which a program may raise it.
type FileLimit struct{ Soft, Hard uint64 }

// NoPython begins the WhyStarlark of a script that is probably Python.
const NoPython = "no peer that may run it has python3 and a sandbox"

// BatchName is common to the tasks that one command has submitted, in however many ops. The zero value is none.
type BatchName struct {
	Random uint64
	Size   int // number of the tasks
}

const (
	optionAs     = "DFS_TASK_AS="
	optionPeer   = "DFS_TASK_PEER="
	optionGrace  = "DFS_TASK_GRACE="
	optionUmask  = "DFS_TASK_UMASK="
	optionBatch  = "DFS_TASK_BATCH="
	optionNotes  = "DFS_TASK_NOTES=1"
	optionWhy    = "DFS_TASK_WHY_STARLARK="
	optionScript = "DFS_TASK_SCRIPT="
	optionJoined = "DFS_TASK_ONE_STREAM=1"
	optionHome   = "DFS_TASK_HOME_FLAG="
	optionTemp   = "DFS_TASK_TEMPORARY_DIR=1"
	optionWatch  = "DFS_TASK_WATCH_STDIN=1"
	optionFiles  = "DFS_TASK_OPEN_FILES="
)

func isRunOption(v string) bool {
	name := v[:strings.IndexByte(v, '=')+1]
	return name == optionAs || name == optionGrace || name == optionUmask || name == optionBatch ||
		name == optionWhy || name == optionPeer || name == optionScript || v == optionNotes || v == optionJoined ||
		v == optionTemp || v == optionWatch || name == optionHome || name == optionFiles
}

// Variables returns env with the options added. It first removes any options that env already has, so that a user
// cannot choose another identity with --env.
func (opts RunOptions) Variables(env []string) []string {
	env = slices.DeleteFunc(slices.Clone(env), isRunOption)

	if opts.As != nil {
		numbers := fmt.Sprintf("%d:%d", opts.As.UID, opts.As.GID)
		for _, g := range opts.As.Groups[:min(len(opts.As.Groups), GroupsMax)] {
			numbers += ":" + strconv.FormatUint(uint64(g), 10)
		}
		env = append(env, optionAs+numbers)
	}

	if opts.Peer != "" {
		env = append(env, optionPeer+opts.Peer)
	}
	if opts.Grace != 0 {
		env = append(env, optionGrace+opts.Grace.String())
	}
	if opts.Umask != nil {
		env = append(env, fmt.Sprintf("%s%o", optionUmask, *opts.Umask))
	}
	if opts.OpenFiles != (FileLimit{}) {
		env = append(env, fmt.Sprintf("%s%d/%d", optionFiles, opts.OpenFiles.Soft, opts.OpenFiles.Hard))
	}

	if opts.Batch.Size > 0 {
		env = append(env, fmt.Sprintf("%s%x/%d", optionBatch, opts.Batch.Random, opts.Batch.Size))
	}
	if opts.WhyStarlark != "" {
		env = append(env, optionWhy+opts.WhyStarlark)
	}
	if opts.Script != "" {
		env = append(env, optionScript+opts.Script)
	}
	if opts.HomeFlag != "" {
		env = append(env, optionHome+opts.HomeFlag)
	}
	if opts.Notes {
		env = append(env, optionNotes)
	}
	if opts.OneStream {
		env = append(env, optionJoined)
	}
	if opts.TemporaryDir {
		env = append(env, optionTemp)
	}
	if opts.WatchStdin {
		env = append(env, optionWatch)
	}

	return env
}

// RunOptions splits s.Env into the options and the variables for the program.
func (s *Spec) RunOptions() (opts RunOptions, env []string) { return SplitOptions(s.Env) }

// SplitOptions is the inverse of RunOptions.Variables.
func SplitOptions(variables []string) (opts RunOptions, env []string) {
	for _, v := range variables {
		if text, ok := strings.CutPrefix(v, optionAs); ok {
			opts.As = parseIdentity(text)
		} else if text, ok := strings.CutPrefix(v, optionPeer); ok && len(text) <= OwnerMax {
			opts.Peer = text
		} else if text, ok := strings.CutPrefix(v, optionGrace); ok {
			opts.Grace, _ = time.ParseDuration(text) // an error: the usual time
		} else if text, ok := strings.CutPrefix(v, optionUmask); ok {
			if mask, err := strconv.ParseUint(text, 8, 9); err == nil {
				opts.Umask = new(uint32(mask))
			}
		} else if text, ok := strings.CutPrefix(v, optionFiles); ok {
			var limit FileLimit
			if _, err := fmt.Sscanf(text, "%d/%d", &limit.Soft, &limit.Hard); err == nil {
				opts.OpenFiles = limit
			}
		} else if text, ok := strings.CutPrefix(v, optionBatch); ok {
			_, _ = fmt.Sscanf(text, "%x/%d", &opts.Batch.Random, &opts.Batch.Size) // an error: no size, and so no batch
		} else if text, ok := strings.CutPrefix(v, optionWhy); ok {
			opts.WhyStarlark = text
		} else if text, ok := strings.CutPrefix(v, optionScript); ok {
			opts.Script = text
		} else if text, ok := strings.CutPrefix(v, optionHome); ok {
			opts.HomeFlag = text
		} else if v == optionNotes {
			opts.Notes = true
		} else if v == optionJoined {
			opts.OneStream = true
		} else if v == optionTemp {
			opts.TemporaryDir = true
		} else if v == optionWatch {
			opts.WatchStdin = true
		} else {
			env = append(env, v)
		}
	}
	return opts, env
}

// DropFileLimits removes RunOptions.OpenFiles from the tasks that op submits. Below level.Level28, some peers would
// ignore it, and a task's limit would depend on its peer.
func DropFileLimits(op Op) {
	for _, s := range specsOf(op) {
		s.Env = slices.DeleteFunc(slices.Clone(s.Env), func(v string) bool { return strings.HasPrefix(v, optionFiles) })
	}
}

// parseIdentity parses UID:GID:GROUP:... If text is malformed, parseIdentity returns the user nobody.
func parseIdentity(text string) *Identity {
	var numbers []uint32
	for f := range strings.SplitSeq(text, ":") {
		n, err := strconv.ParseUint(f, 10, 32)
		if err != nil {
			return &Identity{UID: nobody, GID: nobody}
		}
		numbers = append(numbers, uint32(n))
	}

	if len(numbers) < 2 || len(numbers) > 2+GroupsMax {
		return &Identity{UID: nobody, GID: nobody}
	}
	return &Identity{UID: numbers[0], GID: numbers[1], Groups: numbers[2:]}
}

// Renumbered returns i with other numbers, or nil for nil.
func (i *Identity) Renumbered(mapUser, mapGroup func(uint32) uint32) *Identity {
	if i == nil {
		return nil
	}
	renumbered := &Identity{UID: mapUser(i.UID), GID: mapGroup(i.GID)}
	for _, g := range i.Groups {
		renumbered.Groups = append(renumbered.Groups, mapGroup(g))
	}
	return renumbered
}
