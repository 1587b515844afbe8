package thumbnail

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"
)

func TestDecoderRunsUnprivileged(t *testing.T) {
	cmd, err := decoderCommand(t.Context(), decodeOptions{})
	must(t, err)
	stdin, err := cmd.StdinPipe()
	must(t, err)
	must(t, cmd.Start())

	// This is more than a pipe holds, so the decoder has begun to read.
	_, err = stdin.Write(append(quadrantPhotos(t, 1)[0], make([]byte, 2<<20)...))
	must(t, err)
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", cmd.Process.Pid))
	must(t, err)
	if regexp.MustCompile(`(?m)^Uid:.*\b0\b|^CapPrm:\s0*[1-9a-f]`).Match(status) {
		t.Errorf("%s", status)
	}

	stdin.Close()
	must(t, cmd.Wait())
}

// Both pictures need more memory than a decoder gets. The larger one is refused before it asks for any.
func TestDecoderEnforcesPixelAndMemoryLimits(t *testing.T) {
	for n, want := range map[uint32]int{10_900: exitCrashed, 11_000: 0} {
		size := binary.BigEndian.AppendUint32(nil, n)
		photo := slices.Concat([]byte("\x89PNG\r\n\x1a\n"),
			encodePNGChunk("IHDR", slices.Concat(size, size, []byte{16, 6, 0, 0, 0})),
			encodePNGChunk("IDAT", []byte{0x78, 0x9c}))
		cmd, err := decoderCommand(t.Context(), decodeOptions{})
		must(t, err)
		cmd.Stdin = bytes.NewReader(append(photo, make([]byte, 60<<20)...)) // its collector then needs no new memory
		if out, err := cmd.Output(); len(out) > 0 || cmd.ProcessState.ExitCode() != want {
			t.Errorf("%d pixels wide: %d bytes, %v", n, len(out), err)
		}
	}
}
