package control

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"dfs/net/fault"
	"dfs/sched/assign"
	"dfs/sched/plane"
)

// The checks in this file tell users early what the machines will decide. They permit nothing: see worker.Admission.

// ModeAsk describes a task for "task/mode".
type ModeAsk struct {
	Mount        string `json:"mount,omitempty"` // this field and the next four are as in TaskAsk
	Peer         string `json:"peer,omitempty"`
	CPUs         uint64 `json:"cpus,omitempty"`
	Network      bool   `json:"network,omitempty"`
	Confidential bool   `json:"confidential,omitempty"`
	OnDrive      bool   `json:"on_drive,omitempty"` // it names a path on the drive
}

// Mode answers a ModeAsk.
type Mode struct {
	Schema int `json:"schema"`
	// NoSandbox says that leaving the sandbox costs the task no machine: all that could run it there admit it outside.
	NoSandbox bool `json:"no_sandbox"`
}

// mode serves "task/mode". It uses only the facts in the log, so its answer does not depend on which peers are awake.
func (s *taskSubmitter) mode(ctx context.Context, req ModeAsk) (doc Mode, err error) {
	doc.Schema = Schema
	languages := s.newLanguageChooser()
	onlyPeer, err := languages.chosenPeer(ctx, TaskAsk{Peer: req.Peer, Confidential: req.Confidential})
	if err != nil {
		return doc, err
	}
	if req.Confidential {
		onlyPeer = s.log.Self()
	}
	if err := languages.loadRecords(ctx, false); err != nil {
		return doc, err
	}

	if s.mountPoint != nil && (req.Mount == "" || memberOf(ctx) != "") {
		req.Mount = s.mountPoint()
	}
	options := plane.RunOptions{As: identityOf(ctx).Renumbered(s.idMapping.Users.Drive, s.idMapping.Groups.Drive)}
	task := plane.Task{
		Owner: memberOf(ctx),
		Spec:  plane.Spec{Runtime: "native", Network: req.Network, Mount: req.Mount, Env: options.Variables(nil)},
	}
	inside := task.Ready()
	task.NoSandbox = true
	task.Origin = languages.origin
	outside := task.Ready()

	for _, member := range languages.records {
		record := &member.Record
		isExcluded := (onlyPeer != "" && member.Peer != onlyPeer) || (record.TakesNoTasks && !req.Confidential) ||
			(record.CPUs > 0 && req.CPUs > record.CPUs) || (req.OnDrive && member.Runtimes&plane.Unmounted != 0)
		switch {
		case isExcluded:
		case member.Lacks(outside) == "":
			doc.NoSandbox = true
		case member.Lacks(inside) == "":
			return Mode{Schema: Schema}, nil
		}
	}
	return doc, nil
}

// loadRecords sets c.records and c.origin, unless they are set and need not be fresh.
func (c *languageChooser) loadRecords(ctx context.Context, fresh bool) error {
	if c.records != nil && !fresh {
		return nil
	}

	r, _, err := c.log.Ask(ctx, plane.Ask{What: plane.AskAbilities}, fresh)
	if err != nil {
		return err
	}
	for i, report := range r.Reports {
		if report.Peer == c.log.Self() && c.worker != nil { // a sidecar that has just started is not in the state yet
			c.worker.EnsureReported(ctx) // it waits for the cards
			r.Reports[i].Runtimes = c.worker.Abilities()
			r.Reports[i].Record = c.worker.Record()
		}
	}

	c.origin, err = ownOrigin(ctx, c.log)
	c.records = r.Reports
	return err
}

// ownOrigin returns the Origin that the log will give to a task of this peer.
func ownOrigin(ctx context.Context, log stateClient) (plane.Origin, error) {
	members, _, err := log.Ask(ctx, plane.Ask{What: plane.AskProposers}, false)
	self := members.ProposerNamed(log.Self())
	return plane.Origin{Submitter: self, Restarter: self}, err
}

