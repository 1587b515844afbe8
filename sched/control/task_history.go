package control

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"dfs/net/fault"
	"dfs/sched/plane"
)

// TaskFilter selects tasks that have ended.
type TaskFilter struct {
	Limit uint64 `json:"limit,omitempty"` // how many of the newest selected tasks; default 1,000
	State string `json:"state,omitempty"`
	Owner string `json:"owner,omitempty"`
	Peer  string `json:"peer,omitempty"`
	Name  string `json:"name,omitempty"`
	Brief bool   `json:"brief,omitempty"` // without results, errors and notes
}

const defaultHistoryLimit = 1_000

func (f *TaskFilter) matches(info *TaskInfo) bool {
	return (f.State == "" || f.State == info.State) && (f.Peer == "" || f.Peer == info.Peer) &&
		(f.Owner == "" || f.Owner == info.Owner || f.Owner == info.Login) &&
		(f.Name == "" || f.Name == info.Name || f.Name == info.Label)
}

// history returns tasks that have ended, the newest last.
func (t *taskHandler) history(ctx context.Context, filter TaskFilter) (Tasks, error) {
	doc := Tasks{Schema: Schema, Tasks: []TaskInfo{}}
	if states := []string{"", "done", "failed", "cancelled"}; !slices.Contains(states, filter.State) {
		return doc, fault.New("task history", fault.Invalid, "%q is not the state of an ended task: %s",
			filter.State, strings.Join(states[1:], ", "))
	}

	limit := int(min(cmp.Or(filter.Limit, defaultHistoryLimit), plane.TasksRemembered))
	for ask := (plane.Ask{What: plane.AskEnded}); ; {
		r, err := t.log.askFresh(ctx, ask)
		if err != nil {
			return doc, err
		}

		for _, task := range slices.Backward(r.Tasks) {
			if info := t.describe(task); len(doc.Tasks) < limit && isVisible(ctx, &task) && filter.matches(&info) {
				if filter.Brief {
					info.Result = nil
					info.Error = ""
					info.Notes = nil
					info.Command = nil
				}
				doc.Tasks = append(doc.Tasks, info)
			}
		}
		if !r.More || len(doc.Tasks) == limit {
			slices.Reverse(doc.Tasks)
			return doc, nil
		}
		ask.From = r.Tasks[0].End()
	}
}
