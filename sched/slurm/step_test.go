package slurm

import (
	"slices"
	"strings"
	"testing"
)

func FuzzStepFitsItsJobOrIsRefused(f *testing.F) {
	f.Add("-ulK1 -n1 -c 9 --export=A,B='x,y' -o %3j.%s\\ -e%t -D d -t 1-2 -- -a b")
	f.Add("--gres=gpu:a100 -G2 --gpus-per-task=t4:1 --cpus-per-gpu=3 a")
	f.Add("--overlap --in none --=x - a")
	f.Fuzz(func(t *testing.T, line string) {
		const jobCPUs = 4
		args := strings.Split(line, " ")
		getenv := func(string) string { return "" }

		step, err := ParseStep(args, getenv, jobCPUs)
		if err != nil {
			return
		}

		step.Files(getenv, 0)
		step.Variables([]string{"A=a"}, 0, 1)
		if cpus := step.CPUCount(jobCPUs, step.CardCount(2)); cpus < 1 || cpus > jobCPUs {
			t.Errorf("the step has %d of %d CPUs", cpus, jobCPUs)
		}
		if n := len(step.Command); n == 0 || !slices.Equal(step.Command, args[len(args)-n:]) {
			t.Errorf("the command %q is not the end of the arguments", step.Command)
		}
	})
}

func FuzzHostNamesAreBoundedAndPlain(f *testing.F) {
	f.Add("a[1-3,07-10],b c[1]d[2-3]")
	f.Add("a[1-60000][1-60000]")
	f.Add("a[9223372036854775807],b[1")
	f.Fuzz(func(t *testing.T, list string) {
		hosts, _ := ExpandHosts(list[:min(len(list), 100)])

		if len(hosts) > hostsMax+len(list) {
			t.Errorf("got %d hosts", len(hosts))
		}
		if slices.ContainsFunc(hosts, func(h string) bool { return h == "" || strings.ContainsAny(h, "[, ") }) {
			t.Errorf("got %q", hosts)
		}
	})
}
