// Package protocol has the protocol between the runner and a program: JSON objects, one in each line, over two pipes.
//
//	runner     program
//	run    ->            the first line, and the only one that the runner sends unasked
//	       <- output     of programs without a standard output of their own
//	       <- call       a question to the runner or, through it, to the control plane
//	answer ->            to the call; there is only one call at a time
//	       <- done       the last line; a warm worker is then ready for the next run
//
// The runner trusts nothing that a program sends. Lines have a limit, and an invalid line is an error that ends the
// program.
package protocol

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"

	"dfs/net/bytetext"
	"dfs/net/fault"
	"dfs/sched/runner/files"
	"dfs/sched/runner/jail"
)

// Limits of a line. A program gets its source or module in one line.
const (
	ToProgramMax = 128 << 20
	ToRunnerMax  = 32 << 20
)

// Message is a line. Exactly one field is set.
type Message struct {
	Run    *RunRequest  `json:"run,omitempty"`
	Output *OutputChunk `json:"output,omitempty"`
	Call   *HostCall    `json:"call,omitempty"`
	Answer *CallAnswer  `json:"answer,omitempty"`
	Done   *DoneReport  `json:"done,omitempty"`
}

// Code is a program with its arguments.
type Code struct {
	Name     string          `json:"name"`               // file name of Program, for messages
	Program  []byte          `json:"program,omitempty"`  // source, or a wasm module; nil for a command line
	Function string          `json:"function,omitempty"` // the function of Program to call; "": run the whole program
	Args     json.RawMessage `json:"args,omitempty"`     // arguments of Function: a JSON array; default []
	Restored json.RawMessage `json:"restored,omitempty"` // the last checkpoint of an earlier attempt, or nil
}

// RunRequest tells an interpreter what to run. python3 ignores the fields from Runtime on, because its sandbox applies
// them.
type RunRequest struct {
	Code
	Calls map[string][]string `json:"calls,omitempty"` // a copy of Calls for python3
	// Python source that decides DoneReport.Same; "": it is false
	Checker string `json:"checker,omitempty"`

	Runtime string                     `json:"runtime,omitempty"`
	Command bytetext.BinarySafeStrings `json:"command,omitempty"` // arguments of a wasm program, its name first
	Env     bytetext.BinarySafeStrings `json:"env,omitempty"`
	Dir     bytetext.Text              `json:"dir,omitempty"`
	Binds   []files.Bind               `json:"binds,omitempty"`
	Memory  int64                      `json:"memory,omitempty"` // bytes
	Steps   uint64                     `json:"steps,omitempty"`
	As      *jail.Identity             `json:"as,omitempty"`    // of a worker, for all its programs
	Umask   *uint32                    `json:"umask,omitempty"` // likewise
}

// OutputChunk is a piece of standard output or of standard error.
type OutputChunk struct {
	Error bool   `json:"error,omitempty"`
	Bytes []byte `json:"bytes"`
}

// HostCall is a call by name. Args is a JSON object.
type HostCall struct {
	ID   string          `json:"id,omitempty"` // for processes that share the pipes
	Name string          `json:"name"`
	Args json.RawMessage `json:"args,omitempty"`
}

// CallAnswer is the result of a call, or its error.
type CallAnswer struct {
	ID     string          `json:"id,omitempty"` // of the call; python3 expects it first
	Result json.RawMessage `json:"result,omitempty"`
	Err    string          `json:"err,omitempty"`
}

// EndReason is the end of a program as it reports it.
type EndReason string

const (
	Exited  EndReason = "exited"
	Syntax  EndReason = "syntax" // the program is in another language; it did not run
	Steps   EndReason = "steps"  // the limit of steps was reached
	Memory  EndReason = "memory"
	Refused EndReason = "refused" // this machine cannot run it properly; it did not run
)

// DoneReport reports the end of a program. Err is for people, with a traceback if there is one.
type DoneReport struct {
	End      EndReason       `json:"end"`
	ExitCode int             `json:"exit_code,omitempty"`
	Result   json.RawMessage `json:"result,omitempty"`
	Err      string          `json:"err,omitempty"`
	// it failed without any effect, so it can be tried in another language
	Pure bool `json:"pure,omitempty"`
	// the result depends only on program and arguments, and there was no other effect
	Same bool  `json:"same,omitempty"`
	Peak int64 `json:"peak,omitempty"` // highest memory use of the process since its start, in bytes
}

