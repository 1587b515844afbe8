package slurm

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"
)

func readJob(text string) (Job, error) {
	script := Parse(text)
	if script == nil {
		return Job{}, nil
	}
	return script.Job()
}

func TestOptionsHaveTheFormsAndUnitsOfSbatch(t *testing.T) {
	const day = 24 * time.Hour
	for options, want := range map[string]Job{
		"--time=90":         {Time: 90 * time.Minute},
		"--time 10:30":      {Time: 11 * time.Minute},
		"-t 01:30:00":       {Time: 90 * time.Minute},
		"-t2-12":            {Time: 2*day + 12*time.Hour},
		"-t 0-00:05":        {Time: 5 * time.Minute},
		"-t 1-01:01:01":     {Time: day + 62*time.Minute},
		"-t 5 -t 0":         {},
		"-t 5 -t UNLIMITED": {},

		"--mem=4000":       {Memory: 4000 << 20},
		"--mem=2gb":        {Memory: 2 << 30},
		"--mem 1T":         {Memory: 1 << 40},
		"--mem=1025K":      {Memory: 2 << 20},
		"--mem-per-cpu=1G": {Memory: 1 << 30, PerCPU: true},

		"-c4 # -c 8":                       {CPUs: 4},
		"--cpus-per-task\t2#two":           {CPUs: 2},
		`-J "my #1 job"`:                   {Name: "my #1 job"},
		`--job=it\'s\ $USER`:               {Name: "it's $USER"},
		"--array=[1-9:2]%4":                {Array: "1-9:2%4"},
		"-D work -w host-a":                {Dir: "work", Node: "host-a"},
		"-d afterok:20:21,afterok:5":       {AfterOK: []string{"20", "21", "5"}},
		"-d afterany:20:21,afterok:5":      {AfterAny: []string{"20", "21"}, AfterOK: []string{"5"}},
		"--no-requeue":                     {NoRequeue: true},
		"--no-requeue --requeue":           {},
		"--out=%x.%j --err /dev/null":      {Output: "%x.%j", Error: Discard},
		"--open-mode=append":               {Append: true},
		"-N1 -n 2 --ntasks-per-node=4":     {Tasks: 2, TasksPerNode: 4},
		"--export=NONE,A,B=1":              {Export: []string{"A", "B=1"}, ExportsOnlyList: true},
		"--export=ALL --mem=0":             {Ignored: []string{"--export=ALL", "--mem=0"}},
		"--exclusive -x a --signal=USR1":   {Ignored: []string{"--exclusive", "--exclude", "--signal"}},
		"--nodes=1-4 --gres=gpu:0":         {},
		"-Qp short -p long --nice -A proj": {Ignored: []string{"--quiet", "--partition", "--nice", "--account"}},
	} {
		got, err := readJob("#!/bin/bash\n#SBATCH " + options + "\n")

		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v; want %+v", options, got, err, want)
		}
	}
}

func TestGPUOptionsAddUpToOneRequest(t *testing.T) {
	for options, want := range map[string]string{
		"--gres=gpu":                        "1 for 1",
		"--gres=gpu:2":                      "2 for 1",
		"--gres=gpu:a100":                   "a100:1 for 1",
		"--gres=gpu:2080ti":                 "2080ti:1 for 1",
		"--gres=gpu:4090:2":                 "4090:2 for 1",
		"--gres=gpu --gres=none":            "0 for 1",
		"-G v100:3":                         "v100:3 for 1",
		"--gpus-per-node=2 -n 4":            "2 for 4",
		"--gpus-per-task=2 -n 3":            "6 for 3",
		"--gpus-per-task=2 -G 4":            "4 for 2",
		"--gpus-per-task=1 --gres=gpu:t4:4": "t4:4 for 1",
	} {
		job, err := readJob("#SBATCH " + options)

		if got := fmt.Sprint(job.GPURequest(), " for ", job.TaskCount()); got != want || err != nil {
			t.Errorf("%s: got %s tasks, %v; want %s", options, got, err, want)
		}
	}
}

