package control

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"dfs/sched/assign"
	"dfs/sched/plane"
	"dfs/sched/worker"
)

// registerLimits adds the verb by which `dfsd up` passes on the settings task-cpus and task-memory.
func (s *Service) registerLimits(mux *http.ServeMux) {
	if s.worker == nil {
		return
	}
	handle(mux, "worker/limits", func(_ context.Context, limits worker.Limits) (Done, error) {
		s.worker.SetLimits(limits)
		return Done{Schema: Schema}, nil
	})
}

// roomReasons says whether a task fits no peer, or a peer keeps room for it or against it. work is the answer to
// plane.AskWork.
func roomReasons(task plane.Ready, work plane.Reply) (reasons []string) {
	planned := assign.Candidates(work)
	if assign.FitsNoPeer(task, planned) {
		advice := "submit it with less --cpus or --memory"
		if task.GPUs > 0 {
			advice += ", or with other --gpus"
		}
		return []string{"it fits no peer that answers, even an idle one, so none reserves capacity for it: " + advice}
	}

	unplanned := slices.Clone(planned)
	assign.Plan(work.Work, planned, work.Bank.Free(), work.Tasks...)
	for i, p := range planned {
		cardsReason := keptCardsReason(task.ID, p.Peer, p.KeepsCardsFor(task))
		switch keptFor := p.KeepsRoomFor(); {
		case keptFor == task.ID:
			reasons = append(reasons,
				p.Peer+" reserves capacity for it, and starts it when enough tasks have ended there")
		case p.KeepsOut(task) && unplanned[i].FitsWhenEmpty(task):
			reasons = append(reasons, fmt.Sprintf("it waits behind the large task %d, for which %s reserves capacity",
				keptFor, p.Peer))
		case cardsReason != "" && unplanned[i].FitsWhenEmpty(task):
			reasons = append(reasons, cardsReason)
		}
	}
	return reasons
}

// unfitTasks counts the tasks of a request that no member could run, even an idle one.
type unfitTasks struct {
	count   int
	reasons []string // of the first of them, by peer

	// unheard returns the logged abilities of the members whose load is unknown. They may be away, and fit later.
	unheard func() []plane.Report
	origin  func() plane.Origin // of the tasks outside the sandbox
}

func (s *taskSubmitter) newUnfitTasks(ctx context.Context) *unfitTasks {
	origin := sync.OnceValue(func() plane.Origin {
		own, _ := ownOrigin(ctx, s.log) // only a note depends on it
		return own
	})
	return &unfitTasks{origin: origin, unheard: sync.OnceValue(func() []plane.Report {
		reports := s.runtimes.reports(ctx)
		abilities, _, _ := s.log.Ask(ctx, plane.Ask{What: plane.AskAbilities}, false) // only a note depends on it
		return slices.DeleteFunc(abilities.Reports, func(member plane.Report) bool {
			isHeard := func(r plane.Report) bool { return r.Peer == member.Peer && r.Slots > 0 }
			return slices.ContainsFunc(reports, isHeard)
		})
	})}
}

// mayFitUnheard reports whether a member whose load is unknown has all that a task needs, apart from its size.
func (u *unfitTasks) mayFitUnheard(task plane.Ready) bool {
	return slices.ContainsFunc(u.unheard(), func(member plane.Report) bool {
		hasCards := uint64(plane.CardsOfType(member.Record.Cards, task.GPUType).Len()) >= task.GPUs
		return (task.OnlyPeer == "" || task.OnlyPeer == member.Peer) && hasCards && member.Lacks(task) == ""
	})
}

// add counts the tasks of op, which has the whole specs also of confidential tasks.
func (u *unfitTasks) add(op *plane.Submit, confidential bool, reports []plane.Report) {
	for _, spec := range op.Tasks {
		task := plane.Task{Owner: op.Owner, Spec: spec, OnlyPeer: spec.ChosenPeer()}
		if confidential {
			task.Spec = publicSpec(spec, op.Owner)
			task.OnlyPeer = spec.Home
		}
		if task.NoSandbox {
			task.Origin = u.origin()
		}
		ready := task.Ready()
		ready.OnDrive = task.OnDrive()

		reasons := assign.LastingRefusals(ready, reports)
		if len(reasons) == 0 || u.mayFitUnheard(ready) {
			continue
		}
		if u.count == 0 {
			u.reasons = reasons
		}
		u.count++
	}
}

const unfitReasonsMax = 5 // in one note

// note returns Submitted.Unfit.
func (u *unfitTasks) note() string {
	if u.count == 0 {
		return ""
	}

	text := "the task fits no member, even an idle one, and waits until that changes"
	if u.count > 1 {
		text = fmt.Sprintf("%d tasks fit no member, even an idle one, and wait until that changes", u.count)
	}
	return text + "\n  " + strings.Join(u.reasons[:min(len(u.reasons), unfitReasonsMax)], "\n  ")
}
