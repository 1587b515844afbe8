package slurm

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"dfs/sched/gpu"
)

// GPUOptions has the options about GPUs of a job or a step.
type GPUOptions struct {
	Gres, Total, PerNode, PerTask gpu.Request

	CPUsPerGPU   uint64
	MemoryPerGPU int64 // bytes
}

// GPUCountOptions are the long names of the options that ask for GPUs.
var GPUCountOptions = []string{"gres", "gpus", "gpus-per-node", "gpus-per-task"}

// GPURequest returns the cards that satisfy all options of the job.
func (j *Job) GPURequest() gpu.Request {
	return gpu.Request{
		Count: max(j.Gres.Count, j.Total.Count, j.PerNode.Count, j.PerTask.Count*j.TaskCount()),
		Type:  cmp.Or(j.Gres.Type, j.Total.Type, j.PerNode.Type, j.PerTask.Type),
	}
}

// completeGPUs is called after the last option. It returns the name of an option that conflicts with others, and why.
func (j *Job) completeGPUs() (option string, err error) {
	if j.Tasks == 0 && j.TasksPerNode == 0 && j.PerTask.Count > 0 {
		j.Tasks = j.Total.Count / j.PerTask.Count
	}

	request := j.GPURequest()
	for i, part := range []gpu.Request{j.Gres, j.Total, j.PerNode, j.PerTask} {
		if part.Type != "" && !strings.EqualFold(part.Type, request.Type) {
			return GPUCountOptions[i], errors.New("a job asks for one type of GPU")
		}
	}

	switch {
	case request.Count > gpu.CardsMax:
		return "gpus-per-task", errors.New("no node has so many GPUs")
	case j.CPUsPerGPU > 0 && j.CPUs > 0:
		return "cpus-per-gpu", errors.New("--cpus-per-gpu and --cpus-per-task exclude each other")
	case j.MemoryPerGPU > 0 && j.Memory > 0:
		return "mem-per-gpu", errors.New("--mem-per-gpu excludes --mem and --mem-per-cpu")
	}
	return "", nil
}

func setGPUs(field *gpu.Request, value string) (err error) {
	*field, err = gpu.ParseRequest(value)
	return err
}

// setGres reads none or gpu[:TYPE][:N]. As in Slurm, a lone number is the count.
func setGres(j *Job, value string) error {
	if strings.EqualFold(value, "none") {
		return setGPUs(&j.Gres, "0")
	}

	name, request, hasRequest := strings.Cut(value, ":")
	switch {
	case name != "gpu" || strings.Contains(value, ","):
		return errors.New("the only generic resource is gpu, with one type: write gpu[:TYPE][:N]")
	case !hasRequest:
		request = "1"
	case !strings.Contains(request, ":") && strings.Trim(request, "0123456789.-") != "":
		request += ":1"
	}
	return setGPUs(&j.Gres, request)
}

func setCPUsPerGPU(j *Job, value string) error {
	if value == "0" {
		j.CPUsPerGPU = 0
		return nil
	}
	return setCount(&j.CPUsPerGPU, value, "CPUs")
}

func setMemoryPerGPU(j *Job, value string) error {
	var sized Job
	err := setMemory(&sized, value, false)
	j.MemoryPerGPU = sized.Memory
	return err
}

// cardVariables returns Slurm's variables about the cards of a job or a step. listVariable gets their indexes.
func cardVariables(listVariable string, cards gpu.Set) []string {
	if cards == 0 {
		return nil
	}
	return []string{listVariable + "=" + cards.String(), fmt.Sprint(cardCountVariable, "=", cards.Len())}
}

const (
	cardCountVariable = "SLURM_GPUS_ON_NODE"
	stepCardsVariable = "SLURM_STEP_GPUS"
)

// CardCount returns how many of the job's cards the step needs, which may be more than the job has. As in Slurm, the
// default is all of them.
func (s *Step) CardCount(jobCards int) int {
	switch {
	case s.asksForGPUs:
		return int(s.GPURequest().Count)
	case s.jobGPUsPerTask.Count > 0:
		return min(int(s.jobGPUsPerTask.Count), jobCards)
	}
	return jobCards
}

// gpuRule returns the rule of srun for one of GPUCountOptions.
func gpuRule(name string) rule[Step] {
	return rule[Step]{set: func(s *Step, value string) error {
		s.asksForGPUs = true
		return asInJob(name).set(s, value)
	}}
}

// WithCards returns the variables env of a step, changed so that the step uses these cards. Of two values of a variable
// in the result, the later counts.
func WithCards(env []string, cards gpu.Set) (changed []string) {
	for _, v := range env {
		if name, _, _ := strings.Cut(v, "="); name != cardCountVariable && name != stepCardsVariable {
			changed = append(changed, v)
		}
	}
	changed = append(changed, cardVariables(stepCardsVariable, cards)...)
	return append(changed, cards.Variables()...)
}
