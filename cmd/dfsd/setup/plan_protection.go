package setup

import (
	"cmp"
	"slices"
	"strings"

	"dfs/cluster/admin"
	"dfs/cmd/internal/backup"
	"dfs/cmd/internal/peerconf"
)

func (p *planner) planSnapshots() {
	if !p.canAdminister() {
		return
	}
	present := cmp.Or(p.snapshots, off)
	usual := present
	text := "Snapshots bring back files that were overwritten."
	if p.creates {
		usual = usualSnapshots
	} else if present == off {
		text += ` "yes" takes ` + usualSnapshots + "."
	}

	wanted, _ := p.askUnlessKnown(true, prompt{askSnapshots, text + "\nHow many snapshots should be kept?", usual, nil})
	if wanted == yes {
		wanted = cmp.Or(p.snapshots, usualSnapshots)
	}

	why := "take snapshots, and delete the scheduled ones beyond these numbers"
	if wanted == off {
		why = "take no more snapshots; the present ones stay"
	}
	if wanted != present {
		p.addStep(why, "dfsctl", "snapshot", "schedule", p.mount, wanted)
	}
}

func (p *planner) planAlert() {
	present := peerconf.HookTarget(p.settings["on-event"])
	usual := keep
	text := "This machine has an alert. Another web address or command replaces it."
	if present == "" && p.joins && (p.kind == laptop || p.self().Optional()) {
		usual = none
		text = "Give the same address or command as on the other machine, to hear of failures here.\n" +
			"A machine without copies does not report a dead server, because it may be away itself."
	} else if present == "" && p.joins {
		usual = none
		text = "Give the same address or command as on the other machine, so that each reports the other."
	} else if present == "" {
		usual = none
		text = "Alerts tell you of failures. For your phone, subscribe in the app ntfy to a secret " +
			"topic, such as\n" + p.ntfy + ", and paste its address on each machine. A command works too."
	}

	wanted, _ := p.ask(prompt{askAlert, text + "\nWhere should alerts go?", usual, func(command string) error {
		program, _, _ := strings.Cut(command, " ")
		return p.requireProgram(program)
	}})

	switch wanted {
	case none:
		if present != "" {
			p.addStep("send no more alerts", "dfsd", "config", "unset", "on-event")
		}
		return
	case keep, present:
		if present == "" || !p.askYesNo(askTest, no, "Send a test?") {
			return
		}
	default:
		p.addStep("store the alert, which is not shown here", "dfsd", "config", "set", "on-event", "-").secret = wanted
		p.answers[askTest] = cmp.Or(p.flagAnswer(askTest), yes)
		if p.answers[askTest] == no {
			return
		}
	}
	p.addStep("send a test; check that it arrives", "dfsctl", "events", "test")
}

func (p *planner) planBackup() {
	if !p.canAdminister() {
		return
	}
	usual := none
	text := "A daily backup needs another disk, as in /mnt/usb/backup, or s3:https://HOST/BUCKET."
	for _, b := range p.backups {
		if b.Here {
			usual = string(b.Repository)
		} else if !p.lacksMachine(b) {
			text = b.Peer + " makes a backup already."
		}
	}

	check := func(to string) error {
		if to == none || to == usual {
			return nil
		}
		return p.checkRepository(to)
	}

	offered := usual
	stopped := p.stoppedBackups(p.lost...)
	for _, b := range stopped {
		var continues bool
		if text, continues = p.describeStopped(b); continues {
			offered = string(b.Repository)
			break
		}
	}

	to, _ := p.askUnlessKnown(len(p.backups) > 0 && len(stopped) == 0,
		prompt{askBackup, text + "\nWhere should this machine's backup go?", offered, check})
	if p.err == nil && usual != none && to != usual {
		p.printLine("The backup to %s goes on. \"dfsctl backup remove\" ends it.", usual)
	}
	i := slices.IndexFunc(p.backups, func(b admin.Backup) bool { return b.Here && string(b.Repository) == to })
	if i >= 0 {
		p.changeBackup(p.backups[i])
	} else if to != none {
		p.addBackup(to)
	}
	if to != none && p.err == nil {
		p.retireSchedules(to)
	}
}

// askRules takes the defaults, and returns the answers.
func (p *planner) askRules(at, runs string) (string, string) {
	at, _ = p.ask(prompt{askAt, "At what time of day?", at, nil})
	runs, _ = p.ask(prompt{askKeep, "Removing old backups keeps the disk from filling.\n" +
		"How many should stay: a number such as 30, or forever?", runs, nil})
	return at, runs
}

func (p *planner) addBackup(to string) {
	if p.offerRestore(to, func() { p.addBackup(to) }) {
		return
	}
	usual := forever
	if p.isInteractive() {
		usual = "" // both choices have a cost
	}

	at, runs := p.askRules("03:00", usual)
	args := []string{"dfsctl", "backup", "run", p.mount, "--to", to, "--every", "24h", "--at", at, "--keep", runs}
	args = append(args, p.missingFlag()...)
	if file := p.flagAnswer(askPassword); file != "" {
		args = append(args, "--password-file", file)
	} else if !p.isInteractive() && !p.hasPassword && p.err == nil {
		p.err = invalidError("the backup needs a password: add --password-file FILE")
	}
	p.addStep("back up now and daily. Keep the password outside the drive: without it, nothing can be restored",
		args...).asks = true
}

// changeBackup leaves the interval and the password as they are.
func (p *planner) changeBackup(b admin.Backup) {
	if p.content == backup.NoFiles && p.flagAnswer(askRestore) == yes &&
		p.offerRestore(string(b.Repository), func() { p.changeBackup(b) }) {
		return
	}
	p.flagAnswer(askPassword)
	args := []string{"dfsctl", "backup", "run", p.mount, "--to", string(b.Repository)}
	if p.isInteractive() && p.hasLostMachine() && p.status.Cluster.Unreadable != "" && p.flagAnswer(askRestore) != no {
		s := p.addStep("look for lost files in the backup, and then back up", slices.Concat(args, p.missingFlag())...)
		// It fails while files are unreadable.
		s.asks = true
		s.optional = true
	}

	presentAt := cmp.Or(b.At, off)
	presentRuns := keepText(b.Keep)
	if at, runs := p.askRules(presentAt, presentRuns); at != presentAt || runs != presentRuns {
		why := "back up now, and change the schedule"
		if runs != presentRuns && runs != forever {
			why += "; it deletes its backups except the last " + runs
		}
		p.addStep(why, append(args, "--at", at, "--keep", runs)...)
	}
}
