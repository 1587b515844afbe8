package jobcmd

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"dfs/sched/slurm"
)

// heldVariable has the number of CPUs that are held by the steps within which a process runs.
const heldVariable = "DFS_SLURM_HELD_CPUS"

// srun runs a step, and returns the exit code that Slurm's srun would have. An error aborts the job.
func (j Job) srun(args []string) (int, error) {
	step, err := slurm.ParseStep(args, os.Getenv, j.CPUs)
	if err != nil {
		return 0, err
	}

	signals := catchSignals()
	cpus := step.CPUCount(j.CPUs)
	heldCPUs, _ := strconv.Atoi(os.Getenv(heldVariable)) // 0 outside a step
	var held reservation
	if !step.SharesCPUs() {
		heldCPUs += cpus
		if heldCPUs > j.CPUs {
			return 0, errors.New("this step would wait forever for the CPUs of the step that calls it; add --overlap")
		}

		held, err = j.awaitCPUs(step, cpus, signals)
		if errors.Is(err, errCancelled) {
			warn("%v", err)
			return 1, nil
		} else if err != nil {
			return 0, fmt.Errorf("cannot reserve CPUs for the step: %w", err)
		}
	}

	id, err := j.nextStepID()
	if err != nil {
		return 0, fmt.Errorf("cannot record the step: %w", err)
	}

	streams, err := openStreams(step, id)
	if err != nil {
		warn("%v", err)
		return 1, nil
	}

	env := append(step.Variables(os.Environ(), id, cpus),
		fmt.Sprint(heldVariable, "=", heldCPUs),
		fmt.Sprint("SLURM_TASK_PID=", os.Getpid()), // the task has no number yet, and signals reach it through srun
	)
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

	held.release() // a slow reader may delay the rest of the output
	signal.Reset()
	if err := streams.drain(); err != nil {
		warn("output is lost: %v", err)
		return max(code, 1), nil
	}
	return code, nil
}

var errCancelled = errors.New("a signal has cancelled the waiting step")

// awaitCPUs reserves the CPUs of a step. After errCancelled the process must exit, because it is still in the queue.
func (j Job) awaitCPUs(step *slurm.Step, cpus int, signals <-chan os.Signal) (reservation, error) {
	onWait := func() {
		switch {
		case step.Quiet:
		case cpus > 1 && cpus == j.CPUs && step.CPUs == 0:
			warn("this step waits for all %d CPUs of the job; with --exact or -c, steps can run in parallel", cpus)
		default:
			warn("this step waits until %d of the job's %d CPUs are free", cpus, j.CPUs)
		}
	}

	var held reservation
	done := make(chan error, 1)
	go func() {
		var err error
		held, err = j.reserve([]demand{{resource: "cpus", count: cpus, total: j.CPUs}}, onWait)
		done <- err
	}()

	select {
	case err := <-done:
		return held, err
	case <-signals:
		return nil, errCancelled
	}
}

// catchSignals returns the signals that srun passes on. A signal that its caller ignores, as nohup does, stays ignored.
func catchSignals() <-chan os.Signal {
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
}

func warn(format string, args ...any) { fmt.Fprintf(os.Stderr, "srun: "+format+"\n", args...) }
