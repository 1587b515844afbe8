package integration

import (
	"strings"
	"testing"
)

// commandAfter returns the rest of the line of out that follows label.
func commandAfter(t *testing.T, out, label string) string {
	t.Helper()
	_, rest, ok := strings.Cut(out, label)
	if !ok {
		t.Fatalf("%q is missing in: %s", label, out)
	}
	line, _, _ := strings.Cut(rest, "\n")
	return line
}

func TestRefusalOfMisreadOptionShowsCommandThatWorks(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	ann.run(`cd ann; echo 'def square(x): return x * x' >f.py; echo 'import sys; print(sys.argv[1:])' >argv.py
		printf '#!/usr/bin/env python3\ndef main(): return 42\n' >shebang.py
		printf '#!/opt/venv/bin/python\ndef main(): return 43\n' >venv.py
		printf '#!/bin/sh\necho whole\n' >job.sh`, 0, "")

	for _, c := range []struct{ typed, check, want string }{
		{`--args '[5]' f.py`, "", "25\n"},
		{`--args '[5, "a b"]' argv.py`, "", "['5', 'a b']"},
		{`--args '[5]' -- echo got`, "", "got 5\n"},
		{`--function main venv.py`, "", "43\n"},
		{`--function main job.sh`, "", "whole\n"},
		{`--function square --args '[6]' -- python3 f.py`, "", "36\n"},
		{`--memory 100 -- echo enough`, "", "enough\n"},
		{`--log own/{}.log -- echo one`, ">/dev/null; cat own/[1-9]*.log", "one\n"},
		{`--array 3-4 --log {.}.log -- printenv DFS_INDEX`, ">/dev/null; cat 4.log 3.log", "4\n3\n"},
		{`--each --log %a.out -- echo ::: a b`, ">/dev/null; cat 2.out 1.out", "b\na\n"},
	} {
		before := ann.run("dfsctl task history | wc -l", 0, "")
		refusal := ann.run("cd ann; dfsctl run "+c.typed, 125, "")
		ann.run("dfsctl task history | wc -l", 0, before)
		ann.run("cd ann; "+commandAfter(t, refusal, "next: ")+c.check, 0, c.want)
	}

	ann.run("cd ann; dfsctl run --out o{} -- true", 125, "in --out, {} has no value")
	ann.run("cd ann; dfsctl run --each --out o%a -- true ::: a b", 125, "--out 'o{#}'")
	ann.run("cd ann; dfsctl run --array 1-2 --out my%20album -- true", 0, "2 of 2 done")
	ann.run("cd ann; dfsctl run --function main shebang.py", 0, "42\n")
	ann.run("cd ann; dfsctl run --memory 104857600 --args '[]' -- echo bytes", 0, "bytes\n")
}

func TestLogTakesTheSymbolsOfSbatch(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	const inDir = "mkdir -p ann/my%20album; cd ann/my%20album; "

	ann.run(inDir+`id=$(dfsctl run --detach --name n --log "$PWD/%x-%j.out" -- echo one); dfsctl task wait $id
		cat n-$id.out`, 0, "one\n")
	ann.run(inDir+`set -- $(dfsctl run --detach --array 2,5 --log %A/%2a -- printenv DFS_INDEX)
		dfsctl task wait --batch $1; cat $1/05 $1/02`, 0, "5\n2\n")
	ann.run(inDir+`id=$(dfsctl run --detach --each --log {}-%j -- echo ::: 5%j); dfsctl task wait $id
		cat 5%j-$id`, 0, "\n5%j\n")
	ann.run(inDir+`id=$(echo '{"command": ["echo", "batch"], "log": "/ann/%j"}' | dfsctl task batch -)
		dfsctl task wait $id; cat ../$id`, 0, "batch\n")
	ann.run(inDir+`dfsctl run --log "$PWD/100%.log" -- echo text >/dev/null; cat 100%.log`, 0, "text\n")
	ann.run(inDir+"dfsctl run --log %j-%t -- true", 125, "but not %t")
}