// Calls has the calls to the control plane with their parameters in order. HostCall.Args is an object with the given
// ones.
var Calls = map[string][]string{
	"kv.get":        {"key"},
	"kv.set":        {"key", "value"},
	"kv.cas":        {"key", "old", "new"},
	"kv.delete":     {"key"},
	"kv.list":       {"prefix"},
	"queue.send":    {"queue", "message"},
	"queue.receive": {"queue", "timeout"},
	"queue.ack":     {"queue", "id"},
	"sem.wait":      {"name", "count", "timeout", "consume"},
	"sem.signal":    {"name", "count"},
	"checkpoint":    {"state"},
	"spawn":         {"program", "function", "args"},
}

// Input is the call by which a program in a worker reads standard input. The result is base64 text, empty at the end.
// The runner answers it itself.
const Input = "stdin"

// LogWriter is the RunRequest.Runtime of a worker that appends its standard input to the file Command[0].
const LogWriter = "log"

// EmptyLog, as Command[1] of a LogWriter, makes it empty the file first.
const EmptyLog = "empty"

// AwaitRetry is the call by which a LogWriter pauses after a failure of the drive. An error tells it to give up.
const AwaitRetry = "await-retry"

// Conn is one end of the connection. One goroutine may read while another writes.
type Conn struct {
	r       *bufio.Reader
	w       io.Writer
	lineMax int
}

// New makes an end that accepts lines of up to lineMax bytes.
func New(r io.Reader, w io.Writer, lineMax int) *Conn {
	return &Conn{r: bufio.NewReaderSize(r, 16<<10), w: w, lineMax: lineMax}
}

// Read returns the next message. io.EOF: the other end has gone, between two lines or within one. fault.TooBig and
// fault.Invalid: it sent an invalid line.
func (c *Conn) Read() (Message, error) {
	var m Message
	line, err := c.readLine()
	if err != nil {
		return m, err
	}

	decoder := json.NewDecoder(bytes.NewReader(line))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&m); err != nil {
		return Message{}, fault.WrapKind("talk", fault.Invalid, err)
	}
	if decoder.More() || m.fieldsSet() != 1 {
		return Message{}, fault.New("talk", fault.Invalid, "a line holds one message of one sort")
	}
	return m, nil
}

// readLine reads a line. Its memory grows with the bytes that arrive.
func (c *Conn) readLine() ([]byte, error) {
	part, err := c.r.ReadSlice('\n')
	if err == nil {
		return part, nil // valid until the next read; it is decoded before
	}

	line := bytes.Clone(part)
	for err == bufio.ErrBufferFull {
		if len(line) > c.lineMax {
			return nil, fault.New("talk", fault.TooBig, "a line of more than %d bytes", c.lineMax)
		}
		part, err = c.r.ReadSlice('\n')
		line = append(line, part...)
	}
	return line, err
}

func (m Message) fieldsSet() int {
	n := 0
	for _, set := range []bool{m.Run != nil, m.Output != nil, m.Call != nil, m.Answer != nil, m.Done != nil} {
		if set {
			n++
		}
	}
	return n
}

// Write sends m.
func (c *Conn) Write(m Message) error {
	line, err := json.Marshal(m)
	if err != nil {
		return fault.WrapKind("talk", fault.Invalid, err)
	}
	_, err = c.w.Write(append(line, '\n'))
	return err
}

// Ask makes a call and waits for the answer. An error of the other end has kind fault.Other and its text.
func (c *Conn) Ask(name string, args json.RawMessage) (json.RawMessage, error) {
	if err := c.Write(Message{Call: &HostCall{Name: name, Args: args}}); err != nil {
		return nil, err
	}

	m, err := c.Read()
	switch {
	case err != nil:
		return nil, err
	case m.Answer == nil:
		return nil, fault.New("talk", fault.Invalid, "%s: no answer", name)
	case m.Answer.Err != "":
		return nil, remoteError(m.Answer.Err)
	}
	return m.Answer.Result, nil
}

type remoteError string

func (r remoteError) Error() string { return string(r) }
