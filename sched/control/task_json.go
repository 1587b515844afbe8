package control

import (
	"bytes"
	"encoding/json"

	"dfs/net/bytetext"
)

// Arguments, variables and paths may contain bytes that are not UTF-8, which a JSON string cannot carry. So the types
// in this file shadow those fields with types of package bytetext.

type (
	taskRequestFields TaskAsk // without methods
	taskInfoFields    TaskInfo
)

type taskRequestJSON struct {
	taskRequestFields
	Name    bytetext.Text              `json:"name,omitempty"`
	Command bytetext.BinarySafeStrings `json:"command,omitempty"`
	Dir     bytetext.Text              `json:"dir,omitempty"`
	Mount   bytetext.Text              `json:"mount,omitempty"`
	Out     bytetext.Text              `json:"out,omitempty"`
	Inputs  bytetext.BinarySafeStrings `json:"inputs,omitempty"`
	Env     bytetext.BinarySafeStrings `json:"env,omitempty"`
	Log     bytetext.Text              `json:"log,omitempty"`

	ErrorLog bytetext.Text `json:"error_log,omitempty"`
}

func (a TaskAsk) toJSON() taskRequestJSON {
	return taskRequestJSON{taskRequestFields(a), bytetext.Text(a.Name), a.Command, bytetext.Text(a.Dir),
		bytetext.Text(a.Mount), bytetext.Text(a.Out), a.Inputs, a.Env, bytetext.Text(a.Log), bytetext.Text(a.ErrorLog)}
}

func (j taskRequestJSON) toRequest() TaskAsk {
	req := TaskAsk(j.taskRequestFields)
	req.Name = string(j.Name)
	req.Dir = string(j.Dir)
	req.Mount = string(j.Mount)
	req.Out = string(j.Out)
	req.Log = string(j.Log)
	req.ErrorLog = string(j.ErrorLog)
	req.Command = j.Command
	req.Inputs = j.Inputs
	req.Env = j.Env
	return req
}

// decodeStrictly decodes b, in which every field must be known.
func decodeStrictly(b []byte, v any) error {
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	return d.Decode(v)
}

// MarshalJSON implements json.Marshaler.
func (a TaskAsk) MarshalJSON() ([]byte, error) { return json.Marshal(a.toJSON()) }

// UnmarshalJSON implements json.Unmarshaler.
func (a *TaskAsk) UnmarshalJSON(b []byte) error {
	j := a.toJSON()
	err := decodeStrictly(b, &j)
	*a = j.toRequest()
	return err
}

type batchTaskJSON struct {
	taskRequestJSON
	File bytetext.Text `json:"file,omitempty"`
}

// MarshalJSON implements json.Marshaler.
func (t BatchTask) MarshalJSON() ([]byte, error) {
	return json.Marshal(batchTaskJSON{t.toJSON(), bytetext.Text(t.File)})
}

// UnmarshalJSON implements json.Unmarshaler.
func (t *BatchTask) UnmarshalJSON(b []byte) error {
	j := batchTaskJSON{t.toJSON(), bytetext.Text(t.File)}
	err := decodeStrictly(b, &j)
	t.TaskAsk = j.toRequest()
	t.File = string(j.File)
	return err
}

type taskInfoJSON struct {
	taskInfoFields
	Command bytetext.BinarySafeStrings `json:"command,omitempty"`
}

// MarshalJSON implements json.Marshaler.
func (t TaskInfo) MarshalJSON() ([]byte, error) {
	return json.Marshal(taskInfoJSON{taskInfoFields(t), t.Command})
}

// UnmarshalJSON implements json.Unmarshaler.
func (t *TaskInfo) UnmarshalJSON(b []byte) error {
	j := taskInfoJSON{taskInfoFields(*t), t.Command}
	err := json.Unmarshal(b, &j)
	*t = TaskInfo(j.taskInfoFields)
	t.Command = j.Command
	return err
}