func TestFlagBehindProgramIsRefused(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	ann.run("cd ann; echo 'import sys; print(sys.argv[1:])' >train.py", 0, "")

	refusal := ann.run("cd ann; dfsctl run --memory 1G train.py first --name second", 125, "--name stands behind")

	forProgram, forDfsctl, _ := strings.Cut(commandAfter(t, refusal, "for the program: "), "; for dfsctl: ")
	ann.run("cd ann; "+forProgram, 0, "['first', '--name', 'second']")
	ann.run("cd ann; "+forDfsctl, 0, "['first']")
	ann.run("cd ann; dfsctl run train.py --name second -- third", 0, "['third']")
	ann.run("cd ann; dfsctl run train.py --json", 0, `"state":"done"`)
}

func TestBatchFileGetsTheRefusalsOfRun(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	for fields, want := range map[string]string{
		`"memory": 4000`:     `write "memory": "4000M"`,
		`"args": [5]`:        "--args needs --function",
		`"function": "main"`: "--function calls only",
		`"log": "{}.log"`:    `write "log": "%j.log"`,
	} {
		out := ann.run(`cd ann; printf '{"command": ["touch", "ran"]}\n{"command": ["true"], %s}' '`+fields+`' |
			dfsctl task batch --wait -`, 125, want)
		if !strings.Contains(out, "line 2") {
			t.Errorf("the line is not named: %s", out)
		}
	}
	ann.run("test ! -e ann/ran", 0, "")
}

func TestPathMeansTheSameInEveryFormOfSubmission(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	ann.run(`cd ann; mkdir -m 700 private; cd private
		echo '{"command": ["sh", "-c", "echo 1 >$DFS_OUT/f; echo 2"], "out": "'$PWD/out'", "log": "'$PWD/log'"}' |
			dfsctl task batch --wait - >/dev/null 2>&1; cat out/f log`, 0, "1\n2\n")

	const inLink = `top=$(mktemp -d); trap 'rm -r "$top"' EXIT
		ln -s "$0/ann" "$top/work"; cd "$top/work"; touch stale; `
	for _, command := range []string{
		`dfsctl run -- rm -f "$PWD/stale"`,
		`dfsctl run --array 1-2 --env WORK="$PWD" -- sh -c 'rm -f "$WORK/stale"'`,
		`dfsctl run --each -- rm -f ::: other "$PWD/stale"`,
		`echo '{"command": ["rm", "-f", "'$PWD/stale'"]}' | dfsctl task batch --wait -`,
	} {
		ann.run(inLink+command, 125, "cd -P .")
		ann.run(inLink+"cd -P .; "+command+"; test ! -e stale", 0, "")
	}
}

func TestEveryBatchEndsWithTheSameSummary(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	ann.run(`cd ann; printf '#!/bin/sh\ncase ${1-$DFS_INDEX} in 2|10) exit 3; esac\n' >job.sh
		for i in 1 2 5 10 12 14; do echo '{"file": "job.sh", "command": ["'$i'"]}'; done >batch`, 0, "")

	outputs := map[string]string{}
	for command, failed := range map[string]string{
		"run --each job.sh ::: 1 2 5 10 12 14": "failed: 10 (task ",
		"run --array 1-2,5,10-14:2%2 job.sh":   "failed: DFS_INDEX=10 (task ",
		"task batch --wait batch":              "failed: line 4 (task ",
	} {
		out := ann.run("cd ann; dfsctl "+command, 3, "4 of 6 done, 2 failed\n")
		for _, want := range []string{failed, "\nto repeat only the rest: "} {
			if !strings.Contains(out, want) {
				t.Errorf("%s: %q is missing in %s", command, want, out)
			}
		}
		outputs[strings.Fields(command)[1]] = out
	}

	ann.run(`cd ann; printf '#!/bin/sh\necho mended $DFS_INDEX\n' >job.sh`, 0, "")
	ann.run("cd ann; "+commandAfter(t, outputs["--array"], "the rest: "), 0, "mended 2\nmended 10\n2 of 2 done")
	ann.run("cd ann; "+commandAfter(t, outputs["batch"], "the rest: "), 0, "2 tasks will run again")
}

