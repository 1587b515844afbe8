package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
)

// dailyWorkload changes each file of a tree once, in directories that another mount has made.
type dailyWorkload struct {
	name    string
	prepare func(tree string) // through the other mount
	run     func(tree string)
	text    []byte      // of each file afterwards
	mode    os.FileMode // bits that each file has afterwards
}

// measureDailyWork prepares a tree for each workload through the mount of maker, runs the workloads through that of
// dir, and verifies their results through maker. Both paths name the same directory.
func measureDailyWork(dir, maker string, files int) {
	p := newOldFolderProbe(dir, files, 0)
	local, err := os.MkdirTemp("", "fsprobe")
	exitOnError(err)
	defer os.RemoveAll(local)

	workloads := p.dailyWorkloads(local)
	inParallel(workloads, func(w dailyWorkload) { w.prepare(filepath.Join(maker, w.name)) })
	endDelegations(dir)
	awaitQuiet()

	for _, w := range workloads {
		measureWork(w.name, func() int {
			w.run(filepath.Join(dir, w.name))
			return files
		})
	}
	inParallel(workloads, func(w dailyWorkload) { p.verify(filepath.Join(maker, w.name), w) })
}

// dailyWorkloads returns the workloads, and puts their input into the directory local.
func (p oldFolderProbe) dailyWorkloads(local string) []dailyWorkload {
	source := filepath.Join(local, "source")
	archive := filepath.Join(local, "source.tar")
	repository := filepath.Join(local, "repository")
	edited := bytes.ReplaceAll(p.text, []byte("some"), []byte("more"))
	line := p.text[:100]

	p.makeTree(source)
	runProgram("tar", "-cf", archive, "-C", source, ".")
	p.makeRepository(repository, edited)

	return []dailyWorkload{
		{name: "cp", prepare: p.makeEmptyFolders, text: p.text, run: func(tree string) {
			runProgram("cp", "-r", source+"/.", tree)
		}},
		{name: "tar", prepare: p.makeEmptyFolders, text: p.text, run: func(tree string) {
			runProgram("tar", "-xf", archive, "-C", tree)
		}},
		{
			name:    "git",
			prepare: func(tree string) { runGit(local, "clone", "--no-local", "--branch", "first", repository, tree) },
			run:     func(tree string) { runGit(tree, "checkout", "second") },
			text:    edited,
		},
		{name: "rsync", prepare: p.makeEmptyFolders, text: p.text, run: func(tree string) {
			runProgram("rsync", "-a", source+"/", tree)
		}},
		{name: "overwrite", prepare: p.makeTree, text: edited, run: func(tree string) {
			p.writeEach(tree, os.O_TRUNC, edited)
		}},
		{name: "sed", prepare: p.makeTree, text: edited, run: func(tree string) {
			runProgram(append([]string{"sed", "-i", "s/some/more/"}, p.paths(tree)...)...)
		}},
		{name: "append", prepare: p.makeTree, text: slices.Concat(p.text, line), run: func(tree string) {
			p.writeEach(tree, os.O_APPEND, line)
		}},
		{name: "chmod", prepare: p.makeTree, text: p.text, mode: 0o020, run: func(tree string) {
			runProgram("chmod", "-R", "g+w", tree)
		}},
	}
}

// makeRepository commits a tree as the branch "first". In the branch "second" each file has the given text.
func (p oldFolderProbe) makeRepository(tree string, text []byte) {
	p.makeTree(tree)
	runGit(tree, "init", "--initial-branch", "first")
	runGit(tree, "add", ".")
	runGit(tree, "commit", "--message", "first")

	runGit(tree, "checkout", "-b", "second")
	p.writeEach(tree, os.O_TRUNC, text)
	runGit(tree, "commit", "--all", "--message", "second")
}

func runGit(dir string, args ...string) {
	git := []string{"env", "GIT_CONFIG_GLOBAL=/dev/null", "git", "-C", dir, "-c", "user.name=b", "-c", "user.email=b@b"}
	runProgram(append(git, args...)...)
}

func (p oldFolderProbe) writeEach(tree string, flag int, data []byte) {
	for _, path := range p.paths(tree) {
		writeExisting(path, flag, data)
	}
}

func (p oldFolderProbe) verify(tree string, w dailyWorkload) {
	for _, path := range p.paths(tree) {
		text, err := os.ReadFile(path)
		exitOnError(err)
		info, err := os.Stat(path)
		exitOnError(err)
		if !bytes.Equal(text, w.text) || info.Mode()&w.mode != w.mode {
			exitOnError(fmt.Errorf("%s has the wrong data or mode: %v, %.20q", path, info.Mode(), text))
		}
	}
}

func inParallel(workloads []dailyWorkload, use func(dailyWorkload)) {
	var calls sync.WaitGroup
	for _, w := range workloads {
		calls.Go(func() { use(w) })
	}
	calls.Wait()
}
