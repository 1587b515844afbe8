package admin

import (
	"fmt"
	"strings"
)

const sparedTasksNamedMax = 10

// SparedTask is a running task that a drain lets finish, because it may not start again on another peer.
type SparedTask struct {
	ID   uint64 `json:"id,string"`
	Name string `json:"name,omitempty"` // absent for a confidential task, and for ordinary users
}

// NameTasks lists the first tasks for people, as in "7 (train.py), 9".
func NameTasks(tasks []SparedTask) string {
	var names []string
	for _, t := range tasks[:min(len(tasks), sparedTasksNamedMax)] {
		name := fmt.Sprint(t.ID)
		if t.Name != "" {
			name += " (" + Printable(t.Name) + ")"
		}
		names = append(names, name)
	}

	text := strings.Join(names, ", ")
	if more := len(tasks) - len(names); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// StillRunsText says that a peer is not empty because of tasks.
func StillRunsText(peer string, tasks []SparedTask) string {
	return peer + " still runs tasks that cannot restart elsewhere: " + NameTasks(tasks)
}
