package planecmd

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"dfs/cmd/internal/cli/human"
	"dfs/net/bytetext"
	"dfs/sched/control"
)

// taskFieldParser parses a field of a task in a batch. Its name is that of a field of the request, or of a flag of
// "dfsctl run".
type taskFieldParser struct {
	requestField string                         // the field of the request that a flag sets; "": the one of this name
	parse        func(text string) (any, error) // reads a text as the flag does; nil: texts stay as they are
	repeated     bool                           // an array of texts is the same as one text with commas
	expectedForm string                         // what to write, for errors
}

const (
	wantText  = "a text"
	wantTexts = `texts in an array, such as ["a", "b"]`
	wantWhole = "a whole number"
	wantBool  = "true or false"
	wantTime  = `a time, such as "10s"`
	wantNanos = "nanoseconds, a whole number"
	wantSize  = `bytes, such as 1000 or "2G"`
)

var batchFields = map[string]taskFieldParser{
	"program": {parse: parseSource, expectedForm: "the text of a program, or base64"},
	"file":    {expectedForm: wantText}, "name": {expectedForm: wantText}, "label": {expectedForm: wantText},
	"function": {expectedForm: wantText}, "runtime": {expectedForm: wantText}, "dir": {expectedForm: wantText},
	"mount": {expectedForm: wantText},
	"out":   {expectedForm: wantText}, "key": {expectedForm: wantText}, "owner": {expectedForm: wantText},
	"peer": {expectedForm: wantText}, "log": {expectedForm: wantText}, "gpu_type": {expectedForm: wantText},

	"args":    {parse: parseRawJSON, expectedForm: "a JSON array, such as [5]"},
	"command": {expectedForm: `an array of texts, such as ["echo", "hello"]`},
	"env":     {parse: parseSingleWord, expectedForm: `texts in an array, such as ["NAME=VALUE"]`},
	"after":   {parse: parseCommaList, expectedForm: `ids of tasks in an array, such as ["12"]`},
	"input":   {parse: parseSingleWord, expectedForm: wantTexts}, "inputs": {expectedForm: wantTexts},

	"after-batch": {requestField: "after_batch", parse: parseCommaList, expectedForm: `the id of a task, such as "12"`},
	"after_batch": {expectedForm: `ids of tasks in an array, such as ["12"]`},
	"after-any":   {requestField: "after_any", parse: parseCommaList, expectedForm: `the id of a task, such as "12"`},
	"after_any":   {expectedForm: `ids of tasks in an array, such as ["12"]`},

	"max-failures": {requestField: "max_failures", parse: returningAny(parseMaxFailures), expectedForm: wantWhole},
	"max_failures": {expectedForm: wantWhole},

	"priority": {parse: parseRawJSON, expectedForm: wantWhole},
	"retries":  {parse: parseRawJSON, expectedForm: wantWhole + " from 0 on"},
	"columns":  {expectedForm: wantWhole}, "rows": {expectedForm: wantWhole}, "parent": {expectedForm: wantWhole},

	"network": {parse: parseOnOff, expectedForm: wantBool}, "confidential": {parse: parseOnOff, expectedForm: wantBool},
	"cached": {parse: parseOnOff, expectedForm: wantBool}, "fed": {expectedForm: wantBool},
	"no_sandbox":   {expectedForm: wantBool},
	"no-sandbox":   {requestField: "no_sandbox", parse: parseOnOff, expectedForm: wantBool},
	"sandbox":      {parse: parseOnOff, expectedForm: wantBool},
	"at_most_once": {expectedForm: wantBool},
	"at-most-once": {requestField: "at_most_once", parse: parseOnOff, expectedForm: wantBool},

	"estimate":    {requestField: "estimate_ns", parse: returningAny(parseOptionalDuration), expectedForm: wantTime},
	"estimate_ns": {expectedForm: wantNanos},
	"timeout":     {requestField: "timeout_ns", parse: returningAny(parseTimeLimit), expectedForm: wantTime},
	"timeout_ns":  {expectedForm: wantNanos},
	"cpu":         {requestField: "cpu_ns", parse: returningAny(parseTimeLimit), expectedForm: wantTime},
	"cpu_ns":      {expectedForm: wantNanos},
	"grace":       {requestField: "grace_ns", parse: returningAny(parseGraceTime), expectedForm: wantTime},
	"grace_ns":    {expectedForm: wantNanos},

	"cpus":   {parse: returningAny(parseCPUs), expectedForm: wantWhole + " from 1 on"},
	"gpus":   {parse: parseRawJSON, expectedForm: wantWhole + "; the type has the field gpu_type"},
	"memory": {parse: returningAny(human.ParseSize), expectedForm: wantSize},
	"output": {parse: returningAny(human.ParseSize), expectedForm: wantSize},
	"claim": {
		requestField: "claims",
		parse:        returningAny(parseClaims),
		repeated:     true,
		expectedForm: `a text, such as "cpu=2"`,
	},
	"claims": {expectedForm: `an object, such as {"cpu": 2}`},
	"array":  {parse: returningAny(parseArray), expectedForm: `up to 1000 numbers, as in "1-100%4" or "2,5,10-20:2"`},
}

