package admin

import (
	"context"
	"encoding/json"
	"net/http"

	"dfs/net/fault"
	"dfs/net/localrpc"
)

// FsckPart has the counts of a check so far, and the damage found since the previous part.
type FsckPart struct {
	Fsck
	Continues bool  `json:"continues,omitempty"` // the first damaged file has further ranges of the previous one
	Checked   int64 `json:"checked_bytes"`
	Total     int64 `json:"total_bytes"` // an estimate; 0 while it is unknown
}

// Add adds the next part to f, which then lists at most limit files.
func (f *Fsck) Add(part FsckPart, limit int) {
	damaged := f.Damaged
	newDamaged := part.Damaged
	if damaged == nil {
		damaged = []DamagedFile{}
	}
	if part.Continues && len(damaged) > 0 && len(newDamaged) > 0 {
		if last := &damaged[len(damaged)-1]; !f.More {
			last.Ranges = append(last.Ranges, newDamaged[0].Ranges...)
		}
		newDamaged = newDamaged[1:]
	}

	fitCount := min(len(newDamaged), limit-len(damaged))
	part.Damaged, part.More = append(damaged, newDamaged[:fitCount]...),
		f.More || part.More || fitCount < len(newDamaged)
	*f = part.Fsck
}

// fsckReplyLine is a line of the answer to "fsck-parts". The last line has no part, so an answer that was cut off is
// never taken for a complete check.
type fsckReplyLine struct {
	Part  *FsckPart  `json:"part,omitempty"`
	Kind  fault.Kind `json:"kind,omitempty"`
	Error string     `json:"error,omitempty"`
}

func (c *controlServer) handleFsckParts(h IntegrityHandler, w http.ResponseWriter, r *http.Request) {
	req, err := readRequestBody(w, r)
	if err != nil {
		localrpc.WriteError(w, err)
		return
	}

	defer c.node.Attend(r.Context())()
	encoder := json.NewEncoder(w)
	started := false
	err = h.FsckParts(r.Context(), req.path(), req.Quick, func(p FsckPart) error {
		fillServerFields(&p.Fsck)
		started = true
		if err := encoder.Encode(fsckReplyLine{Part: &p}); err != nil {
			return err
		}
		return http.NewResponseController(w).Flush()
	})

	switch { // an error of Encode means that the client has gone
	case err == nil:
		encoder.Encode(fsckReplyLine{})
	case started:
		encoder.Encode(fsckReplyLine{Kind: fault.KindOf(err), Error: err.Error()})
	default:
		localrpc.WriteError(w, err)
	}
}

var fsckPartsVerb = registerVerb(verbSpec[IntegrityHandler, fsckReplyLine]{
	name:  "fsck-parts",
	serve: (*controlServer).handleFsckParts,
})

// FsckParts is IntegrityHandler.FsckParts.
func (c *Client) FsckParts(ctx context.Context, path string, quick bool, send func(FsckPart) error) error {
	body, _ := json.Marshal(verbArgs{Path: Path(path), Quick: quick}) // every path has an encoding
	resp, err := c.rpc.Send(ctx, "fsck", http.MethodPost, routePrefix+fsckPartsVerb.name, body)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return localrpc.ReadError("fsck", resp)
	}

	for decoder := json.NewDecoder(resp.Body); ; {
		var line fsckReplyLine
		switch err := decoder.Decode(&line); {
		case err != nil:
			return c.rpc.ExchangeError(ctx, "fsck", err)
		case line.Error != "":
			return fault.New("fsck", line.Kind, "%s", line.Error)
		case line.Part == nil:
			return nil
		}
		if err := send(*line.Part); err != nil {
			return err
		}
	}
}
