package plane

import (
	"fmt"
	"slices"
	"strings"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/net/cluster"
)

// The rules by which a machine admits tasks outside the sandbox. Every peer applies them to the records in the log, in
// order to plan. The machine that has taken a task applies them again, to a record of its present settings.

// TrustAll is the entry of MachineRecord.Trust that stands for every member.
const TrustAll = "all"

// ProtocolOwner is the Owner of the tasks of the JSON protocol.
const ProtocolOwner = "protocol"

// Trusts reports whether the machine named self accepts such tasks, their retries and their input from a peer.
func (r *MachineRecord) Trusts(self string, p Proposer) bool {
	return p.Name != "" &&
		(p.Name == self || p.IsAdmin || slices.Contains(r.Trust, p.Name) || slices.Contains(r.Trust, TrustAll))
}

// Refuses says why the machine named self does not admit a task, or returns "".
func (r *MachineRecord) Refuses(self string, a Applicant) string {
	isOwn := a.IsOwn && r.TrustsOwnTasks
	strangers := r.strangers(self, a.Origin)
	trustSetting := ""
	if len(strangers) > 0 {
		trustSetting = " task-trust " + strings.Join(slices.Concat(r.Trust, strangers), ",")
	}

	switch {
	case a.Submitter.Name == "" || a.Restarter.Name == "":
		return "the task's peer is unknown"
	case !isOwn && !r.SandboxOptional:
		return requiresSandbox(trustSetting)
	case !isOwn && r.Obstacle != "":
		return r.Obstacle
	case len(strangers) > 0:
		return fmt.Sprintf("it does not trust %s: dfsd config set%s, on that peer", strings.Join(strangers, " or "),
			trustSetting)
	case !a.HasUser:
		return "the task's user is unknown"
	case !isOwn && !slices.Contains(r.UIDs, a.UID):
		return fmt.Sprintf("it does not admit UID %d, who needs an account there, and must be in its task-group or "+
			"run that peer", a.UID)
	case a.Mount != "" && a.Mount != r.Mount:
		return "it does not mount the drive at " + a.Mount + ", as the task's peer does"
	}
	return ""
}

func requiresSandbox(furtherSettings string) string {
	return "it requires the sandbox: dfsd config set task-sandbox optional" + furtherSettings + ", on that peer"
}

// strangers returns the names of the peers of an origin that the machine does not trust.
func (r *MachineRecord) strangers(self string, origin Origin) (names []string) {
	for _, p := range []Proposer{origin.Submitter, origin.Restarter} {
		if !r.Trusts(self, p) {
			names = append(names, p.Name)
		}
	}
	return slices.Compact(names)
}

// RefusesReady is like Refuses. For a confidential task it checks only the settings, because the log lacks its user.
func (r *MachineRecord) RefusesReady(self string, t *Ready) string {
	switch {
	case !t.IsConfidential():
		return r.Refuses(self, t.Applicant)
	case r.TrustsOwnTasks:
		return ""
	case !r.SandboxOptional:
		return requiresSandbox("")
	}
	return r.Obstacle
}

// NeverOutside says why no machine runs t outside the sandbox, or returns "". t must have its whole Spec.
func (t *Task) NeverOutside() string {
	applicant := t.Applicant()
	switch runtime := t.PlainRuntime(); {
	case t.Owner == ProtocolOwner:
		return "tasks of the JSON protocol always run in the sandbox"
	case runtime != "native" && runtime != Python:
		return "only commands and scripts of Linux run outside the sandbox, and no WebAssembly or Starlark"
	case !applicant.HasUser:
		return "tasks without a user of Linux, such as those from Windows, always run in the sandbox"
	case !applicant.IsOwn && !MayBeAdmitted(applicant.UID):
		return "the tasks of root and of nobody always run in the sandbox"
	}
	return ""
}

// MayBeAdmitted reports whether a machine may have a UID in its record.
func MayBeAdmitted(uid uint32) bool { return uid != 0 && uid != nobody && uid != 1<<32-1 }

// lacksForNoSandbox is Lacks for a task outside the sandbox, which needs no part of the sandbox to run a command.
func (w *Report) lacksForNoSandbox(t *Ready) string {
	if reason := w.Record.RefusesReady(w.Peer, t); reason != "" {
		return reason
	}

	runtime, _, _ := strings.Cut(strings.TrimSuffix(t.Runtime, suffixRoot), memberPrefix)
	if strings.HasPrefix(runtime, Python) && !w.Has(runtime) {
		return "it cannot run " + Python + " programs"
	}
	return ""
}

// proposers answers AskProposers.
func (v View) proposers() (reports []Report, err error) {
	facts := state.NewView(v.reader)
	if format, err := facts.Level(); err != nil || format < level.Level28 {
		return nil, err
	}

	members, err := facts.Members()
	for _, m := range members {
		if m.Role <= cluster.User {
			proposer := Proposer{ID: m.ID, Name: m.Name, IsAdmin: m.Role == cluster.Admin}
			reports = append(reports, Report{Peer: m.Name, Proposer: proposer})
		}
	}
	return reports, err
}

// ProposerWithID returns a member from an answer to AskProposers, or the zero value, which no machine trusts.
func (r *Reply) ProposerWithID(id cluster.PeerID) Proposer {
	return r.findProposer(func(p Proposer) bool { return p.ID == id })
}

// ProposerNamed is like ProposerWithID.
func (r *Reply) ProposerNamed(name string) Proposer {
	return r.findProposer(func(p Proposer) bool { return p.Name == name })
}

func (r *Reply) findProposer(matches func(Proposer) bool) Proposer {
	for i := range r.Reports {
		if matches(r.Reports[i].Proposer) {
			return r.Reports[i].Proposer
		}
	}
	return Proposer{}
}
