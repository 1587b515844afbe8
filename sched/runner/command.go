package runner

import (
	"bytes"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// A task runs a copy of its script, with the text that was submitted. The command lines in this file let that copy
// believe that it is the original, Job.Path, so that it finds the files beside it.

// startPrelude lets python3 end in its usual way, in which it calls __del__, and writes the files that are still open.
const startPrelude = `import sys; names = {"PRELUDE": sys.argv[1]}; exec(sys.argv[1], names); ` +
	`sys.exit(names["main"](*sys.argv[2:]))`

// pythonCommand returns the command line for a Python script, without its arguments. originalPath may be "".
func pythonCommand(python []string, usesProtocol bool, copyPath, originalPath string) []string {
	return slices.Concat(python, []string{"-c", startPrelude, pythonPrelude, strconv.FormatBool(usesProtocol), copyPath,
		originalPath})
}

// These commands get the original as $0, and the copy as $1. The text is no argument, because ps would show it to all.
const (
	startShell = `eval "shift; $(command -p cat "$1" || echo exit 126)"`

	// bash lets a script set its call stack only if these variables came from the environment. Without the exit, the
	// status of eval would spring the script's ERR trap.
	startBash = `unset BASH_SOURCE BASH_LINENO FUNCNAME; BASH_SOURCE=("$0") BASH_LINENO=(0) FUNCNAME=(main); ` +
		`eval "shift; $(<"$1")"$'\n\nexit'`

	// Other interpreters cannot be told a name. They get the original if it is unchanged. $2 and $3 are the #! line.
	startOther = `if [ ! -e "$2" ]; then
	echo "$0 needs the interpreter \"$2\", and there is none that tasks can see:" \
		"correct its first line, or install the interpreter below /usr" >&2
	exit 127
elif command -p cmp -s "$0" "$1"; then
	_interpreter=$2 _option=$3; shift 3
	exec "$_interpreter" ${_option:+"$_option"} "$0" "$@"
fi
echo "note: $0 has changed since it was submitted, so its earlier text runs as $1" >&2
_copy=$1; shift 3
exec "$_copy" "$@"`

	// The linker looks for libraries beside the file that was executed.
	startCompiled = `if ! command -p cmp -s "$0" "$1"; then
	echo "note: $0 has changed since it was submitted, so its earlier version runs as $1" >&2
elif [ -x "$0" ]; then
	shift
	exec "$0" "$@"
fi
exec "$@"`
)

// knownShebang matches the #! lines of shells and of Python to which -c can be added. Its group is the interpreter.
var knownShebang = regexp.MustCompile(`^(?:\S*/env\s+(?:-S\s*(?:\w+=\S*\s+)*)?)?(?:\S*/)?` +
	`(python(?:3[.\d]*t?)?|(?:a|ba|da|k|mk|z)?sh)(?:[ \t]+(?:-[abd-ln-zA-Z]+|--login|pipefail))*$`)

// tracingOption matches the options with which a shell would print the commands above, and mark the script's own as
// nested.
var tracingOption = regexp.MustCompile(`\s-[a-zA-Z]*[xv]`)

// executableCommand returns the command line for a program that the kernel could start, without its arguments, and
// the variables that this line needs. originalPath may be "".
func executableCommand(program []byte, copyPath, originalPath string) (argv, env []string) {
	if originalPath == path.Base(originalPath) {
		originalPath = "./" + originalPath // as in a shell, so that the script can start itself
	}
	if originalPath != "" && bytes.HasPrefix(program, []byte("\x7fELF")) {
		return []string{"/bin/sh", "-c", startCompiled, originalPath, copyPath}, nil
	}

	firstLine, _, _ := bytes.Cut(program, []byte("\n"))
	line, isScript := strings.CutPrefix(string(firstLine), "#!")
	line = strings.Trim(line, " \t")
	if !isScript || !strings.Contains(line, "/") || strings.ContainsAny(line, "\r\x00") {
		return []string{copyPath}, nil
	}

	// The kernel splits the line only once.
	interpreter := line
	option := ""
	if i := strings.IndexAny(line, " \t"); i >= 0 {
		interpreter, option = line[:i], strings.TrimLeft(line[i:], " \t")
	}

	argv = []string{interpreter}
	if option == "-" || option == "--" { // it would make -c a file
		line = interpreter
	} else if option != "" {
		argv = append(argv, option)
	}

	shebangMatch := knownShebang.FindStringSubmatch(line)
	switch {
	case shebangMatch != nil && strings.HasPrefix(shebangMatch[1], "python"):
		return pythonCommand(argv, false, copyPath, originalPath), nil
	case originalPath == "":
		return []string{copyPath}, nil
	case shebangMatch == nil || tracingOption.MatchString(line) ||
		bytes.IndexByte(program, 0) >= 0: // eval cannot take an appended archive
		return []string{"/bin/sh", "-c", startOther, originalPath, copyPath, interpreter, option}, nil
	case shebangMatch[1] == "bash":
		return append(argv, "-c", startBash, originalPath, copyPath),
			[]string{"BASH_SOURCE=", "BASH_LINENO=", "FUNCNAME="}
	}
	return append(argv, "-c", startShell, originalPath, copyPath), nil
}