func TestRefusalNamesTheLine(t *testing.T) {
	for line, want := range map[string]string{
		"#SBATCH --gres=gpu:1,tmp:9G":       "only generic resource",
		"#SBATCH --gres=shard:1":            "only generic resource",
		"#SBATCH --gres=gpu:0.5":            "TYPE:N",
		"#SBATCH --gres=gpu:":               "TYPE:N",
		"#SBATCH -G a100":                   "TYPE:N",
		"#SBATCH -G a:1 --gres=gpu:b":       "one type",
		"#SBATCH -n 9 --gpus-per-task=8":    "so many GPUs",
		"#SBATCH -c2 --cpus-per-gpu=2":      "exclude",
		"#SBATCH --mem=1 --mem-per-gpu=1":   "exclude",
		"#SBATCH --gpus-per-socket=1":       "use --gpus",
		"#SBATCH -N 2":                      "one node",
		"#SBATCH --nodes=10":                "one node",
		"#SBATCH -n 8 --ntasks-per-node=4":  "one node",
		"#SBATCH hetjob":                    "one node",
		"#SBATCH --signal=B:USR1 -t 5":      "no signal",
		"#SBATCH --export=A-B":              "no variable",
		"#SBATCH -w node[1-2]":              "one node",
		"#SBATCH --begin=now+1hour":         "cannot obey",
		"#SBATCH --cpus=2":                  "cannot obey",
		"#SBATCH -H":                        "cannot obey",
		"#SBATCH -d afternotok:3":           "afterok",
		"#SBATCH -d afterok:3?afterok:4":    "afterok",
		"#SBATCH -d afterok:$JOB":           "afterok",
		"#SBATCH --mem=1.5G":                "whole number",
		"#SBATCH --mem=999999999999T":       "so much",
		"#SBATCH --mem=1G --mem-per-cpu=1G": "exclude",
		"#SBATCH --time=1h":                 "MINUTES",
		"#SBATCH --time=999999999-0":        "at most",
		"#SBATCH -c 0":                      "number of CPUs",
		"#SBATCH -o %j-%2t.out":             "not %2t",
		"#SBATCH -o ~/%j.out":               "not expanded",
		"#SBATCH -e /dfs/${USER}/err":       "not expanded",
		"#SBATCH --output=":                 "missing",
		"#SBATCH --time":                    "needs a value",
		"#SBATCH -J my job":                 "no option",
		"#SBATCH -J 'job":                   "quote",
	} {
		_, err := readJob("#!/bin/bash\n#SBATCH -c 1\n" + line + "\ntrue\n")

		all, _ := errors.AsType[Errors](err)
		if len(all) != 1 || all[0].Line != (Line{3, line}) || !strings.Contains(all[0].Reason, want) {
			t.Errorf("%s: got %v, want line 3 and %q", line, err, want)
		}
	}
}

func TestOnlyLinesBeforeTheFirstCommandCount(t *testing.T) {
	const text = "\ufeff#SBATCH -c 2\r\n\r\n  # a comment\r\n##SBATCH -c 3\r\n# SBATCH -c 4\r\n #SBATCH -c 5\r\n" +
		"#SBATCH -J name\r\nsrun = 1\r\n#SBATCH -c 6\r\n"
	script := Parse(text)

	job, err := script.Job()

	if want := (Job{CPUs: 2, Name: "name"}); err != nil || !reflect.DeepEqual(job, want) {
		t.Errorf("got %+v, %v; want %+v", job, err, want)
	}
	if want := []Line{{6, "#SBATCH -c 5"}, {9, "#SBATCH -c 6"}}; !reflect.DeepEqual(script.Misplaced, want) {
		t.Errorf("misplaced: got %v, want %v", script.Misplaced, want)
	}
}

func TestScriptThatWritesAJobScriptIsNone(t *testing.T) {
	for _, text := range []string{
		"cat >job <<END\n#SBATCH -N 2\nsrun a.out\nEND\n",
		"text = \"\"\"\n#SBATCH -N 2\n\"\"\"\n",
		"echo \"#!/bin/sh\n#SBATCH -N 2\nsrun a.out\" >job\n",
		"\x7fELF\x00\n#SBATCH -N 2\n",
		"#SBATCHED\necho '#SBATCH -N 2'\n",
	} {
		if script := Parse(text); script != nil {
			t.Errorf("%q: got %+v", text, script)
		}
	}
}

func TestDroppedOptionIsNotChecked(t *testing.T) {
	script := Parse("#SBATCH --mem=much -c 2\n")

	script.Drop("mem")

	if job, err := script.Job(); err != nil || !reflect.DeepEqual(job, Job{CPUs: 2}) {
		t.Errorf("got %+v, %v", job, err)
	}
}

func FuzzScriptGivesAJobOrNamesALine(f *testing.F) {
	f.Add("#!/bin/sh\n#SBATCH -Qc4 --mem-per-cpu=2G -t 1-2:3 -o '%x %j' # text\nsrun a\n")
	f.Add("#SBATCH --job=a\\ b -d afterok:1:2 -a [1-3]\r\nmodule load x\n#SBATCH -N2\n")
	f.Fuzz(func(t *testing.T, text string) {
		job, err := readJob(text)

		if err == nil {
			if job.Time < 0 || job.Memory < 0 || job.Memory*int64(job.CPUs) < 0 {
				t.Errorf("a limit has overflowed: %+v", job)
			}
			return
		}
		all, ok := errors.AsType[Errors](err)
		if !ok || !strings.Contains(strings.Split(text, "\n")[all[0].Line.Number-1], all[0].Line.Text) {
			t.Errorf("%v names no line of the script", err)
		}
	})
}
