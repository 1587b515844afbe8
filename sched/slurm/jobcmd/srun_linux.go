package jobcmd

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"

	"dfs/sched/slurm"
)

// srun runs a step, and returns the exit code that Slurm's srun would have. An error aborts the job.
func (j Job) srun(args []string) (int, error) {
	step, err := slurm.ParseStep(args, os.Getenv, j.CPUs)
	if err != nil {
		return 0, err
	}

	share, err := j.awaitShare(step)
	if errors.Is(err, errCancelled) {
		warn("%v", errCancelled)
		return 1, nil
	} else if err != nil {
		return 0, err
	}
	signals := catchSignals()

	id, err := j.nextStepID()
	if err != nil {
		return 0, fmt.Errorf("cannot record the step: %w", err)
	}

	streams, err := openStreams(step, id)
	if err != nil {
		warn("%v", err)
		return 1, nil
	}

	env := append(step.Variables(os.Environ(), id, share.cpus), share.heldVariables...)
	// The task has no number yet, and signals reach it through srun.
	env = append(env, fmt.Sprint("SLURM_TASK_PID=", os.Getpid()))
	if j.Cards != nil {
		env = slurm.WithCards(env, share.cards)
	}
	if step.Dir != "" {
		dir, err := filepath.Abs(step.Dir)
		if err != nil || os.Chdir(step.Dir) != nil {
			return 0, fmt.Errorf("cannot change to the directory %s", step.Dir)
		}
		env = append(env, "PWD="+dir)
	}

	task, err := startTask(step.Command, env, streams.files)
	if errno, ok := err.(unix.Errno); ok {
		warn("%s: %v", step.Command[0], errno)
		return int(errno), nil // as in Slurm
	} else if err != nil {
		return 0, err
	}
	code := task.wait(signals, step.Time)

	share.held.release() // a slow reader may delay the rest of the output
	signal.Reset()
	if err := streams.drain(); err != nil {
		warn("output is lost: %v", err)
		return max(code, 1), nil
	}
	return code, nil
}

// catchSignals returns the signals that srun passes on. A signal that its caller ignores, as nohup does, stays ignored.
var catchSignals = sync.OnceValue(func() <-chan os.Signal {
	passed := []os.Signal{
		unix.SIGHUP, unix.SIGINT, unix.SIGQUIT, unix.SIGTERM, unix.SIGUSR1, unix.SIGUSR2, unix.SIGALRM,
	}
	signals := make(chan os.Signal, len(passed))
	for _, s := range passed {
		if !signal.Ignored(s) {
			signal.Notify(signals, s)
		}
	}
	return signals
})

func warn(format string, args ...any) { fmt.Fprintf(os.Stderr, "srun: "+format+"\n", args...) }
