package ipc

import (
	"cmp"
	"io"
	"slices"
	"strings"

	"dfs/osmodel/trace"
)

// The columns of a table of calls.
const (
	whoColumn = iota
	verbColumn
	textColumn
	numberColumn // the second argument of any call
	priorityColumn
	typeColumn
	bufferColumn
	truncateColumn
)

var callForm = trace.Form{
	Columns: []trace.Column{
		whoColumn: {
			Names: []string{"process", "who", "from"},
			Also: []string{"pid", "thread", "id", "process id", "process name", "caller", "actor", "task", "proc",
				"name"},
		},
		verbColumn: {
			Names: []string{"call", "verb", "relation", "state"},
			Also:  []string{"op", "operation", "action", "command", "event", "function"},
		},
		textColumn: {
			Names:    []string{"text", "resource", "what", "to"},
			Optional: true,
			Also: []string{"message", "condition", "msg", "body", "payload", "content", "cond", "condition variable",
				"cv", "variable", "argument", "arg", "arg 1"},
		},
		numberColumn: {Names: []string{"n", "number", "amount", "instances"}, Optional: true, Also: []string{"arg 2"}},
		priorityColumn: {
			Names:    []string{"priority", "prio"},
			Optional: true,
			Also:     []string{"pri", "message priority"},
		},
		typeColumn:     {Names: []string{"type"}, Optional: true, Also: []string{"mtype", "message type", "msg type"}},
		bufferColumn:   {Names: []string{"buffer"}, Optional: true, Also: []string{"buffer size", "buf"}},
		truncateColumn: {Names: []string{"truncate"}, Optional: true},
	},
	Data: func(words []string) bool {
		return len(words) > 1 && trace.Like(words[1], "enter", "leave", "wait", "signal", "broadcast", "send",
			"receive", "notify", "expire", "remove", "try-send", "try-receive")
	},
}

// readLines returns the calls of a trace with their verbs in lower case. It turns rows of a table into such lines.
func readLines(r io.Reader, object string) ([]trace.Line, error) {
	t, err := callForm.ReadTable(r)
	if err != nil {
		return nil, err
	}
	for i, l := range t.Lines {
		if len(l.Words) > 1 {
			l.Words[verbColumn] = strings.ToLower(l.Words[verbColumn])
		}
		if t.Header.Words == nil {
			continue
		}
		rest, err := rowArguments(t.Header, l, object)
		if err != nil {
			return nil, err
		}
		t.Lines[i].Words = append([]string{l.Word(whoColumn), l.Word(verbColumn)}, rest...)
	}
	return t.Lines, nil
}

// rowArguments returns the words after the verb of a row.
func rowArguments(header, l trace.Line, object string) ([]string, error) {
	text := l.Word(textColumn)
	number := l.Word(numberColumn)
	words := []string{text, number}
	switch verb := strings.TrimPrefix(l.Word(verbColumn), "try-"); verb {
	case "receive":
		if object == SystemVObject && text+number == "" {
			words = []string{cmp.Or(l.Word(typeColumn), "0")}
		}

		words = append(words, l.Word(bufferColumn))
		if slices.Contains([]string{"truncate", "yes", "true", "x", "1"}, strings.ToLower(l.Word(truncateColumn))) {
			if l.Word(bufferColumn) == "" {
				return nil, l.Errorf("BUFFER is missing: truncate needs it")
			}
			words = append(words, "truncate")
		}

	case "send", "wait", "signal", "broadcast":
		if header.Word(textColumn) == "" {
			column := callForm.Columns[textColumn]
			if verb != "send" {
				column = trace.Column{Names: []string{"condition"}}
			}
			return nil, header.Missing(column)
		}
		if text == "" {
			return nil, l.Errorf("%s is missing", header.Word(textColumn))
		}

		switch object {
		case POSIXObject:
			words[1] = cmp.Or(l.Word(priorityColumn), number)
		case SystemVObject:
			if header.Word(typeColumn)+header.Word(numberColumn) == "" {
				return nil, header.Missing(callForm.Columns[typeColumn])
			}
			words[1] = cmp.Or(l.Word(typeColumn), number)
		}
	}
	return slices.DeleteFunc(words, func(w string) bool { return w == "" }), nil
}
