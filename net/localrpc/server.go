package localrpc

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"

	"dfs/cluster/fault"
)

// Read decodes the JSON body of r into ask, and reports whether more than white space follows. The body has at most
// limit bytes, and must arrive within AskWithin. The answer may take any time. The parameter op begins the errors.
func Read(w http.ResponseWriter, r *http.Request, op string, limit int64, ask any) (more bool, err error) {
	awaitAsk(w)
	body := http.MaxBytesReader(w, r.Body, limit)
	d := json.NewDecoder(body)
	d.DisallowUnknownFields()
	var rest []byte
	if err = d.Decode(ask); err == nil {
		// The server notices that a client has gone only after the body was read to its end.
		rest, err = io.ReadAll(io.MultiReader(d.Buffered(), body))
	}
	if _, large := errors.AsType[*http.MaxBytesError](err); large {
		return false, fault.New(op, fault.TooBig, "a request has at most %d bytes", limit)
	}
	if err != nil {
		return false, fault.Because(op, fault.Invalid, err)
	}
	Asked(w)
	return len(bytes.TrimSpace(rest)) > 0, nil
}

// Answer sends doc as JSON, or a refusal if err is not nil.
func Answer(w http.ResponseWriter, doc any, err error) {
	if err != nil {
		Refuse(w, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(doc) // an error means that the client has gone
}
