package simcmd

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/osmodel/draw"
	"dfs/osmodel/ipc"
)

func ipcSimulator() simulator {
	return simulator{
		kind:  "ipc",
		short: "synchronize processes by a monitor or a message queue",
		long: `Simulate processes that synchronize through a monitor or a message queue. The trace has one call per
line.

With --object monitor:
  WHO enter | WHO leave | WHO wait CONDITION | WHO signal CONDITION | WHO broadcast CONDITION

With --object posix, a queue that delivers the highest priority first:
  WHO send TEXT [PRIORITY] | WHO receive [BUFFER] | WHO notify | WHO expire

With --object sysv, a queue whose receivers select a type (0: any, N: this one, -N: the lowest up to N):
  WHO send TEXT TYPE | WHO receive [TYPE [BUFFER [truncate]]] | WHO remove

A call that cannot complete blocks until another process's call completes it, while try-send and try-receive fail
instead. expire makes a wait time out.

With --signal mesa, the signaller continues and the signalled process re-enters the monitor. With --signal hoare, the
signalled process runs at once and the signaller waits.`,
		addFlags: func(f *pflag.FlagSet) {
			human.Choice("monitor", "posix", "sysv|system v").Flag(f, "object", "monitor", "monitor|posix|sysv")
			human.Choice("mesa", "hoare").Flag(f, "signal", "mesa", "monitor: mesa|hoare")
			f.Int("messages", ipc.DefaultMessages, "posix: queue capacity in messages")
			f.Int("bytes", 0, "posix: maximum message size (default 8192); sysv: queue size in bytes (default 16384)")
		},
		traceFlags: traceFlagRules{
			settings:  []string{"object", "signal", "messages", "bytes"},
			algorithm: "object",
			applies:   ownedBy(ipcFlagObjects),
		},
		solve: solveIPC,
	}
}

// ipcFlagObjects are the objects for which a flag has a meaning.
var ipcFlagObjects = map[string][]string{
	"signal":   {ipc.MonitorObject},
	"messages": {ipc.POSIXObject},
	"bytes":    {ipc.POSIXObject, ipc.SystemVObject},
}

// ipcResult is the result of sim ipc. A monitor and a queue have different parts of it.
type ipcResult struct {
	Schema int       `json:"schema"`
	Object string    `json:"object"`
	Steps  []ipcStep `json:"steps"`
	*ipcMonitorState
	*ipcQueueState
}

type ipcMonitorState struct {
	Signal     string              `json:"signal"`
	Inside     *string             `json:"inside"` // null if the monitor is free
	Entry      []string            `json:"entry"`
	Urgent     []string            `json:"urgent"`
	Conditions map[string][]string `json:"conditions"`
}

type ipcQueueState struct {
	Messages  []ipcMessage `json:"messages"`
	Senders   []string     `json:"senders"`
	Receivers []string     `json:"receivers"`
}

type ipcStep struct {
	Who      string      `json:"who"`
	Op       string      `json:"op"`
	Outcome  string      `json:"outcome"` // done, waits, error
	Message  *ipcMessage `json:"message"` // that was received; null if none
	Error    *string     `json:"error"`
	Errno    string      `json:"errno,omitempty"`
	Woken    []ipcWakeup `json:"woken"`
	Notified string      `json:"notified,omitempty"`

	call string
}

type ipcWakeup struct {
	Who     string      `json:"who"`
	Message *ipcMessage `json:"message"` // that it received; null if none
	Errno   string      `json:"errno,omitempty"`
}

type ipcMessage struct {
	Text     string `json:"text"`
	Priority *int   `json:"priority,omitempty"` // posix
	Type     *int64 `json:"type,omitempty"`     // sysv
}

func newIPCMessage(object string, m ipc.Message) *ipcMessage {
	doc := &ipcMessage{Text: string(m.Body)}
	if object == ipc.POSIXObject {
		doc.Priority = &m.Priority
	} else {
		doc.Type = &m.Type
	}
	return doc
}

func (m *ipcMessage) String() string {
	if m.Priority != nil {
		return fmt.Sprintf("%s (%d)", m.Text, *m.Priority)
	}
	return fmt.Sprintf("%s (%d)", m.Text, *m.Type)
}

