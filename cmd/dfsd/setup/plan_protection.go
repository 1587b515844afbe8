package setup

import (
	"cmp"
	"slices"
	"strings"

	"dfs/cluster/admin"
	"dfs/cmd/internal/copying/backup"
	"dfs/cmd/internal/host/peerconf"
)

func (p *planner) planSnapshots() {
	if !p.canAdminister() {
		return
	}
	current := cmp.Or(p.snapshotSchedule, off)
	defaultAnswer := current
	text := "Snapshots bring back files that were overwritten."
	if p.createsDrive {
		defaultAnswer = defaultSnapshots
	} else if current == off {
		text += ` "yes" takes ` + defaultSnapshots + "."
	}

	wanted, _ := p.askUnlessKnown(true, questionWithDefault{snapshotsQuestion,
		text + "\nHow many snapshots should be kept?",
		defaultAnswer, nil})
	if wanted == yes {
		wanted = cmp.Or(p.snapshotSchedule, defaultSnapshots)
	}

	why := "take snapshots, and delete the scheduled ones beyond these counts"
	if wanted == off {
		why = "take no more snapshots; the present ones stay"
	}
	if wanted != current {
		p.addStep(why, "dfsctl", "snapshot", "schedule", p.mount, wanted)
	}
}

func (p *planner) planAlert() {
	current := peerconf.HookTarget(p.settings["on-event"])
	defaultAnswer := keep
	text := "This machine has an alert. Another web address or command replaces it."
	if current == "" && p.joinsDrive && (p.machineKind == laptop || p.self().Optional()) {
		defaultAnswer = none
		text = "Give the same address or command as on the other machine, to hear of failures here.\n" +
			"A machine without copies does not report a dead server, because it may be offline itself."
	} else if current == "" && p.joinsDrive {
		defaultAnswer = none
		text = "Give the same address or command as on the other machine, so that each reports the other."
	} else if current == "" {
		defaultAnswer = none
		text = "Alerts tell you of failures. For your phone, subscribe in the app ntfy to a secret " +
			"topic, such as\n" + p.ntfyAddress + ", and paste its address on each machine. A command works too."
	}

	wanted, _ := p.ask(questionWithDefault{alertQuestion, text + "\nWhere should alerts go?", defaultAnswer,
		func(command string) error {
			program, _, _ := strings.Cut(command, " ")
			return p.requireProgram(program)
		}})

	switch wanted {
	case none:
		if current != "" {
			p.addStep("send no more alerts", "dfsd", "config", "unset", "on-event")
		}
		return
	case keep, current:
		if current == "" || !p.askYesNo(testAlertQuestion, no, "Send a test?") {
			return
		}
	default:
		p.addStep("store the alert, which is not shown here", "dfsd", "config", "set", "on-event", "-").secret = wanted
		p.answers[testAlertQuestion] = cmp.Or(p.flagAnswer(testAlertQuestion), yes)
		if p.answers[testAlertQuestion] == no {
			return
		}
	}
	p.addStep("send a test; check that it arrives", "dfsctl", "events", "test")
}

func (p *planner) planBackup() {
	if !p.canAdminister() {
		return
	}
	current := none
	text := "A daily backup needs another disk, as in /mnt/usb/backup, or s3:https://HOST/BUCKET."
	for _, b := range p.backups {
		if b.Here {
			current = string(b.Repository)
		} else if !p.isBackupPeerGone(b) {
			text = b.Peer + " makes a backup already."
		}
	}

	check := func(to string) error {
		if to == none || to == current {
			return nil
		}
		return p.checkRepository(to)
	}

	defaultRepo := current
	stoppedBackups := p.stoppedBackups(p.lostPeers...)
	for _, b := range stoppedBackups {
		var continues bool
		if text, continues = p.describeStoppedBackup(b); continues {
			defaultRepo = string(b.Repository)
			break
		}
	}

	repository, _ := p.askUnlessKnown(len(p.backups) > 0 && len(stoppedBackups) == 0,
		questionWithDefault{backupQuestion, text + "\nWhere should this machine's backup go?", defaultRepo, check})
	if p.err == nil && current != none && repository != current {
		p.printLine("The backup to %s goes on. \"dfsctl backup remove\" ends it.", current)
	}
	i := slices.IndexFunc(p.backups, func(b admin.Backup) bool { return b.Here && string(b.Repository) == repository })
	if i >= 0 {
		p.changeBackup(p.backups[i])
	} else if repository != none {
		p.addBackup(repository)
	}
	if repository != none && p.err == nil {
		p.retireSchedules(repository)
	}
}

// askBackupRules takes the defaults, and returns the answers.
func (p *planner) askBackupRules(timeOfDay, keepRuns string) (string, string) {
	timeOfDay, _ = p.ask(questionWithDefault{backupTimeQuestion, "At what time of day?", timeOfDay, nil})
	keepRuns, _ = p.ask(questionWithDefault{backupKeepQuestion, "Removing old backups keeps the disk from filling.\n" +
		"How many backups do you want to keep (a number, or \"forever\")?", keepRuns, nil})
	return timeOfDay, keepRuns
}

func (p *planner) addBackup(repository string) {
	if p.offerRestore(repository, func() { p.addBackup(repository) }) {
		return
	}
	defaultKeep := forever
	if p.isInteractive() {
		defaultKeep = "" // both choices have a cost
	}

	timeOfDay, keepRuns := p.askBackupRules("03:00", defaultKeep)
	args := []string{"dfsctl", "backup", "run", p.mount, "--to", repository, "--every", "24h", "--at", timeOfDay,
		"--keep", keepRuns}
	args = append(args, p.restoreMissingFlag()...)
	if file := p.flagAnswer(passwordQuestion); file != "" {
		args = append(args, "--password-file", file)
	} else if !p.isInteractive() && !p.hasPassword && p.err == nil {
		p.err = invalidError("the backup needs a password: add --password-file FILE")
	}
	p.addStep("back up now and daily. Keep the password outside the drive: without it, nothing can be restored",
		args...).readsTerminal = true
}

// changeBackup leaves the interval and the password as they are.
func (p *planner) changeBackup(b admin.Backup) {
	if p.targetState == backup.NoFiles && p.flagAnswer(restoreQuestion) == yes &&
		p.offerRestore(string(b.Repository), func() { p.changeBackup(b) }) {
		return
	}
	p.flagAnswer(passwordQuestion)
	args := []string{"dfsctl", "backup", "run", p.mount, "--to", string(b.Repository)}
	if p.isInteractive() && p.hasLostMachine() && p.status.Cluster.Unreadable != "" &&
		p.flagAnswer(restoreQuestion) != no {
		s := p.addStep("look for lost files in the backup, and then back up",
			slices.Concat(args, p.restoreMissingFlag())...)
		// It fails while files are unreadable.
		s.readsTerminal = true
		s.optional = true
	}

	presentAt := cmp.Or(b.At, off)
	presentRuns := keepText(b.Keep)
	if at, runs := p.askBackupRules(presentAt, presentRuns); at != presentAt || runs != presentRuns {
		why := "back up now, and change the schedule"
		if runs != presentRuns && runs != forever {
			why += "; it deletes its backups except the last " + runs
		}
		p.addStep(why, append(args, "--at", at, "--keep", runs)...)
	}
}
