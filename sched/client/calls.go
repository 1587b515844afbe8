package client

import (
	"context"
	"encoding/json"
	"time"
)

// Task is a program to run. Zero fields mean the default.
type Task struct {
	Program  string // source in Python or Starlark, or a script that begins with #!
	Function string // of the program; "": the program runs as a script
	Args     []any
	Peer     string // the only peer that may run it
	Priority int64
	Retries  uint64
	Timeout  time.Duration // default a minute
	Runtime  string        // such as "starlark"; by default scripts run with python3
}

func (t Task) fields() Fields {
	f := Fields{"program": t.Program, "priority": t.Priority, "max_retries": t.Retries}
	if t.Function != "" {
		f["function"] = t.Function
	}
	if t.Args != nil {
		f["args"] = t.Args
	}
	if t.Runtime != "" {
		f["runtime"] = t.Runtime
	}
	if t.Peer != "" {
		f["peer"] = t.Peer
	}
	if t.Timeout > 0 {
		f["timeout"] = t.Timeout.Seconds()
	}
	return f
}

// Result says what became of a task.
type Result struct {
	ID      string
	State   string          // pending, running, done, failed or cancelled
	Result  json.RawMessage // of the function
	Output  string          // what the program printed, if it has no result
	Stderr  string          // what the program wrote to standard error, if it has no result
	Error   string          // why it failed
	Exit    *int            `json:"exit_code"` // nil until it has ended
	Peer    string          // where it ran
	Attempt uint64

	WhyStarlark string `json:"why_starlark"` // set if the script runs as Starlark unasked
}

// Run runs a program, and returns when it has ended. A program that fails is no error.
func (c *Client) Run(ctx context.Context, t Task) (r Result, err error) {
	return r, c.Ask(ctx, "CPU_TASK", t.fields(), &r)
}

// Start submits a program. Result and Cancel take its id.
func (c *Client) Start(ctx context.Context, t Task) (id string, err error) {
	f := t.fields()
	result := Result{}
	f["wait"] = false
	err = c.Ask(ctx, "CPU_TASK", f, &result)
	return result.ID, err
}

// Result returns the state of a task.
func (c *Client) Result(ctx context.Context, id string) (r Result, err error) {
	return r, c.Ask(ctx, "CPU_RESULT", Fields{"id": id}, &r)
}

// Cancel ends a task.
func (c *Client) Cancel(ctx context.Context, id string) error {
	return c.Ask(ctx, "CPU_CANCEL", Fields{"id": id}, nil)
}

// Set sets a key to a value that JSON can express.
func (c *Client) Set(ctx context.Context, key string, value any) error {
	return c.Ask(ctx, "SET_MEM", Fields{"key": key, "value": value}, nil)
}

// Get decodes the value of a key. It returns false if there is none.
func (c *Client) Get(ctx context.Context, key string, value any) (bool, error) {
	answer := struct {
		Found bool
		Value json.RawMessage
	}{}
	if err := c.Ask(ctx, "GET_MEM", Fields{"key": key}, &answer); err != nil || !answer.Found {
		return false, err
	}
	return true, json.Unmarshal(answer.Value, value)
}

// PutFile replaces a file of the drive.
func (c *Client) PutFile(ctx context.Context, path string, data []byte) error {
	return c.Ask(ctx, "PUT_FILE", Fields{"path": path, "data": data}, nil)
}

// GetFile returns the contents of a file of the drive.
func (c *Client) GetFile(ctx context.Context, path string) ([]byte, error) {
	var answer struct{ Data []byte }
	err := c.Ask(ctx, "GET_FILE", Fields{"path": path}, &answer)
	return answer.Data, err
}

// Send sends a message to a queue.
func (c *Client) Send(ctx context.Context, queue string, message any) error {
	return c.Ask(ctx, "SEND_MESSAGE", Fields{"queue": queue, "message": message}, nil)
}

// Receive decodes the next message of a queue. It returns false if there is none within a time.
func (c *Client) Receive(ctx context.Context, queue string, within time.Duration, message any) (bool, error) {
	answer := struct {
		Number  uint64
		Message json.RawMessage
	}{}
	err := c.Ask(ctx, "RECEIVE_MESSAGE", Fields{"queue": queue, "timeout": within.Seconds()}, &answer)
	if err != nil || answer.Number == 0 {
		return false, err
	}
	return true, json.Unmarshal(answer.Message, message)
}

// Hold waits for a permit of a semaphore, and returns a function that gives it back.
func (c *Client) Hold(ctx context.Context, semaphore string) (release func(context.Context) error, err error) {
	var answer struct{ Grant uint64 }
	if err := c.Ask(ctx, "WAIT_SEMAPHORE", Fields{"name": semaphore}, &answer); err != nil {
		return nil, err
	}
	return func(ctx context.Context) error {
		return c.Ask(ctx, "SIGNAL_SEMAPHORE", Fields{"name": semaphore, "grant": answer.Grant}, nil)
	}, nil
}
