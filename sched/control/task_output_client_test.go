package control

import (
	"context"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"

	"dfs/net/fault"
	"dfs/net/localrpc"
)

// readerOf returns an OutputReader whose sidecar answers with fn.
func readerOf(t *testing.T, fn func(context.Context, OutputAsk, int64) (Output, error)) *OutputReader {
	data := t.TempDir()
	listener, err := localrpc.Listen(data, SocketName)
	if err != nil {
		t.Fatal(err)
	}

	mux := http.NewServeMux()
	handleOutput(mux, "task/output", fn)
	sidecar := &http.Server{Handler: mux}
	t.Cleanup(func() { sidecar.Close() })
	go sidecar.Serve(listener)
	return NewClient(data).NewOutputReader()
}

// letterAt returns an answer with one letter of the alphabet.
func letterAt(from int64, ahead ...int64) Output {
	doc := Output{Attempt: 1, Next: from + 1, Ahead: ahead}
	doc.Pieces = append(doc.Pieces, stdoutPiece(string(rune('a'+from))))
	return doc
}

func wantLetters(t *testing.T, reader *OutputReader, want string) {
	t.Helper()
	var got []byte
	for req := (OutputAsk{ID: "1", Attempt: 1}); len(got) < len(want); {
		doc := must[Output](t)(reader.Next(t.Context(), req))
		got = slices.Concat(got, doc.Pieces[0].Data)
		req.From = doc.Next
	}
	if string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// The second part is answered only when the fourth has been asked for.
func TestOutputReaderKeepsThreeRequestsUnderWay(t *testing.T) {
	var requests atomic.Int64
	fourthAsked := make(chan struct{})
	reader := readerOf(t, func(_ context.Context, req OutputAsk, _ int64) (Output, error) {
		requests.Add(1)
		switch req.From {
		case 0:
			return letterAt(0, 2, 3), nil
		case 1:
			<-fourthAsked
			return letterAt(1, 3), nil
		case 3:
			close(fourthAsked)
		}
		return letterAt(req.From), nil
	})

	wantLetters(t, reader, "abcde")

	if got := requests.Load(); got != 5 {
		t.Errorf("%d requests, want 5", got)
	}
}

func TestOutputReaderOutlastsWrongAndFailedPrefetches(t *testing.T) {
	reader := readerOf(t, func(_ context.Context, req OutputAsk, _ int64) (Output, error) {
		if req.Now && req.From%3 == 0 {
			return Output{}, fault.New("task output", fault.Unreachable, "the peer restarts")
		}
		return letterAt(req.From, req.From+2+req.From%2*5), nil
	})

	wantLetters(t, reader, "abcdefghijkl")
}