func newIPCStep(object string, s ipc.Step) ipcStep {
	doc := ipcStep{
		Who:      s.Who,
		Op:       s.Verb,
		Outcome:  "done",
		Woken:    []ipcWakeup{},
		Notified: s.Notify,
		call:     formatCall(s.Call, object),
	}

	if s.Try {
		doc.Op = "try-" + s.Verb
	}
	if s.Blocked {
		doc.Outcome = "waits"
	}
	if s.Err != nil {
		text := strings.TrimPrefix(s.Err.Error(), "ipc: ")
		doc.Outcome = "error"
		doc.Error = &text
		doc.Errno = ipc.Errno(object, s.Err)
	}
	if s.Message != nil {
		doc.Message = newIPCMessage(object, *s.Message)
	}

	for _, w := range s.Wakes {
		wake := ipcWakeup{Who: w.Who, Errno: ipc.Errno(object, w.Err)}
		if w.Message.Body != nil && w.Err == nil {
			wake.Message = newIPCMessage(object, w.Message)
		}
		doc.Woken = append(doc.Woken, wake)
	}
	return doc
}

// formatCall returns a call as it stands in the trace.
func formatCall(c ipc.Call, object string) string {
	words := []string{c.Who, c.Verb}
	if c.Try {
		words[1] = "try-" + c.Verb
	}
	if c.Text != "" {
		words = append(words, c.Text)
	}
	if typed := object == ipc.SystemVObject && c.Verb != "remove"; typed || c.Number != 0 {
		words = append(words, strconv.FormatInt(c.Number, 10))
	}
	return strings.Join(words, " ")
}

// setState puts the state of the object into the document.
func (r *ipcResult) setState(s ipc.State, signal string) {
	if r.Object == ipc.MonitorObject {
		r.ipcMonitorState = &ipcMonitorState{
			Signal:     signal,
			Entry:      nonNil(s.Entry),
			Urgent:     nonNil(s.Urgent),
			Conditions: s.Conditions,
		}
		if s.Inside != "" {
			r.Inside = &s.Inside
		}
		return
	}
	r.ipcQueueState = &ipcQueueState{
		Messages:  []ipcMessage{},
		Senders:   nonNil(s.Senders),
		Receivers: nonNil(s.Receivers),
	}
	for _, m := range s.Messages {
		r.Messages = append(r.Messages, *newIPCMessage(r.Object, m))
	}
}

// parseIPCOptions reads the flags.
func parseIPCOptions(flags *pflag.FlagSet) (opts ipc.Options, signal string, err error) {
	opts.Object, _ = flags.GetString("object")
	if !slices.Contains(simChoices["object"], opts.Object) {
		return opts, "", fmt.Errorf("unknown object %q, want one of %v", opts.Object, simChoices["object"])
	}

	flags.Visit(func(flag *pflag.Flag) {
		if owners, ok := ipcFlagObjects[flag.Name]; ok && !slices.Contains(owners, opts.Object) {
			err = cmp.Or(err, fmt.Errorf("--%s does not apply to %s", flag.Name, opts.Object))
		}
	})

	signal, _ = flags.GetString("signal")
	if !slices.Contains(simChoices["signal"], signal) {
		err = cmp.Or(err, fmt.Errorf("--signal %s: mesa or hoare", signal))
	}
	opts.Signal = map[string]ipc.Discipline{"mesa": ipc.Mesa, "hoare": ipc.Hoare}[signal]

	opts.Messages, _ = flags.GetInt("messages")
	opts.Bytes, _ = flags.GetInt("bytes")
	if (flags.Changed("messages") && opts.Messages < 1) || (flags.Changed("bytes") && opts.Bytes < 1) {
		err = cmp.Or(err, fmt.Errorf("--messages %d and --bytes %d: at least 1", opts.Messages, opts.Bytes))
	}
	return opts, signal, err
}

