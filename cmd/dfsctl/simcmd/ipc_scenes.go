package simcmd

import (
	"fmt"
	"slices"

	"dfs/osmodel/ipc"
)

func ipcInputTable(object string, calls []ipc.Call) *problemInputTable {
	sends := []string{"send", "try-send"}
	receives := []string{"receive", "try-receive"}
	sendsAndReceives := slices.Concat(sends, receives)
	s := &problemInputTable{Columns: []problemInputColumn{{Name: "process"}}}
	switch object {
	case ipc.MonitorObject:
		conditions := []string{"wait", "signal", "broadcast"}
		s.Columns = append(s.Columns,
			problemInputColumn{Name: "call", Choices: append([]string{"enter", "leave"}, conditions...)},
			problemInputColumn{Name: "condition", For: conditions})
	case ipc.POSIXObject:
		s.Columns = append(s.Columns, problemInputColumn{
			Name:    "call",
			Choices: append(sendsAndReceives, "notify", "expire"),
		},
			problemInputColumn{Name: "text", For: sends}, problemInputColumn{Name: "priority", For: sends},
			problemInputColumn{Name: "buffer", For: receives})
	default:
		s.Columns = append(s.Columns, problemInputColumn{Name: "call", Choices: append(sendsAndReceives, "remove")},
			problemInputColumn{Name: "text", For: sends}, problemInputColumn{Name: "type", For: sendsAndReceives},
			problemInputColumn{Name: "buffer", For: receives}, problemInputColumn{Name: "truncate", For: receives})
	}

	for _, c := range calls {
		row := []string{c.Who, c.Verb, c.Text, "", "", ""}
		if c.Try {
			row[1] = "try-" + c.Verb
		}
		if c.Verb == "send" || (c.Verb == "receive" && object == ipc.SystemVObject) {
			row[3] = fmt.Sprint(c.Number)
		}
		if c.Buffer >= 0 {
			row[4] = fmt.Sprint(c.Buffer)
		}
		if c.Truncate {
			row[5] = "yes"
		}
		s.Rows = append(s.Rows, row[:len(s.Columns)])
	}
	return s
}

// addIPCScenes draws the queues of the object before the first call and after each one.
func addIPCScenes(anim *solutionAnimation, opts ipc.Options, calls []ipc.Call, title string) {
	object, err := ipc.NewObject(opts)
	if err != nil {
		return
	}

	var processes, conditions []string
	for _, c := range calls[:min(len(calls), scenesMax)] {
		processes = appendUnique(processes, c.Who)
		if opts.Object == ipc.MonitorObject && c.Text != "" {
			conditions = appendUnique(conditions, c.Text)
		}
	}
	if anim.exceedsItemLimit(max(len(processes), len(conditions)), "processes or conditions") {
		return
	}

	for _, who := range processes {
		anim.colouredLabel(who)
	}

	received := anim.newQueue("received")
	queues := func() []sceneQueue {
		state := object.State()
		if opts.Object == ipc.MonitorObject {
			list := []sceneQueue{anim.newQueue("entry queue", state.Entry...), anim.newQueue("inside", state.Inside)}
			if opts.Signal == ipc.Hoare {
				list = append(list, anim.newQueue("signallers", state.Urgent...))
			}
			for _, name := range conditions {
				list = append(list, anim.newQueue("condition "+name, state.Conditions[name]...))
			}
			return list
		}

		messages := anim.newQueue("messages")
		for _, m := range state.Messages {
			messages.Items = append(messages.Items, newIPCMessage(opts.Object, m).sceneLabel())
		}
		return []sceneQueue{anim.newQueue("wait to send", state.Senders...), messages,
			anim.newQueue("wait to receive", state.Receivers...), received}
	}

	receive := func(who string, m *ipcMessage) {
		if m != nil {
			received.Items = append(received.Items,
				sceneLabel{Text: m.Text, Note: "by " + who, Hue: anim.colouredLabel(who).Hue})
		}
	}

	anim.add(animationScene{Text: title + ": before the first call", Queues: queues()})
	for i, c := range calls {
		step := newIPCStep(opts.Object, object.Do(c))
		receive(step.Who, step.Message)
		for _, w := range step.Woken {
			receive(w.Who, w.Message)
		}
		if !anim.add(animationScene{
			Text:   step.call + ": " + step.result(),
			Row:    i + 1,
			Queues: queues(),
			Tone:   map[string]colourTone{"waits": toneWarn, "error": toneBad}[step.Outcome],
		}) {
			return
		}
	}
}

func (m *ipcMessage) sceneLabel() sceneLabel {
	if m.Priority != nil {
		return sceneLabel{Text: m.Text, Note: fmt.Sprintf("priority %d", *m.Priority)}
	}
	return sceneLabel{Text: m.Text, Note: fmt.Sprintf("type %d", *m.Type)}
}
