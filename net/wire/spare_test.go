package wire

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"dfs/net/bufpool"
)

// The memory of a returned payload serves the next one, whatever its length. Small payloads get memory of their own.
func TestPayloadsReuseMemory(t *testing.T) {
	for range 3 {
		for _, n := range []int{100, 600 << 10, 2 << 20, 4 << 20, 4<<20 + 16<<10} {
			want := bytes.Repeat([]byte{byte(n >> 16), byte(n), 7}, n/3+1)[:n]
			got, err := readPayload(bytes.NewReader(want), n)
			if err != nil || !bytes.Equal(got, want) {
				t.Fatalf("%d bytes: %d of them, %v", n, len(got), err)
			}
			message := UndecodedMessage{Payload: got, reusable: true}
			message.Reuse()
			if message.Payload != nil {
				t.Errorf("the memory of %d bytes was not kept for reuse", n)
			}
			if _, err := readPayload(bytes.NewReader(want[1:]), n); !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Errorf("a short payload: %v", err)
			}
		}
	}

	foreign := make([]byte, bufpool.Max)
	message := UndecodedMessage{Payload: foreign}
	message.Reuse()
	if message.Payload == nil {
		t.Error("Reuse took memory that the reader did not allocate")
	}
}
