package ipc

import (
	"io"
	"strings"

	"dfs/osmodel/trace"
)

// lineSyntax describes the lines of a trace, by object.
var lineSyntax = map[string]string{
	MonitorObject: "WHO enter, WHO leave, WHO wait CONDITION, WHO signal CONDITION or WHO broadcast CONDITION",
	POSIXObject:   "WHO send TEXT [PRIORITY], WHO receive [BUFFER], WHO notify or WHO expire",
	SystemVObject: "WHO send TEXT TYPE, WHO receive [TYPE [BUFFER [truncate]]] or WHO remove",
}

// ReadTrace reads calls of an object, one a line, with or without a header. For a monitor:
//
//	WHO enter | WHO leave | WHO wait CONDITION | WHO signal CONDITION | WHO broadcast CONDITION
//
// For a POSIX queue:
//
//	WHO send TEXT [PRIORITY] | WHO receive [BUFFER] | WHO notify | WHO expire
//
// For a System V queue:
//
//	WHO send TEXT TYPE | WHO receive [TYPE [BUFFER [truncate]]] | WHO remove
//
// With try-send and try-receive a call fails instead of waiting. Mistakes in the trace are errors of type *trace.Error.
// Calls that the object refuses are results instead.
func ReadTrace(r io.Reader, object string) ([]Call, error) {
	syntax := lineSyntax[object]
	if syntax == "" {
		return nil, ErrInvalid
	}

	lines, err := readLines(r, object)
	if err != nil {
		return nil, err
	}
	if len(lines) == 0 {
		return nil, trace.Errorf("no call in it: a line is %s", syntax)
	}

	calls := make([]Call, len(lines))
	for i, l := range lines {
		if len(l.Words) < 2 {
			return nil, l.Errorf("want %s", syntax)
		}

		c := Call{Buffer: -1}
		c.Who, err = l.Name(l.Words[0], "WHO")
		if err != nil {
			return nil, err
		}

		c.Verb, c.Try = strings.CutPrefix(l.Words[1], "try-")
		rest := l.Words[2:]
		switch {
		case object == MonitorObject && !c.Try:
			err = c.parseMonitorArgs(l, rest)
		case c.Verb == "send":
			err = c.parseSendArgs(l, rest, object)
		case c.Verb == "receive":
			err = c.parseReceiveArgs(l, rest, object)
		case len(rest) > 0 || c.Try || !strings.Contains(syntax, "WHO "+c.Verb):
			err = l.Errorf("want %s", syntax)
		}
		if err != nil {
			return nil, err
		}
		calls[i] = c
	}
	return calls, nil
}

func (c *Call) parseMonitorArgs(l trace.Line, rest []string) (err error) {
	argCounts := map[string]int{"enter": 0, "leave": 0, "wait": 1, "signal": 1, "broadcast": 1}
	if n, known := argCounts[c.Verb]; !known || n != len(rest) {
		return l.Errorf("want %s", lineSyntax[MonitorObject])
	}
	if len(rest) == 1 {
		c.Text, err = l.Name(rest[0], "CONDITION")
	}
	return err
}

func (c *Call) parseSendArgs(l trace.Line, rest []string, object string) (err error) {
	if len(rest) < 1 || len(rest) > 2 || (len(rest) == 1 && object == SystemVObject) {
		return l.Errorf("want %s", lineSyntax[object])
	}
	c.Text = rest[0]
	if len(rest) == 2 {
		what := map[string]string{POSIXObject: "PRIORITY", SystemVObject: "TYPE"}[object]
		c.Number, err = l.Number64(rest[1], what, -trace.MaxNumber)
	}
	return err
}

func (c *Call) parseReceiveArgs(l trace.Line, rest []string, object string) (err error) {
	if object == SystemVObject && len(rest) > 0 {
		c.Number, err = l.Number64(rest[0], "TYPE", -trace.MaxNumber)
		if err != nil {
			return err
		}
		rest = rest[1:]
	}

	if len(rest) > 0 {
		n, err := l.Number64(rest[0], "BUFFER", 0)
		if err != nil {
			return err
		}
		c.Buffer = int(n)
		rest = rest[1:]
	}

	c.Truncate = object == SystemVObject && len(rest) == 1 && strings.EqualFold(rest[0], "truncate")
	if c.Truncate {
		rest = nil
	}
	if len(rest) > 0 {
		return l.Errorf("want %s", lineSyntax[object])
	}
	return nil
}
