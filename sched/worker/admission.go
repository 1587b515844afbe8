package worker

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/sched/plane"
)

// Admission has the settings and facts by which this machine admits tasks outside the sandbox. The zero value admits
// none.
type Admission struct {
	SandboxOptional bool            // the setting task-sandbox optional
	Trust           []string        // the setting task-trust
	Mount           string          // the setting mount, or ""
	Users           func() []uint32 // returns this machine's UIDs that it admits; it may be slow

	Obstacle       string // why this machine cannot run such tasks; "": it can
	TrustsOwnTasks bool   // it can run those that Options.Trust knows
}

const usersLifetime = 30 * time.Second // after which Admission.Users is called again

// admittedUsers caches the result of Admission.Users.
type admittedUsers struct {
	loadOnce sync.Once

	mu   sync.Mutex
	uids []uint32 // on the drive, sorted
}

// Record returns the record of this machine's present settings. The log may still have an earlier one.
func (w *Worker) Record() plane.MachineRecord {
	settings := &w.opts.Admission
	record := plane.MachineRecord{
		SandboxOptional: settings.SandboxOptional,
		TrustsOwnTasks:  settings.TrustsOwnTasks,
		Obstacle:        truncate(settings.Obstacle, plane.ErrorMax),
		Trust:           settings.Trust,
		Cards:           w.offeredCards(),
		CPUs:            uint64(w.slotCount()),
		TakesNoTasks:    w.limits.Load().NoTasks,
	}
	if settings.SandboxOptional || settings.TrustsOwnTasks {
		record.Mount = cmp.Or(w.opts.Mount(), settings.Mount) // a peer that stops or starts has no mount
	}

	if settings.SandboxOptional {
		w.admitted.loadOnce.Do(func() { w.loadAdmittedUsers() })
		w.admitted.mu.Lock()
		defer w.admitted.mu.Unlock()
		record.UIDs = w.admitted.uids
	}
	return record
}

// watchAdmittedUsers keeps the admitted users up to date, until ctx ends.
func (w *Worker) watchAdmittedUsers(ctx context.Context) {
	for w.opts.Admission.SandboxOptional && clock.Sleep(ctx, usersLifetime) {
		if w.loadAdmittedUsers() {
			w.Changed()
		}
	}
}

// loadAdmittedUsers reports whether the users have changed.
func (w *Worker) loadAdmittedUsers() bool {
	var uids []uint32
	mapping := w.opts.IDs.Users
	for _, uid := range w.opts.Admission.Users() {
		if plane.MayBeAdmitted(uid) && mapping.Here(mapping.Drive(uid)) == uid { // or its tasks run as somebody else
			uids = append(uids, mapping.Drive(uid))
		}
	}

	slices.Sort(uids)
	uids = slices.Compact(uids)
	count := len(uids)
	uids = uids[:min(count, plane.AdmittedUIDsMax)]

	w.admitted.mu.Lock()
	hasChanged := !slices.Equal(uids, w.admitted.uids)
	w.admitted.uids = uids
	w.admitted.mu.Unlock()

	if hasChanged && count > len(uids) {
		w.opts.Logger.Warn("only the lowest UIDs of the task-group may leave the sandbox", "admitted", len(uids))
	}
	return hasChanged
}

// admit decides whether job may run outside the sandbox. logged is its task as the log has it.
//
// If this machine's record rules the task out, the plan has used an earlier record, and will choose another machine
// once the task is given back. After any other refusal the task would come here again, so it fails.
func (w *Worker) admit(ctx context.Context, logged plane.Ready, job *Job) (giveBack bool, err error) {
	self := w.opts.Daemon.Self()
	record := w.Record()
	if record.RefusesReady(self, &logged) != "" {
		return true, nil
	}

	members, _, err := w.opts.Daemon.Ask(ctx, plane.Ask{What: plane.AskProposers}, false)
	if err != nil {
		return true, nil
	}
	if reason := refusalOf(job, self, &record, &members); reason != "" {
		return false, fault.New(self, fault.Refused, "%s", reason)
	}
	return job.Task.Mount != "" && job.Mount == "", nil // the peer is starting or stopping
}

// refusalOf checks the claims that the plan has believed: that the task is trusted, and that its peers have kept their
// names and roles. members is the answer to plane.AskProposers.
func refusalOf(job *Job, self string, record *plane.MachineRecord, members *plane.Reply) string {
	task := job.Task
	if !job.Trusted {
		task.Runtime = task.PlainRuntime()
	}

	for _, p := range []*plane.Proposer{&task.Origin.Submitter, &task.Origin.Restarter} {
		present := members.ProposerWithID(p.ID)
		if present.Name == "" {
			return "the task comes from a peer that may no longer submit tasks: " + cmp.Or(p.Name, "unknown")
		}
		*p = present
	}
	return cmp.Or(task.NeverOutside(), record.Refuses(self, task.Applicant()))
}

// CheckInputSender returns an error unless a peer may send standard input to this machine's tasks outside the sandbox.
func (w *Worker) CheckInputSender(ctx context.Context, sender cluster.PeerID) error {
	members, _, err := w.opts.Daemon.Ask(ctx, plane.Ask{What: plane.AskProposers}, false)
	if err != nil {
		return err
	}

	self := w.opts.Daemon.Self()
	record := w.Record()
	if !record.Trusts(self, members.ProposerWithID(sender)) {
		return fault.Advise(fault.New("task feed", fault.Permission,
			"the task runs outside the sandbox, and %s does not trust this peer", self),
			"send the input from the peer that has submitted the task")
	}
	return nil
}