func TestGridRepeatsOnlyFailedCombinations(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	ann.run(`cd ann; printf '#!/bin/sh\necho "$*" >>ran; test -e mended || test $(($3 %% 2)) = 0\n' >job.sh`, 0, "")

	for lists, want := range map[string]string{
		"::: 'a b' c ::: 1 2 3": "a b 1 1,a b 3 3,c 2 5,",
		"::: $(seq 11) ::: 'x y' z": "1 x y 1,2 x y 3,3 x y 5,4 x y 7,5 x y 9,6 x y 11,7 x y 13,8 x y 15,9 x y 17," +
			"10 x y 19,11 x y 21,",
	} {
		grid := "dfsctl run --each -j 1 job.sh {1} {2} {#} " + lists
		out := ann.run("cd ann; rm -f mended; TMPDIR=$PWD "+grid, 1, "failed")

		repeat := commandAfter(t, out, "the rest: ")
		ann.run("cd ann; rm ran; touch mended; "+repeat+`; echo "<$(tr '\n' , <ran)>"`, 0, "<"+want+">")
	}

	ann.run("cd ann; dfsctl run --each --json --log {1}-{2}.log -- echo ::: a ::: b", 0, `"inputs":["a","b"]`)
	ann.run("cat ann/a-b.log", 0, "a b\n")
}

func TestUnquotedIDsBelongToTheirFlag(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	const parts = `cd ann; rm -f go part?; B=$(dfsctl run --detach --array 1-3 -- \
		sh -c 'until test -e go; do sleep 0.1; done; echo $DFS_INDEX >part$DFS_INDEX'); `
	ann.run(`cd ann; printf '#!/bin/sh\ncat part? >all\n' >merge.sh`, 0, "")

	for _, merge := range []string{"--after-batch $B merge.sh", "--after $B -- sh merge.sh"} {
		ann.run(parts+`rm -f all; id=$(dfsctl run --detach `+merge+`)
			dfsctl task why $id | grep follows; touch go; dfsctl task wait $id; echo $(cat all)`, 0, "1 2 3\n")
	}
	ann.run("dfsctl run --after 1 2 --after-batch 3 -- true", 125, "in quotes")
	ann.run("dfsctl run --after-batch 1 2", 125, "want a PROGRAM")
}

func TestSubmissionThatCannotWorkGetsFittingAdvice(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	const cancelled = "id=$(dfsctl run --detach -- sleep 1000); dfsctl task cancel $id; "

	ann.run(cancelled+"dfsctl run --after $id -- true", 130, "also revives the detached ones")
	ann.run(cancelled+"dfsctl run --after $id --each -- echo ::: a", 130, "also revives the detached ones")
	ann.run("cd ann; cp $(command -v dfsctl) .; dfsctl run -- ./dfsctl run -- true", 125, "order them with --after")
}

func TestTildeInPathOfTaskIsTheHome(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	const inHome = `cd ann; export HOME=$PWD; mkdir -p sub; cd sub; `

	ann.run(inHome+`dfsctl run --log=~/a.log -- echo flag >/dev/null; cat ~/a.log`, 0, "flag\n")
	ann.run(inHome+`echo '{"command": ["sh", "-c", "echo field >$DFS_OUT/f"], "out": "~/out"}' |
		dfsctl task batch --wait - 2>/dev/null; cat ~/out/f`, 0, "field\n")
}

func TestAfterWithEmptyVariableNamesTheMissingID(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	for _, rest := range []string{"-- echo next", "--detach -- echo next"} {
		ann.run("id=; dfsctl run --after $id "+rest, 125, "check that the earlier tasks were submitted")
	}
}

func TestDfsctlInTaskSaysWhyItHasNoPeer(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	ann.run(`cd ann; cp "$(command -v dfsctl)" .`, 0, "")

	ann.run("cd ann; dfsctl run -- sh -c '! ./dfsctl status'", 0, "a task cannot reach the daemon")
	ann.run("cd ann; dfsctl run -- sh -c '! ./dfsctl task list'", 0, "a task cannot reach the control plane")
}
