package setup

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"dfs/cmd/internal/cli"
)

// planStep is one command of a plan.
type planStep struct {
	reason        string
	args          []string
	secret        string // its standard input, which is never shown
	readsTerminal bool   // it may read the terminal
	optional      bool   // the plan goes on if it fails
}

func (s planStep) String() string {
	words := make([]string, len(s.args))
	for i, arg := range s.args {
		words[i] = cli.ShellQuote(arg)
	}
	return strings.Join(words, " ")
}

// questionWithDefault is a question as it is put in one state.
type questionWithDefault struct {
	*question
	text          string
	defaultAnswer string             // the default; "": an answer is needed
	check         func(string) error // of the parsed answer; may be nil
}

// answerer is the person or the script that runs setup.
type answerer interface {
	// answer returns a parsed and checked answer, and whether it was given explicitly.
	answer(questionWithDefault) (text string, explicit bool, err error)
	// flagAnswer returns the answer of a flag without asking, or "".
	flagAnswer(*question) string
	// isInteractive reports whether a person can be asked.
	isInteractive() bool
	printLine(format string, args ...any)
}

// planner turns states and answers into steps, one topic after the other.
type planner struct {
	answerer
	machineState
	topics []func()

	steps       []planStep
	needsReread bool  // the steps change the state on which the next topic depends
	err         error // the first one; later questions are not asked

	createsDrive, joinsDrive bool // in this run; otherwise all defaults are the present values
	people                   []localAccount
	sharedGroup              string   // of the shared folder; "": none
	addsMissingFolders       bool     // the people get the folders and the membership that they lack
	hasUnmappedAccounts      bool     // accounts of this machine have wrong numbers on the drive
	machineKind              string   // of this machine; "": not yet asked
	lostPeers                []string // the members that the user has given up
	rejoiningPeers           []string // the others that answer, during a recovery
	answers                  map[*question]string

	switchesDrive bool   // this run puts an old drive aside, and keeps its data directory
	oldMount      string // of that drive
	token         string // with which this machine joins
}

func newPlanner(a answerer) *planner {
	p := &planner{answerer: a, answers: map[*question]string{}}
	p.topics = []func(){p.planUnfinishedJoin, p.planOldDataDir, p.planService, p.planAbsentPeers, p.planKind,
		p.planVote, p.planIDMapping, p.planUnfinishedRestore, p.planPeople, p.planIDMapping, p.planFolders, p.planTasks,
		p.planRunTasks, p.planInotify, p.planReadWhenCutOff, p.planSnapshots, p.planAlert, p.planBackup,
		p.planPlaceholders, p.planInvitation, p.planRemoval}
	return p
}

func (p *planner) isDone() bool { return len(p.topics) == 0 }

// plan returns the steps of all further topics that can be decided in this state.
func (p *planner) plan(s machineState) ([]planStep, error) {
	p.machineState = s
	p.steps = nil
	p.needsReread = false
	p.planStoppedDrive()
	for ; !p.isDone() && !p.needsReread && p.err == nil; p.topics = p.topics[1:] {
		p.topics[0]()
	}
	return p.steps, p.err
}

func (p *planner) ask(q questionWithDefault) (text string, explicit bool) {
	if p.err == nil {
		text, explicit, p.err = p.answer(q)
	}
	if p.err != nil {
		return "", false
	}
	if explicit || p.createsDrive || p.joinsDrive {
		p.answers[q.question] = text
	}
	return text, explicit
}

// keepsDriveSettings reports whether this run takes the drive's choices as they are, because it only adds or replaces a
// machine.
func (p *planner) keepsDriveSettings() bool { return p.joinsDrive || len(p.lostPeers) > 0 }

// askUnlessKnown is ask, but takes the default if the drive knows the answer, and no flag gives another.
func (p *planner) askUnlessKnown(known bool, q questionWithDefault) (text string, explicit bool) {
	if known && p.keepsDriveSettings() && p.err == nil && p.flagAnswer(q.question) == "" &&
		(q.check == nil || q.check(q.defaultAnswer) == nil) {
		return q.defaultAnswer, false
	}
	return p.ask(q)
}

func (p *planner) askYesNo(q *question, fallback, format string, args ...any) bool {
	text, _ := p.ask(questionWithDefault{q, fmt.Sprintf(format, args...), fallback, nil})
	return text == yes
}

// addStep appends a step, and returns it for further fields.
func (p *planner) addStep(reason string, args ...string) *planStep {
	if isOwnProgram(args[0]) {
		args = slices.Concat(args, p.dataFlag)
	}
	p.steps = append(p.steps, planStep{reason: reason, args: args})
	return &p.steps[len(p.steps)-1]
}

func isOwnProgram(program string) bool { return program == "dfsd" || program == "dfsctl" }

func (p *planner) drivePath(name string) string { return path.Join(p.mount, name) }

// requireProgram returns an error if a program is not installed.
func (p *planner) requireProgram(program string) error {
	if slices.Contains(p.missingPrograms, program) {
		return invalidError("this needs the package %s; answer none, install it, and run setup again", program)
	}
	return nil
}

// resumeCommand returns the command that repeats the answers so far, without the secret ones. A plain repetition would
// find an existing drive, and so have other defaults.
func (p *planner) resumeCommand() string {
	args := slices.Concat([]string{"dfsd", "setup"}, p.dataFlag)
	if p.isRoot {
		args = slices.Insert(args, 0, "sudo")
	}
	for _, q := range questions {
		text, asked := p.answers[q]
		if !asked {
			text = p.flagAnswer(q)
		}
		if text != "" && !q.secret {
			args = append(args, "--"+q.flag, text)
		}
	}
	return planStep{args: args}.String()
}