func solveIPC(flags *pflag.FlagSet, text string) (*simulationOutput, error) {
	opts, signal, err := parseIPCOptions(flags)
	if err != nil {
		return nil, err
	}

	calls, err := ipc.ReadTrace(strings.NewReader(text), opts.Object)
	if err != nil {
		return nil, err
	}

	// play returns the document after the first n calls. It calls onStep with the document after every call.
	play := func(n int, onStep func(ipcResult)) (ipcResult, error) {
		doc := ipcResult{Schema: 1, Object: opts.Object, Steps: []ipcStep{}}
		object, err := ipc.NewObject(opts)
		if err != nil {
			return doc, err
		}
		for _, c := range calls[:n] {
			doc.Steps = append(doc.Steps, newIPCStep(opts.Object, object.Do(c)))
			if onStep != nil {
				doc.setState(object.State(), signal)
				onStep(doc)
			}
		}
		doc.setState(object.State(), signal)
		return doc, nil
	}

	doc, err := play(len(calls), nil)
	if err != nil {
		return nil, err
	}

	rows := func(n int) (rows [][]string) {
		_, _ = play(min(n, len(calls)), func(d ipcResult) { // it had no error above
			s := d.Steps[len(d.Steps)-1]
			rows = append(rows, []string{s.call, s.result(), strings.Join(d.describeState(), "; ")})
		})
		return rows
	}

	title := map[string]string{
		ipc.MonitorObject: signal + " monitor",
		ipc.POSIXObject:   "POSIX queue",
		ipc.SystemVObject: "System V queue",
	}[opts.Object]
	var outcomes []string
	for _, s := range doc.Steps {
		outcomes = append(outcomes, s.Outcome)
	}

	return &simulationOutput{
		notes:     callNotes(opts.Object, calls),
		jsonDoc:   doc,
		writeText: func(w io.Writer) { writeIPCResult(w, title, doc) },
		writeChart: func(w io.Writer) {
			writeColumns(w, append([][]string{{"CALL", "RESULT", "STATE"}}, rows(len(calls))...))
		},
		drawPicture: func() *draw.Picture { return ipcPicture(title, doc, rows(100)) },
		inputTable:  func() *problemInputTable { return ipcInputTable(opts.Object, calls) },
		addScenes:   func(anim *solutionAnimation) { addIPCScenes(anim, opts, calls, title) },
		stepCount:   len(calls),
		writeStep: func(w io.Writer, i int) {
			part, _ := play(i+1, nil) // it had no error above
			writeIPCStep(w, part.Steps[i])
			writeIPCState(w, part)
		},
		question: fmt.Sprintf("%s. What is the outcome of each call, in order: done, waits or error?\n"+
			"Answer with these words, separated by commas.", title),
		expectedAnswer: strings.Join(outcomes, ","),
		checkAnswer:    expectWords(outcomes),
	}, nil
}

func writeIPCResult(w io.Writer, title string, d ipcResult) {
	waits := 0
	failures := 0
	for _, s := range d.Steps {
		switch s.Outcome {
		case "waits":
			waits++
		case "error":
			failures++
		}
	}

	fmt.Fprintf(w, "%s: %s, of which %d wait and %d fail\n", title, cli.Count(len(d.Steps), "call"), waits, failures)
	for _, s := range d.Steps {
		writeIPCStep(w, s)
	}
	writeIPCState(w, d)
}

// writeIPCStep prints a call and its result.
func writeIPCStep(w io.Writer, s ipcStep) { fmt.Fprintf(w, "%s\t%s\n", s.call, s.result()) }

func (s ipcStep) result() string {
	text := s.Outcome
	switch {
	case s.Error != nil && s.Errno != "":
		text = s.Errno + ": " + *s.Error
	case s.Error != nil:
		text = "fails: " + *s.Error
	case s.Message != nil:
		text = "gets " + s.Message.String()
	}

	for _, w := range s.Woken {
		text += "; " + w.Who + " goes on"
		if w.Message != nil {
			text += " with " + w.Message.String()
		} else if w.Errno != "" {
			text += " with " + w.Errno
		}
	}
	if s.Notified != "" {
		text += "; " + s.Notified + " is notified"
	}
	return text
}

// writeIPCState prints the state of the object, one part a line.
func writeIPCState(w io.Writer, d ipcResult) {
	for _, part := range d.describeState() {
		fmt.Fprintln(w, part)
	}
}

// describeState describes the object. The first part is there in every state.
func (r ipcResult) describeState() (parts []string) {
	add := func(what string, who []string) {
		if len(who) > 0 {
			parts = append(parts, what+": "+strings.Join(who, ", "))
		}
	}

	if r.ipcMonitorState != nil {
		inside := "nobody"
		if r.Inside != nil {
			inside = *r.Inside
		}
		parts = append(parts, "inside: "+inside)
		add("signallers that wait", r.Urgent)
		add("wait to enter", r.Entry)
		for _, name := range slices.Sorted(maps.Keys(r.Conditions)) {
			add("wait for "+name, r.Conditions[name])
		}
		return parts
	}

	var messages []string
	for _, m := range r.Messages {
		messages = append(messages, m.String())
	}
	parts = append(parts, "messages: "+cmp.Or(strings.Join(messages, ", "), "none"))
	add("wait to send", r.Senders)
	add("wait to receive", r.Receivers)
	return parts
}

func ipcPicture(title string, d ipcResult, rows [][]string) *draw.Picture {
	var fills []string
	for i := range rows {
		fill := map[string]string{"done": draw.Good, "waits": draw.Behind, "error": draw.Alarm}[d.Steps[i].Outcome]
		fills = append(fills, fill)
	}
	p, y := tablePicture(title, []string{"call", "result", "state"}, rows, fills)
	p.Text(40, y, "start", 12, draw.Ink, "done (green), waits (orange), fails (red)")
	return p
}
