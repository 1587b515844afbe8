package setup

import (
	"cmp"
	"context"
	"slices"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/copying/backup"
	"dfs/net/fault"
)

var restoreQuestion = &question{"restore", parseSwitch, "yes or no: restore the drive from the runs in --backup", false}

// backupRestorePreconditions is the part of the state that decides about a restore.
type backupRestorePreconditions struct {
	targetState     backup.RestoreTargetState             // of the drive
	repositoryInUse func(repository string) (bool, error) // nil: none is
}

func (s *machineState) readRestoreState(ctx context.Context) {
	s.repositoryInUse = func(repository string) (bool, error) { return backup.Repository(repository).InUse(ctx) }
	if !s.isMember {
		s.targetState = backup.NoFiles
	} else if s.running && s.status.Self.Ready && s.canAdminister() {
		s.targetState = backup.TargetStateOf(s.mount)
	}
}

// planUnfinishedRestore comes before all topics that change the drive, because a change would block the restore.
func (p *planner) planUnfinishedRestore() {
	if p.targetState != backup.Unfinished {
		return
	}
	repository := none
	if p.flagAnswer(restoreQuestion) != no {
		repository, _ = p.ask(questionWithDefault{backupQuestion, "A restore of the drive is incomplete.\n" +
			"From which repository should it resume?", none, nil})
	}
	if repository != none {
		p.addRestore(repository)
		return
	}
	delete(p.answers, backupQuestion)
	p.printLine("Setup leaves people, folders and backups alone until the restore is complete. Run it again then.")
	p.topics = p.topics[:1]
}

// printBackupNote precedes a recovery. This machine may not have heard of the backup, or of its last run.
func (p *planner) printBackupNote() {
	text := "The backup counts too"
	if len(p.status.Backups) == 0 {
		text = "If there is a backup, it counts too"
	}
	p.printLine("%s: it may have newer or lost files. Keep its disk and its password.\n"+
		"Setup offers to restore such files on the machine that continues the backup.", text)
}

// hasLostMachine reports whether the drive has outlived a machine, so that a backup may have files that it lacks.
func (p *planner) hasLostMachine() bool {
	recovered := p.status.Cluster.Epoch != "" && p.status.Cluster.Epoch != "0"
	return recovered || len(p.lostPeers) > 0 || slices.ContainsFunc(p.backups, p.isOrphanedBackup)
}

// restoreMissingFlag answers the first run's offer of the files that only the backup has, unless a person will.
func (p *planner) restoreMissingFlag() []string {
	if !p.hasLostMachine() {
		return nil
	}
	switch answer := cmp.Or(p.answers[restoreQuestion], p.flagAnswer(restoreQuestion)); {
	case answer == no:
		return []string{"--restore-missing=false"}
	case answer == yes, !p.isInteractive():
		return []string{"--restore-missing"}
	}
	return nil
}

// offerRestore reports whether the first backup to a repository must wait for a restore. It then plans the
// restore, and makes backUp a later topic.
func (p *planner) offerRestore(repository string, backUp func()) bool {
	if p.err != nil || p.repositoryInUse == nil || p.answers[restoreQuestion] == no ||
		p.flagAnswer(restoreQuestion) == no {
		return false
	}

	restoreWanted := p.flagAnswer(restoreQuestion) == yes
	if p.targetState != backup.NoFiles && (p.hasLostMachine() || (len(p.backups) > 0 && !restoreWanted)) {
		return false // the run itself offers the files that the drive lacks
	}

	text := repository + " has earlier backups."
	switch hasRuns, err := p.repositoryInUse(repository); {
	case err != nil:
		text = repository + " may have earlier backups, but cannot be read: " + fault.Text(err)
	case !hasRuns && restoreWanted:
		p.err = cli.Hint(invalidError("%s has no backup to restore", repository), "check --backup, and mount its disk")
		return true
	case !hasRuns:
		return false
	}

	if p.targetState != backup.NoFiles {
		command := planStep{args: []string{"dfsctl", "backup", "restore", p.drivePath("restored"), "--from",
			repository}}
		p.printLine("%s\nThey stay. To get their files: %s --confirm", text, command)
		if restoreWanted {
			p.err = cli.Hint(invalidError("the drive has files, and a restore replaces none"), "leave --restore out")
		}
		return restoreWanted
	}

	fallback := "" // a script must say it
	if p.isInteractive() {
		fallback = yes
	}
	if !p.askYesNo(restoreQuestion, fallback, "%s\nThey stay in either case. Restore the drive from them?", text) {
		return false
	}

	p.addRestore(repository)
	p.topics = slices.Insert(p.topics, 2, p.planFolders, backUp)
	return true
}

// addRestore ends this plan with the restore, and inserts one topic.
func (p *planner) addRestore(from string) {
	if !p.isInteractive() && p.err == nil {
		p.err = cli.Hint(invalidError("a person must confirm who gets the restored folders"),
			"run setup in a terminal, without --yes")
	}
	args := []string{"dfsctl", "backup", "restore", p.mount, "--from", from, "--confirm", "--replace-empty"}
	if file := p.flagAnswer(passwordQuestion); file != "" {
		args = append(args, "--password-file", file)
	}
	p.addStep("restore files and settings in place of the empty folders, once you have confirmed their owners",
		args...).readsTerminal = true
	p.needsReread = true
	// It is done, also for a resumed run.
	p.topics = slices.Insert(p.topics, 1, func() { p.answers[restoreQuestion] = no })
}
