package control

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"testing"

	"dfs/net/fault"
	"dfs/sched/worker"
)

func stdoutPiece(text string) worker.Piece {
	return worker.Piece{Stream: worker.Stdout, Data: []byte(text)}
}

func stderrPiece(text string) worker.Piece {
	return worker.Piece{Stream: worker.Stderr, Data: []byte(text)}
}

func plainAnswer(pieces ...worker.Piece) []byte {
	parts, _ := encodeOutput(&remoteOutput{Pieces: pieces, Next: 7})
	return bytes.Join(parts, nil)
}

func TestPlainOutputJoinsNeighboursOfOneStream(t *testing.T) {
	answer := plainAnswer(stdoutPiece("a\n"), stdoutPiece("\x00\xff"), stderrPiece("b"), stdoutPiece("c"))

	var got remoteOutput
	err := decodeOutput(answer, &got)

	pieces := []worker.Piece{stdoutPiece("a\n\x00\xff"), stderrPiece("b"), stdoutPiece("c")}
	want := remoteOutput{Pieces: pieces, Next: 7}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v: %v", got, want, err)
	}
}

func TestOutputDecoderReadsJSON(t *testing.T) {
	want := remoteOutput{Pieces: []worker.Piece{stdoutPiece("a\n")}, Next: 7}
	for _, end := range []string{"", "\n"} {
		var got remoteOutput
		err := decodeOutput(append(must[[]byte](t)(json.Marshal(want)), end...), &got)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v: %v", got, want, err)
		}
	}
}

func TestCutPieceIsRefused(t *testing.T) {
	answer := plainAnswer(stdoutPiece("abc"))
	for missing := 1; missing < pieceHeaderBytes+3; missing++ {
		if err := decodeOutput(answer[:len(answer)-missing], &remoteOutput{}); !errors.Is(err, fault.Corrupt) {
			t.Errorf("without %d bytes: %v", missing, err)
		}
	}
}

// Decoding never panics, and the plain form keeps each byte in its stream and order.
func FuzzDecodeOutput(f *testing.F) {
	f.Add(plainAnswer(stdoutPiece("a"), stderrPiece("b")))
	f.Add([]byte(`{"pieces":[{"stream":1,"data":"YQ=="},{"stream":1,"data":"Yg=="}]}`))
	taggedBytes := func(doc remoteOutput) (tagged []byte) {
		for _, p := range doc.Pieces {
			for _, b := range p.Data {
				tagged = append(tagged, p.Stream, b)
			}
		}
		return tagged
	}

	f.Fuzz(func(t *testing.T, answer []byte) {
		var first, second remoteOutput
		if decodeOutput(answer, &first) != nil {
			return
		}
		err := decodeOutput(plainAnswer(first.Pieces...), &second)
		if err != nil || !bytes.Equal(taggedBytes(first), taggedBytes(second)) {
			t.Errorf("got %+v, want %+v: %v", second, first, err)
		}
	})
}