// checkAdmitted refuses a task outside the sandbox that can never run. Unless req.MayWait is set, it also refuses one
// that no machine admits at present.
func (c *languageChooser) checkAdmitted(ctx context.Context, req TaskAsk, spec plane.Spec) error {
	task := plane.Task{Owner: req.Owner, Spec: spec}
	if reason := task.NeverOutside(); reason != "" {
		return fault.Advise(fault.New("task submit", fault.Refused, "%s", reason),
			"the same command without --no-sandbox and without GPUs, or as an ordinary user of Linux")
	}
	if req.MayWait {
		return nil
	}

	onlyPeer := req.Peer
	if req.Confidential {
		onlyPeer = c.log.Self()
	}

	var refusals []string
	for _, fresh := range []bool{false, true} { // only a refusal is worth a question to the leader
		if err := c.loadRecords(ctx, fresh); err != nil {
			return err
		}
		if c.origin.Submitter.Name == "" { // the log refuses the task, and names the role or the level
			return nil
		}

		task.Origin = c.origin
		refusals = refusalsOfAll(c.records, task.Ready(), onlyPeer, req.Confidential)
		if refusals == nil {
			return nil
		}
	}

	err := fault.New("task submit", fault.Refused, "no machine admits this task outside the sandbox. %s",
		strings.Join(refusals[:min(len(refusals), unfitReasonsMax)], ". "))
	return fault.Advise(err, "ask a machine's admin to allow it; with --detach, the task waits for that")
}

// checkMoveAdmitted refuses to move a task outside the sandbox to a peer that does not admit it. The move would end the
// running attempt, and no other would start.
func (t *taskHandler) checkMoveAdmitted(ctx context.Context, task plane.Task, peer string) error {
	if !task.NoSandbox || task.State.Ended() {
		return nil
	}

	members, err := t.log.askFresh(ctx, plane.Ask{What: plane.AskAbilities})
	if err != nil {
		return err
	}
	own, err := ownOrigin(ctx, t.log)
	if err != nil || own.Restarter.Name == "" { // the log refuses the move, and names the role
		return err
	}

	task.Origin.Restarter = own.Restarter
	if refusals := refusalsOfAll(members.Reports, task.Ready(), peer, task.Private != ""); refusals != nil {
		return fault.New("task move", fault.Refused, "%d runs outside the sandbox. %s", task.ID, refusals[0])
	}
	return nil
}

// refusalsOfAll returns nil if a member admits the task. Otherwise it returns each reason once, behind the names of the
// members that give it. Members that lack the least come first.
func refusalsOfAll(members []plane.Report, task plane.Ready, onlyPeer string, isConfidential bool) (lines []string) {
	takesNoTasks := func(member plane.Report) bool { return member.Record.TakesNoTasks && !isConfidential }
	distance := func(member plane.Report) int {
		switch {
		case takesNoTasks(member):
			return 3
		case assign.LacksCards(member, task) != "":
			return 2
		case !member.Record.SandboxOptional:
			return 1
		}
		return 0
	}
	members = slices.SortedFunc(slices.Values(members), func(a, b plane.Report) int {
		return cmp.Or(cmp.Compare(distance(a), distance(b)), cmp.Compare(a.Peer, b.Peer))
	})

	var reasons []string
	names := map[string][]string{}
	for _, member := range members {
		if onlyPeer != "" && member.Peer != onlyPeer {
			continue
		}

		reason := cmp.Or(assign.LacksCards(member, task), member.Lacks(task))
		if takesNoTasks(member) {
			reason = assign.TakesNoTasks
		}
		if reason == "" {
			return nil
		}
		if names[reason] == nil {
			reasons = append(reasons, reason)
		}
		names[reason] = append(names[reason], member.Peer)
	}

	for _, reason := range reasons {
		lines = append(lines, someNames(names[reason])+": "+reason)
	}
	if lines == nil {
		return []string{cmp.Or(onlyPeer, "every member") + ": it takes no tasks"}
	}
	return lines
}

func someNames(names []string) string {
	if len(names) > unfitReasonsMax {
		return strings.Join(names[:unfitReasonsMax], ", ") + " and others"
	}
	return strings.Join(names, ", ")
}
