package runner

import (
	"bytes"
	_ "embed"
	"errors"
	"io"
	"os"
	"path"
	"slices"
	"strings"

	"dfs/net/fault"
	"dfs/sched/runner/jail"
	"dfs/sched/runner/protocol"
)

//go:embed python.py
var pythonPrelude string

//go:embed pure.py
var purityChecker string

// Only the directories of the system are searched for python3. PATH may lead to the shim of a version manager, which
// takes a third of a second, and needs a home directory that the sandbox hides.
var pythonPaths = []string{"/usr/bin/python3", "/usr/local/bin/python3"}

func findPython() string {
	for _, file := range pythonPaths {
		f, err := os.Open(file)
		if err != nil {
			continue
		}
		magic := make([]byte, 2)
		_, err = io.ReadFull(f, magic)
		f.Close()
		if err == nil && string(magic) != "#!" {
			return file
		}
	}
	return ""
}

// isExecutable distinguishes programs that the kernel can start from Python source.
func isExecutable(program []byte) bool {
	return bytes.HasPrefix(program, []byte("#!")) || bytes.HasPrefix(program, []byte("\x7fELF")) ||
		bytes.HasPrefix(program, []byte("MZ"))
}

// runNative runs a command, a program with an interpreter line, or python3 in a sandbox.
func (r *Runner) runNative(p *Process) Outcome {
	job := &p.job
	refusal := func(reason string) Outcome { return Outcome{Cause: Refused, ExitCode: 1, Err: reason, Runtime: Native} }

	spec := jail.Spec{
		Argv:               job.Command,
		ProgramEnvironment: job.ProgramEnvironment,
		Network:            job.Network,
		Terminal:           job.Terminal != nil,
		Weaker:             job.Weaker,
		Memory:             job.Limits.Memory,
		Processes:          job.Limits.Processes,
		CPUs:               job.CPUs,
	}
	spec.OnLinger = p.beginLinger
	spec.Binds = slices.Clone(job.Binds)
	if r.opts.Further != nil && !job.NoSandbox {
		spec.Further = r.opts.Further()
	}

	spec.Name = safeFileName(job.Name)
	spec.Program = job.Program
	copyPath := jail.ProgramPath(spec.Name)
	if job.NoSandbox || (job.Trusted && r.noNamespaces && job.As == nil) {
		newDir := newAttemptDir
		if job.NoSandbox {
			newDir = r.newDirectDir
		}
		dir, remove, err := newDir(&spec)
		if err != nil {
			return refusal(fault.Text(err))
		}
		defer remove()
		copyPath = dir.programPath(spec.Name)
	}

	if job.Trusted && r.trustedNote != "" && !job.NoSandbox {
		p.note("this task runs " + r.trustedNote)
	}

	spec.Env = append([]string{"PATH=" + jail.Path, "HOME=" + spec.Home(), "LANG=C.UTF-8", "TMPDIR=" + spec.TempDir(),
		"DFS_TASK=" + job.ID}, job.Env...)
	switch {
	case job.Program == nil:
	case job.Runtime != Python && isExecutable(job.Program):
		argv, env := executableCommand(job.Program, copyPath, job.Path)
		spec.Argv = append(argv, job.Command...)
		spec.Env = append(spec.Env, env...)
	case r.python == "":
		return refusal(r.missingReason(Python))
	default:
		spec.Talk = true
		spec.Argv = append(pythonCommand([]string{r.python, "-B"}, true, copyPath, job.Path), job.Command...)
	}

	if job.Slurm {
		if err := p.addSlurmCommands(&spec, r.opts.Binary); err != nil {
			return refusal(fault.Text(err))
		}
	}

	if job.NoSandbox {
		if err := attemptDir(spec.Bare).handOver(job.As); err != nil {
			return refusal("prepare the task's directory: " + fault.Text(err))
		}
	}

	streams := &sandboxStdio{process: p}
	defer streams.close()
	pipes, conn, err := streams.open(spec.Talk)
	if err != nil {
		return refusal(fault.Text(err))
	}

	sandbox, err := jail.Start(r.opts.Binary, spec, pipes)
	streams.closeChildFiles()
	if err != nil {
		return refusal(fault.Text(err))
	}

	p.attach(sandboxProcessAdapter{sandbox})
	var report *protocol.DoneReport
	if conn != nil {
		go func() { // ends a call whose program has gone
			sandbox.Wait()
			p.cancelCalls()
			streams.limitWaits()
		}()
		if report, err = p.talkToPython(conn); err != nil && !errors.Is(err, io.EOF) {
			sandbox.Kill()
		}
	}

	exit := sandbox.Wait()
	p.detach()
	streams.limitWaits()
	streams.drain()

	out := sandboxOutcome(p, exit, report)
	if out.Evicted {
		p.note("the machine is out of memory; --memory reserves some for a task")
	}
	if out.ExitCode != 0 && out.Cause != Refused {
		out.Signal = exit.Signal
		explainLimits(&out, &spec, exit, string(p.lastOutput))
	}

	p.noteSandboxRefusal(out)
	p.noteKilledProcesses(exit)
	p.lost = lostFiles{inHome: exit.LostInHome, inDir: exit.LostInDir}

	if protocolOutcome, ok := protocolErrorOutcome(err); ok {
		out = protocolOutcome
	}
	out.Runtime = Native
	out.ReadStdin = streams.readStdin()
	out.MemoryPeak = exit.Peak
	out.Repeatable = job.Reusable && report != nil && report.Same && out.Cause == Exited
	return out
}

// sandboxOutcome derives the Outcome from the end of the sandbox and, for python3, from the program's own report.
func sandboxOutcome(p *Process, exit jail.ExitInfo, report *protocol.DoneReport) Outcome {
	switch {
	case exit.Refused != "":
		return Outcome{Cause: Refused, ExitCode: max(exit.Code, 1), Err: exit.Refused}
	case exit.Evicted:
		return Outcome{Cause: OutOfMemory, ExitCode: 137, Err: evictedText, Evicted: true}
	case exit.OutOfMemory: // also after exit code 0, because a shell ignores most failures in a pipeline
		return outOfMemoryOutcome(p.job.Limits.Memory)
	case exit.Code < 0:
		return Outcome{Cause: Crashed, ExitCode: 137, Err: killedExternallyText}
	case report != nil:
		return p.outcomeOf(*report)
	}
	return Outcome{ExitCode: exit.Code}
}

// talkToPython talks with a python3 program until it ends. It returns nil if the program ended without a report, for
// example by os._exit.
func (p *Process) talkToPython(conn *protocol.Conn) (*protocol.DoneReport, error) {
	runMsg := p.job.runMessage()
	// the program is a file of the sandbox
	runMsg.Program = nil
	runMsg.Calls = protocol.Calls
	if p.job.Reusable && p.job.Function != "" {
		runMsg.Checker = purityChecker
	}

	if err := conn.Write(protocol.Message{Run: runMsg}); err != nil {
		return nil, err
	}

	done, err := p.serveCalls(conn)
	if err != nil {
		return nil, err
	}
	return &done, nil
}

func safeFileName(name string) string {
	name = strings.ReplaceAll(path.Base(name), "\x00", "")
	if name == "." || name == ".." || name == "/" || name == "" || len(name) > 255 {
		return "program"
	}
	return name
}

// sandboxProcessAdapter is a jail.Sandbox with the methods of processControl.
type sandboxProcessAdapter struct{ *jail.Sandbox }

var _ processControl = sandboxProcessAdapter{}
