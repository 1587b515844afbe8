package localrpc

import (
	"cmp"
	"encoding/json"
	"io"
	"net/http"
	"strings"

	"dfs/net/fault"
)

const refusalMax = 64 << 10

// errorResponse is the body of every answer with a status other than 200.
type errorResponse struct {
	Kind   fault.Kind `json:"kind"`
	Op     string     `json:"op"`
	Detail string     `json:"detail"`
	Next   string     `json:"next,omitempty"` // advice
}

// WriteError answers a request with err. ReadError then returns the same kind, text and next step to the client.
func WriteError(w http.ResponseWriter, err error) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusUnprocessableEntity)
	json.NewEncoder(w).Encode(newErrorResponse(err)) // an error means that the client has gone
}

func newErrorResponse(err error) errorResponse {
	resp := errorResponse{Kind: fault.KindOf(err), Detail: err.Error(), Next: fault.NextStep(err)}
	err = fault.WithoutAdvice(err)
	if e, ok := err.(*fault.Error); ok {
		resp.Op = e.Op
		resp.Detail = e.Detail
		if e.Err != nil {
			if resp.Detail != "" {
				resp.Detail += ": "
			}
			resp.Detail += e.Err.Error()
		}
	}
	// The client appends the kind to the detail again, as fault.Error does.
	resp.Detail = strings.TrimSuffix(strings.TrimSuffix(resp.Detail, resp.Kind.String()), ": ")
	return resp
}

// ReadError returns the error in an answer with a status other than 200. The argument op names the operation if the
// answer does not.
func ReadError(op string, resp *http.Response) error {
	var refusal errorResponse
	if err := json.NewDecoder(io.LimitReader(resp.Body, refusalMax)).Decode(&refusal); err != nil {
		return fault.New(op, fault.Other, "the daemon answered %s", resp.Status)
	}
	return refusal.asError(op)
}

func (r errorResponse) asError(op string) error {
	r.Op = cmp.Or(r.Op, op)
	err := error(&fault.Error{Op: r.Op, Kind: r.Kind, Detail: r.Detail})
	if r.Next != "" {
		err = fault.Advise(err, "%s", r.Next)
	}
	return err
}
