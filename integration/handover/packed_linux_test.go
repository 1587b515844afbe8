package handover

import (
	"fmt"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// packerScript is a worker that adds results to a shared file. The file's header has the offset of the next result.
const packerScript = `
def reserve(size):
    fcntl.flock(lock, fcntl.LOCK_EX)
    offset = int(os.pread(pack, 16, 0))
    os.pwrite(pack, b"%16d" % (offset + size), 0)
    fcntl.flock(lock, fcntl.LOCK_UN)
    return offset

def add(letter, size):
    os.pwrite(pack, letter * size, reserve(size))

def letters(size):
    """Returns the distinct letters of each result."""
    data = open("pack", "rb").read()[16:]
    return " ".join(bytes(set(data[i:i + size])).decode() for i in range(0, len(data), size))
`

// Each worker writes its result after the unlock, so the result is still unsent when it changes the header again.
func TestUnlockPublishesAHeaderBesideUnsentResults(t *testing.T) {
	testenv.NeedAll(t, "it builds the programs, and starts a cluster")
	d := newDrive(t, newPythonPool(t), healthy)

	// Up to 256 KiB, an unlock flushes the buffers of all programs. From 4 MiB on, a buffer is sent by itself.
	const kib = 1 << 10
	for _, size := range []int{4 * kib, 255 * kib, 257 * kib, 2047 * kib, 2049 * kib, 3072 * kib, 4097 * kib} {
		dir := fmt.Sprint(size)
		workers := []*harness.Python{d.pythons.take(), d.pythons.take()}
		workers[0].Must(t, fmt.Sprintf(`os.mkdir(%q); os.chdir(%[1]q)`, d.voter.Path(dir)))
		workers[0].Must(t, `create("pack", b"%16d" % 16); create("pack.lock", b"")`)
		workers[1].Must(t, fmt.Sprintf(`os.chdir(%q)`, d.reader.Path(dir)))
		for _, worker := range workers {
			worker.Must(t, packerScript)
			worker.Must(t, `pack = open_file("pack", os.O_RDWR); lock = open_file("pack.lock", os.O_RDWR)`)
		}

		for i, letter := range "abcdefgh" {
			workers[i/2%2].Must(t, fmt.Sprintf(`add(b"%c", %d)`, letter, size))
		}
		workers[1].Must(t, `close(pack)`)
		workers[0].Must(t, `close(pack)`)

		workers[1].Want(t, fmt.Sprintf(`letters(%d)`, size), "a b c d e f g h")
		for _, worker := range workers {
			d.pythons.put(worker)
		}
	}
}
