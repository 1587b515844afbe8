package control

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"net/http"

	"dfs/net/fault"
	"dfs/net/localrpc"
	"dfs/sched/plane/link"
	"dfs/sched/worker"
)

// An answer with output is one line of JSON. If the request has link.OutputQuery, the pieces are not in that line, but
// follow it as plain bytes: each has its stream, its length in four bytes, and its data. One decoder reads both forms.

const pieceHeaderBytes = 5

// outputAnswer is a pointer to a document with output.
type outputAnswer interface{ pieces() *[]worker.Piece }

func (o *Output) pieces() *[]worker.Piece { return &o.Pieces }

func (o *remoteOutput) pieces() *[]worker.Piece { return &o.Pieces }

// handleOutput is handle for requests whose answers have output. fn returns at most limit bytes of it.
func handleOutput[A, D any, P interface {
	*D
	outputAnswer
}](mux *http.ServeMux, path string, fn func(ctx context.Context, req A, limit int64) (D, error)) {
	handleRaw(mux, path, func(w http.ResponseWriter, r *http.Request) {
		var req A
		if _, err := localrpc.ReadRequest(w, r, "plane", requestBytesMax, &req); err != nil {
			localrpc.WriteError(w, err)
			return
		}

		limit, isPlain := link.OutputLimit(r.URL.Query())
		doc, err := fn(r.Context(), req, limit)
		if err != nil || !isPlain {
			localrpc.WriteReply(w, doc, err)
			return
		}

		parts, err := encodeOutput(P(&doc))
		if err != nil {
			localrpc.WriteError(w, err)
			return
		}
		localrpc.WriteBytes(w, parts...)
	})
}

// encodeOutput returns the parts of the plain form of doc, and takes the pieces out of doc. Neighbours of one stream
// become one piece, so that the reader prints many lines with one write.
func encodeOutput(doc outputAnswer) (parts [][]byte, err error) {
	pieces := *doc.pieces()
	*doc.pieces() = nil
	line, err := json.Marshal(doc)
	if err != nil {
		return nil, fault.WrapKind("task output", fault.Invalid, err)
	}

	parts = make([][]byte, 0, len(pieces)+2)
	parts = append(parts, append(line, '\n'))

	var header []byte
	var length uint32
	for _, p := range pieces {
		if header == nil || header[0] != p.Stream {
			header = make([]byte, pieceHeaderBytes)
			header[0] = p.Stream
			length = 0
			parts = append(parts, header)
		}
		length += uint32(len(p.Data))
		binary.BigEndian.PutUint32(header[1:], length)
		parts = append(parts, p.Data)
	}
	return parts, nil
}

// decodeOutput reads an answer of either form into doc, whose pieces may then share the memory of answer.
func decodeOutput(answer []byte, doc outputAnswer) error {
	line, rest, _ := bytes.Cut(answer, []byte("\n"))
	if err := json.Unmarshal(line, doc); err != nil {
		return fault.WrapKind("task output", fault.Corrupt, err)
	}

	pieces := doc.pieces()
	for len(rest) > 0 {
		room := int64(len(rest) - pieceHeaderBytes)
		if room < 0 || int64(binary.BigEndian.Uint32(rest[1:])) > room {
			return fault.New("task output", fault.Corrupt, "a piece is cut off")
		}
		end := pieceHeaderBytes + int(binary.BigEndian.Uint32(rest[1:]))
		*pieces = append(*pieces, worker.Piece{Stream: rest[0], Data: rest[pieceHeaderBytes:end:end]})
		rest = rest[end:]
	}
	return nil
}
