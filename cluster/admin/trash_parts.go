package admin

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"dfs/net/localrpc"
)

// trashReaderWaitMax limits the time that one list waits for its reader in all. Meanwhile the daemon holds a view of
// the state, which keeps old metadata on the disk. It is a variable for tests.
var trashReaderWaitMax = time.Minute

// The answer is a TrashList on each line. It needs no mark at its end: the last part says whether entries are missing,
// and the client then asks for those. So it also learns the error that has ended the answer, unless that has passed.
var listTrashPartsVerb = registerVerb(verbSpec[TrashHandler, TrashList]{
	name:   "trash-list-parts",
	access: checkedByNode,
	serve:  (*controlServer).handleTrashParts,
})

func (c *controlServer) handleTrashParts(h TrashHandler, w http.ResponseWriter, r *http.Request) {
	req, err := readRequestBody(w, r)
	if err == nil && (req.Trash == nil || req.Trash.Path == "") {
		err = errNoTrashPath
	}
	if err != nil {
		localrpc.WriteError(w, err)
		return
	}

	defer c.node.Attend(r.Context())()
	w.Header().Set("Connection", "close") // it keeps its deadline
	encoder := json.NewEncoder(w)
	started := false
	var waited time.Duration
	err = h.ListTrashParts(r.Context(), *req.Trash, func(part TrashList) error {
		fillServerFields(&part)
		started = true

		begin := time.Now()
		_ = http.NewResponseController(w).SetWriteDeadline(begin.Add(trashReaderWaitMax - waited))
		err := encoder.Encode(part)
		waited += time.Since(begin)
		return err
	})
	if err != nil && !started {
		localrpc.WriteError(w, err)
	}
}

// ListWholeTrash is ListTrash without the bound TrashPage. The list shows one state of the drive, unless this process
// has stalled for a minute. Its rest then comes from a later state.
func (c *Client) ListWholeTrash(ctx context.Context, ask TrashAsk) (TrashList, error) {
	var list TrashList
	add := func(part TrashList) {
		if list.Entries == nil {
			list = part
			return
		}
		list.Entries = append(list.Entries, part.Entries...)
		list.Bytes += part.Bytes
		list.More = part.More
	}

	for limit := ask.Limit; ; {
		if err := c.readTrashParts(ctx, ask, add); err != nil {
			return TrashList{}, err
		}
		if !list.More || len(list.Entries) == limit {
			return list, nil
		}
		ask.Before = list.Entries[len(list.Entries)-1].ID
		ask.Limit = max(0, limit-len(list.Entries))
	}
}

// readTrashParts calls add for the parts of one answer. It fails only if there is none.
func (c *Client) readTrashParts(ctx context.Context, ask TrashAsk, add func(TrashList)) error {
	op := listTrashVerb.name
	body, _ := json.Marshal(verbArgs{Trash: &ask}) // every path has an encoding
	resp, err := c.rpc.Send(ctx, op, http.MethodPost, routePrefix+listTrashPartsVerb.name, body)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	if resp.StatusCode != http.StatusOK {
		return localrpc.ReadError(op, resp)
	}

	decoder := json.NewDecoder(resp.Body)
	for parts := 0; ; parts++ {
		var part TrashList
		switch err := decoder.Decode(&part); {
		case err == nil:
			add(part)
		case parts == 0:
			return c.rpc.ExchangeError(ctx, op, err)
		default:
			return nil
		}
	}
}