func returningAny[T any](parse func(string) (T, error)) func(string) (any, error) {
	return func(text string) (any, error) { return parse(text) }
}

func parseRawJSON(text string) (any, error)    { return json.RawMessage(text), nil }
func parseOnOff(text string) (any, error)      { return human.ParseSwitch(text) }
func parseSource(text string) (any, error)     { return decodeSource(text), nil }
func parseSingleWord(text string) (any, error) { return bytetext.BinarySafeStrings{text}, nil }
func parseCommaList(text string) (any, error)  { return strings.Split(text, ","), nil }

func parseClaims(text string) (map[string]int64, error) {
	return parseAmounts(human.SplitSettings(text))
}

func parseTimeLimit(text string) (time.Duration, error) {
	return parseOptionalDuration(human.Timeout.Normalize(text))
}

// parseGraceTime reads the flag --grace. In a request 0 is the default, and a negative time is none.
func parseGraceTime(text string) (time.Duration, error) {
	d, err := parseOptionalDuration(text)
	if d == 0 {
		d = -1
	}
	return d, err
}

// wholeFloat matches a whole number as pandas writes it in a column with gaps.
var wholeFloat = regexp.MustCompile(`^(-?\d+)\.0+$`)

var errNoUnit = errors.New("a time needs a unit")

// requestValue returns the value for the request.
func (f taskFieldParser) requestValue(v json.RawMessage) (json.RawMessage, error) {
	var text bytetext.Text
	var texts []string
	v = wholeFloat.ReplaceAll(v, []byte("$1"))
	switch {
	case f.parse == nil || bytes.Equal(v, []byte("null")):
		return v, nil
	case v[0] == '"':
		if err := json.Unmarshal(v, &text); err != nil {
			return nil, err
		}
	case f.repeated && json.Unmarshal(v, &texts) == nil:
		text = bytetext.Text(strings.Join(texts, ","))
	case strings.HasSuffix(f.requestField, "_ns"):
		return nil, errNoUnit
	default:
		return v, nil
	}

	parsed, err := f.parse(string(text))
	if err != nil {
		return nil, err
	}
	return json.Marshal(parsed)
}

// parseBatchTask reads the description of a task.
func parseBatchTask(object json.RawMessage) (d *taskDraft, err error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(object, &fields); err != nil || fields == nil {
		return nil, errors.New("a task is a JSON object")
	}

	d = &taskDraft{}
	request := map[string]json.RawMessage{}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		lower := strings.ToLower(name)
		f, known := batchFields[lower]
		if !known {
			return nil, fmt.Errorf("there is no field %q: dfsctl task batch --help", name)
		}

		f.requestField = cmp.Or(f.requestField, lower)
		if request[f.requestField] != nil {
			return nil, fmt.Errorf("the field %s is there twice", name)
		}

		request[f.requestField], err = f.requestValue(fields[name])
		if err != nil || !acceptsField(f.requestField, request[f.requestField]) {
			return nil, fmt.Errorf("the field %s is %s: write %s", name, excerpt(fields[name]), f.expectedForm)
		}
		d.hasGPUCount = d.hasGPUCount || lower == "gpus"
		if lower == "memory" {
			d.isMemoryBare = lacksUnit(strings.Trim(string(fields[name]), `"`))
		}
	}

	d.keepsSandbox = string(request["sandbox"]) == "true" || string(request["no_sandbox"]) == "false"
	delete(request, "sandbox")

	var t control.BatchTask
	if v := request["input"]; v != nil {
		err = json.Unmarshal(v, (*bytetext.BinarySafeStrings)(&d.paths.inputs))
		delete(request, "input")
	}
	if err == nil {
		object, err = json.Marshal(request)
	}
	if err == nil {
		err = json.Unmarshal(object, &t)
	}

	d.req = t.TaskAsk
	d.file = t.File
	return d, err
}

// acceptsField reports whether a field of the request can have a value.
func acceptsField(name string, v json.RawMessage) bool {
	switch name { // these two are no fields of the request, but have the type of one
	case "input":
		name = "inputs"
	case "sandbox":
		name = "no_sandbox"
	}
	object, err := json.Marshal(map[string]json.RawMessage{name: v})
	return err == nil && json.Unmarshal(object, &control.BatchTask{}) == nil
}

// excerpt returns a value for an error.
func excerpt(v json.RawMessage) string {
	const limit = 60
	if text := []rune(string(v)); len(text) > limit {
		return string(text[:limit-3]) + "..."
	}
	return string(v)
}
