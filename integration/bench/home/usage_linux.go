package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// procCounter is a number that the kernel keeps for each thread: its file in /proc, and the text before it.
type procCounter struct{ file, label string }

var (
	wakeUps      = procCounter{"status", "\nvoluntary_ctxt_switches:"}
	nanoseconds  = procCounter{"schedstat", ""} // on a processor
	bytesRead    = procCounter{"io", "rchar:"}  // also from the page cache and from sockets
	bytesWritten = procCounter{"io", "wchar:"}  // likewise; not through maps
)

// startMeter returns a function that tells how much a counter has grown for all processes of a machine. It misses the
// threads that have ended.
func (t *trial) startMeter(m *machine, c procCounter) func() float64 {
	before := t.readCounters(m, c)
	return func() (sum float64) {
		for thread, value := range t.readCounters(m, c) {
			sum += value - before[thread]
		}
		return sum
	}
}

// read returns the counter in a directory. It fails if the thread has ended.
func (c procCounter) read(dir string) (value float64, err error) {
	text, _ := os.ReadFile(filepath.Join(dir, c.file))
	_, after, _ := strings.Cut(string(text), c.label)
	_, err = fmt.Sscan(after, &value)
	return value, err
}

// networkOf names the namespace that all processes of a machine share.
func (t *trial) networkOf(m *machine) (network string) {
	t.check(m.host.Do(func() (err error) {
		network, err = os.Readlink("/proc/thread-self/ns/net")
		return err
	}))
	return network
}

func (t *trial) readCounters(m *machine, c procCounter) map[string]float64 {
	network := t.networkOf(m)
	threads, err := filepath.Glob("/proc/[0-9]*/task/*")
	t.check(err)
	values := map[string]float64{}
	for _, thread := range threads {
		if in, _ := os.Readlink(thread + "/ns/net"); in != network || strings.HasPrefix(thread, "/proc/1/") {
			continue
		}
		if value, err := c.read(thread); err == nil {
			values[thread] = value
		}
	}
	if len(values) == 0 {
		t.Fatalf("no thread of %s has a counter in its file %s", m.host.IP(), c.file)
	}
	return values
}
