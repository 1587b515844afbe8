package thumbnail

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"dfs/sched/runner/jail"
)

const (
	sandboxMemory  = 768 << 20
	sandboxTimeout = time.Minute
	exitNotFound   = 127 // the exit code for a missing program
)

// runSandboxed runs a program in the sandbox of tasks, without the drive and the network. Its only input is a copy of
// some ranges of a file. The output is nil if the program fails or exceeds a limit.
func runSandboxed(ctx context.Context, argv []string, file *io.SectionReader, spans []byteRange) ([]byte, error) {
	input, err := sealedCopy(file, spans)
	if err != nil {
		return nil, err
	}
	defer input.Close()

	output, writeEnd, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer output.Close()

	sandbox, err := startSandbox(argv, input, writeEnd)
	writeEnd.Close()
	if err != nil {
		return nil, err
	}

	timeoutCtx, cancel := context.WithTimeout(ctx, sandboxTimeout)
	defer cancel()
	defer context.AfterFunc(timeoutCtx, sandbox.Kill)()
	picture, err := io.ReadAll(io.LimitReader(output, readMax))
	output.Close() // a program that writes more fails
	switch result := sandbox.Wait(); {
	case result.Refused != "" && result.Code == exitNotFound:
		return nil, fmt.Errorf("%w: install %s", errCannotRun, argv[0])
	case result.Refused != "":
		return nil, fmt.Errorf("%w: %s", errCannotRun, result.Refused)
	case result.Code != 0:
		return nil, ctx.Err()
	}
	return picture, err
}

func startSandbox(argv []string, input, output *os.File) (*jail.Sandbox, error) {
	null, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	if err != nil {
		return nil, err
	}
	defer null.Close()
	spec := jail.Spec{
		Argv:               argv,
		ProgramEnvironment: jail.ProgramEnvironment{Env: []string{"PATH=" + jail.Path}, Dir: "/"},
		// Some codecs start threads for each processor.
		Memory:    sandboxMemory,
		Scratch:   1 << 20,
		Processes: 512,
	}
	if os.Getuid() == 0 {
		spec.As = &jail.Identity{UID: nobody, GID: nobody}
	}
	box, err := jail.Start(ownProgram, spec, jail.Pipes{Stdin: input, Stdout: output, Stderr: null})
	if err != nil { // the advice in err is for dfsd
		return nil, fmt.Errorf("%w: %s; run this server as a service, and see dfsd doctor", errCannotRun,
			cmp.Or(jail.SandboxMissing(ownProgram, false).Problem, err.Error()))
	}
	return box, nil
}

// sealedCopy returns a file in memory that nobody can change. It has holes outside the spans.
func sealedCopy(file *io.SectionReader, spans []byteRange) (*os.File, error) {
	fd, err := unix.MemfdCreate("input", unix.MFD_CLOEXEC|unix.MFD_ALLOW_SEALING)
	if err != nil {
		return nil, os.NewSyscallError("memfd_create", err)
	}
	sealed := os.NewFile(uintptr(fd), "input")
	buffer := make([]byte, 256<<10)
	err = sealed.Truncate(file.Size())
	for _, s := range spans {
		if err == nil {
			_, err = io.CopyBuffer(io.NewOffsetWriter(sealed, s.offset), io.NewSectionReader(file, s.offset, s.length),
				buffer)
		}
	}
	if err == nil {
		_, err = unix.FcntlInt(uintptr(fd), unix.F_ADD_SEALS, unix.F_SEAL_WRITE|unix.F_SEAL_GROW|unix.F_SEAL_SHRINK)
	}
	if err != nil {
		sealed.Close()
		return nil, err
	}
	return sealed, nil
}
