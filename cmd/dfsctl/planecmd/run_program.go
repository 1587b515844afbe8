package planecmd

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/net/fault"
	"dfs/sched/control"
	"dfs/sched/plane"
	"dfs/sched/runner/wasmref"
)

// readProgram reads the program to run. Of a WebAssembly module that is too large for the log, it returns only the
// beginning: see referToModule.
func readProgram(ctx context.Context, path string) ([]byte, error) {
	b, err := cli.AwaitRead(ctx, func() ([]byte, error) { return readAtMost(path, plane.ProgramMax+1) })
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil, fault.New("run", fault.NotExist, "%s does not exist", cli.Printable(path))
	case err != nil:
		return nil, fault.WrapKind("run", fault.Other, err)
	case len(b) == 0:
		return nil, fault.New("run", fault.Invalid, "%s is empty", path)
	case len(b) > plane.ProgramMax && !isModule(b):
		return nil, tooLargeError(path, b)
	}
	return b, nil
}

func tooLargeError(path string, program []byte) error {
	name := cli.ShellQuote("./" + filepath.Base(path))
	command := "-- python3 " + name
	switch {
	case isModule(program):
		command = name
	case bytes.HasPrefix(program, []byte("#!")), bytes.HasPrefix(program, []byte(elfMagic)):
		command = "-- " + name
	case hasShellSuffix(path):
		command = "-- bash " + name
	}

	err := fault.New("run", fault.TooBig, "%s: a program may have at most %d bytes", path, plane.ProgramMax)
	return cli.Hint(err, "put it on the drive, and run it there, such as: dfsctl run %s", command)
}

func isModule(program []byte) bool { return bytes.HasPrefix(program, []byte(wasmref.Magic)) }

// readHead returns the beginning of a regular file, or nil. It leaves pipes alone, whose bytes are meant for others.
func readHead(name string, size int64) []byte {
	if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	head, _ := readAtMost(name, size) // the task reports a file that cannot be read
	return head
}

func readAtMost(name string, size int64) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, size))
}

func fileChecksum(name string) (sum [sha256.Size]byte, err error) {
	f, err := os.Open(name)
	if err != nil {
		return sum, err
	}
	defer f.Close()

	hash := sha256.New()
	_, err = io.Copy(hash, f)
	hash.Sum(sum[:0])
	return sum, err
}

// namesModule reports whether the first word of a command line is a module on the drive. No kernel can start that, so
// it is submitted as a program.
func (x *SubcommandFactory) namesModule(word string) bool {
	isPath := filepath.Base(word) != word || strings.HasSuffix(word, ".wasm")
	return isPath && x.isOnDrive(word) && isModule(readHead(word, int64(len(wasmref.Magic))))
}

// referToModule returns a reference in place of a module that is too large for the log. It returns other programs
// unchanged. It comes after all that selects the peer.
func (x *SubcommandFactory) referToModule(c *cobra.Command, file string, program []byte) ([]byte, error) {
	if len(program) <= plane.ProgramMax {
		return program, nil
	}
	target, err := filepath.EvalSymlinks(file)
	if err != nil || !x.isOnDrive(target) {
		return nil, tooLargeError(file, program)
	}

	path, err := x.pathOnDrive(c, &control.TaskAsk{}, target)
	if err != nil {
		return nil, err
	}
	sum, err := cli.AwaitRead(c.Context(), func() ([sha256.Size]byte, error) { return fileChecksum(target) })
	return wasmref.Reference{Path: path, Sum: sum}.Encode(), fault.Wrap("run", err)
}

// modulePath returns the path on the drive to which a program refers, or "".
func modulePath(program []byte) string {
	if ref, ok := wasmref.Decode(program); ok {
		return ref.Path
	}
	return ""
}

// showLargeProgram gives the drive to a task that would otherwise not find its program there. file is the path of the
// program on the drive, or "" if req contains the program. All other paths of req must be set.
func showLargeProgram(req *control.TaskAsk, file string) {
	if file == "" || req.Dir != "" || req.Out != "" || len(req.Inputs) > 0 {
		return
	}
	req.Inputs = []string{file}
	req.Env = slices.Concat(req.Env, plane.RunOptions{TemporaryDir: true}.Variables(nil))
}

const elfMagic = "\x7fELF"

// namesLargeBinary reports whether a file is a compiled program on the drive that is too large for the log. It is
// submitted as a command.
func (x *SubcommandFactory) namesLargeBinary(file string) bool {
	head := readHead(file, plane.ProgramMax+1)
	if len(head) <= plane.ProgramMax || !bytes.HasPrefix(head, []byte(elfMagic)) {
		return false
	}
	target, err := filepath.EvalSymlinks(file)
	return err == nil && x.isOnDrive(file) && x.isOnDrive(target)
}

// locateBinary replaces the first word of the command with the path under which the task finds that file. It returns
// the path on the drive. It comes after all that selects the peer.
func (x *SubcommandFactory) locateBinary(c *cobra.Command, req *control.TaskAsk) (string, error) {
	binary, err := x.pathOnDrive(c, req, req.Command[0])
	if err != nil {
		return "", err
	}

	name := filepath.ToSlash(req.Command[0])
	if req.Dir == "" || path.Join(".", req.Dir, name) != path.Join(".", binary) {
		name = path.Join(req.Mount, binary)
	} else if !strings.Contains(name, "/") {
		name = "./" + name
	}
	req.Command = slices.Concat([]string{name}, req.Command[1:])
	return binary, nil
}

func hasShellSuffix(name string) bool {
	return slices.Contains([]string{".sh", ".bash"}, strings.ToLower(filepath.Ext(name))) || hasSlurmSuffix(name)
}

func hasSlurmSuffix(name string) bool {
	return slices.Contains([]string{".slurm", ".sbatch"}, strings.ToLower(filepath.Ext(name)))
}

// addShebang lets bash run a shell script without a #! line, as a shell does. It returns a note if it has added one,
// because the numbers in bash's messages then count the new line. It also drops a byte order mark, which hides a #!.
func addShebang(req *control.TaskAsk) (note string) {
	const shebang = "#!/usr/bin/env bash"
	text := bytes.TrimPrefix(req.Program, []byte("\ufeff"))
	hasChosenLanguage := req.Function != "" || (req.Runtime != "" && req.Runtime != "auto" && req.Runtime != "native")
	isText := len(text) > 0 && bytes.IndexByte(text[:min(len(text), 80)], 0) < 0 // as bash decides it
	if !hasShellSuffix(req.Name) || hasChosenLanguage || !isText {
		return ""
	}
	if bytes.HasPrefix(text, []byte("#!")) {
		req.Program = text
		return ""
	}

	req.Program = append([]byte(shebang+"\n"), text...)
	return cli.Printable(req.Name) + " has no #! line, so it runs with a new first line: " + shebang
}
