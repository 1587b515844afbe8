package main

import (
	"bytes"
	"fmt"
	"os"
	"time"
)

// streamPair is a file that two streams read by turns.
type streamPair struct {
	name       string
	size, turn int
	turns      []int // their offsets, in the order of reading
}

// halves has a stream in each half of the file.
func halves(size, turn int) streamPair {
	p := streamPair{name: fmt.Sprintf("halves of %d MiB, turns of %d KiB", size>>21, turn>>10), size: size, turn: turn}
	for off := 0; off < size/2; off += turn {
		p.turns = append(p.turns, off, size/2+off)
	}
	return p
}

// tracks has two streams whose parts are interleaved, as in a film. One of them leads by some bytes.
func tracks(size, turn, lead int) streamPair {
	p := streamPair{name: fmt.Sprintf("interleaved tracks, turns of %d KiB", turn>>10), size: size, turn: turn}
	for off := 0; off < size; off += 2 * turn {
		p.turns = append(p.turns, (off+lead+turn)%size, off)
	}
	return p
}

// alternatingStreams reads files in two streams through one descriptor.
func alternatingStreams(t *trial) {
	const call = 64 << 10
	pairs := []streamPair{
		tracks(24<<20, 512<<10, 2<<20), halves(6<<20, call), halves(16<<20, 1<<20), halves(32<<20, 256<<10),
	}
	d, _, laptop := t.startWithFarLaptop()
	var sets []fileSet
	for i, p := range pairs {
		sets = append(sets, fileSet{fmt.Sprint("streams", i), 1, p.size})
		d.storeOld(sets[i])
	}
	laptop.host.LimitBandwidth(*mbit)
	laptop.setRoundTrip(awayTrip)

	got := make([]byte, call)
	want := bytes.Clone(noise)
	for i, p := range pairs {
		s := sets[i]
		read := func(f *os.File, name string) error {
			for _, from := range p.turns {
				for off := from; off < from+p.turn; off += call {
					_, err := f.ReadAt(got, int64(off))
					t.check(err)
					inCall := off % callSize
					if !bytes.Equal(got, s.content(want, name, off-inCall)[inCall:][:call]) {
						t.Fatalf("wrong bytes at %d", off)
					}
				}
			}
			return nil
		}

		time.Sleep(settleTime)
		f := measureTransfer(laptop.host, s.bytes(), func() { t.check(s.forEach(laptop.mount, os.O_RDONLY, read)) })
		t.headline(p.name+": MB/s", f.rate)
		t.report(p.name+": bytes received for each byte", f.received)
	}
}
