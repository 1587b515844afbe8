package jobcmd

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"dfs/sched/gpu"
	"dfs/sched/slurm"
)

// init turns this binary into a command, if it was started as one. That happens before main, so that most of the
// binary's packages are not initialised. Their time and memory would count against the job, once for each step.
func init() {
	if len(os.Args) < 7 || os.Args[1] != entry {
		return
	}
	cpus, _ := strconv.Atoi(os.Args[2]) // Job.Script has written it
	job := Job{CPUs: cpus, StateDir: os.Args[4], AbortFile: os.Args[5]}
	if cards, err := strconv.ParseUint(os.Args[3], 10, 64); err == nil {
		job.Cards = new(gpu.Set(cards))
	}
	os.Exit(job.run(os.Args[6], os.Args[7:]))
}

// run runs a command, and returns its exit code.
func (j Job) run(name string, args []string) int {
	var code int
	var err error
	switch name {
	case "srun":
		code, err = j.srun(args)
	case "scontrol":
		code = scontrol(args)
	default:
		err = errors.New("a job cannot submit jobs; submit them outside, and order them with --after")
	}

	if err != nil {
		return j.abort(name + ": " + err.Error())
	}
	return code
}

// abort fails the whole attempt, and waits to be killed, so that the script cannot go on as if the command had run. It
// returns only if it cannot reach the runner.
func (j Job) abort(reason string) int {
	f, err := os.OpenFile(j.AbortFile, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err == nil {
		_, err = fmt.Fprintln(f, reason)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, reason)
		return 1
	}

	for {
		time.Sleep(time.Hour)
	}
}

// scontrol does not abort the job for other requests, because scripts mostly use them to log facts about the job.
func scontrol(args []string) int {
	isHostnames := len(args) >= 2 && strings.EqualFold(args[0], "show") &&
		(strings.EqualFold(args[1], "hostnames") || strings.EqualFold(args[1], "hostname"))
	if !isHostnames || len(args) > 3 {
		fmt.Fprintln(os.Stderr, `scontrol: dfs supports only "scontrol show hostnames [LIST]"`)
		return 1
	}

	list := cmp.Or(os.Getenv("SLURM_NODELIST"), os.Getenv("SLURM_JOB_NODELIST"))
	if len(args) == 3 {
		list = args[2]
	}

	hosts, err := slurm.ExpandHosts(list)
	if err == nil && len(hosts) > 0 {
		_, err = fmt.Println(strings.Join(hosts, "\n"))
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "scontrol: %s: %v\n", list, err)
		return 1
	}
	return 0
}
