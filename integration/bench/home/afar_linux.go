package main

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"time"
)

// The line of a laptop that is away from home.
const (
	awayMbit = 50
	awayTrip = 40 * time.Millisecond
)

// startWithFarLaptop starts a home whose laptop has a delay line. There is no delay until setRoundTrip.
func (t *trial) startWithFarLaptop() (d mountedDrive, desktop, laptop *machine) {
	desktop = &machine{}
	laptop = &machine{mbit: awayMbit, delay: awayTrip / 2}
	d = t.startHome(&machine{}, desktop, laptop)
	laptop.host.Delay(0)
	return d, desktop, laptop
}

// setRoundTrip changes the machine's round trip, and gives the system time to notice.
func (m *machine) setRoundTrip(trip time.Duration) {
	m.host.Delay(trip / 2)
	time.Sleep(settleTime)
}

// timeEach returns the seconds that each of n calls takes.
func timeEach(n int, call func()) (took []float64) {
	for range n {
		began := time.Now()
		call()
		took = append(took, time.Since(began).Seconds())
	}
	return took
}

// reportTrips divides the time that a delay adds to a call by that delay. A busy processor hardly changes the median.
func (t *trial) reportTrips(laptop *machine, name string, call func()) {
	const warmUp = 3
	at := func(trip time.Duration) []float64 {
		laptop.setRoundTrip(trip)
		return timeEach(warmUp+scaled(20), call)[warmUp:]
	}
	t.reportAdded(name, at(*rtt), at(0))
}

func (t *trial) reportAdded(name string, far, near []float64) {
	t.headline(name, max(0, mean(far)-median(near))/rtt.Seconds())
	t.report(name+", median", max(0, median(far)-median(near))/rtt.Seconds())
}

func (t *trial) saveInPlace(path string, text []byte) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644)
	t.check(err)
	_, err = f.Write(text)
	t.check(errors.Join(err, f.Sync(), f.Close()))
}

func savesFromAfar(t *trial) {
	d, desktop, laptop := t.startWithFarLaptop()
	d.storeOld(letters)
	name := letters.names()[0]
	saves := 0
	t.reportTrips(laptop, "round trips", func() {
		saves++
		t.saveInPlace(filepath.Join(laptop.mount, name), noise[saves:][:letters.size])
	})
	t.expectContent(filepath.Join(desktop.mount, name), noise[saves:][:letters.size])
}

func (t *trial) expectContent(path string, want []byte) {
	got, err := os.ReadFile(path)
	t.check(err)
	if !bytes.Equal(got, want) {
		t.Fatalf("%s has wrong bytes", path)
	}
}

func smallFilesFromAfar(t *trial) {
	d, _, laptop := t.startWithFarLaptop()
	count := scaled(1000)
	if laptop.peer == nil {
		count = scaled(200) // the others take equally long for each file
	}

	read := func(dir string, trip time.Duration) (seconds, received float64) {
		s := fileSet{dir, count, 4000}
		d.storeOld(s)
		laptop.setRoundTrip(trip)
		f := measureTransfer(laptop.host, s.bytes(), func() {
			_, err := os.ReadDir(filepath.Join(laptop.mount, dir))
			t.check(errors.Join(err, s.read(laptop.mount)))
		})
		return float64(s.size) / 1e6 / f.rate, f.received
	}

	near, _ := read("near", 0)
	far, received := read("far", awayTrip)
	t.headline("round trips for each", max(0, far-near)/awayTrip.Seconds())
	t.report("ms for each at 40 ms", far*1000)
	t.report("ms for each without a delay", near*1000)
	t.report("bytes received for each byte", received)
}

// seeksFromAfar reads 512 KiB at places of an open file that are far apart. The line drains between two seeks.
func seeksFromAfar(t *trial) {
	const stride, size, call = 16 << 20, 512 << 10, 64 << 10
	places := []int{5, 2, 8, 4, 1, 7, 3, 9, 6}
	d, _, laptop := t.startWithFarLaptop()
	s := fileSet{"film", 1, (len(places) + 1) * stride}
	d.storeOld(s)
	laptop.setRoundTrip(awayTrip)

	var took []float64
	got := make([]byte, size)
	want := bytes.Clone(noise)
	seek := func(f *os.File, name string) error {
		for _, place := range places {
			off := place*stride + place%4*callSize
			began := time.Now()
			for done := 0; done < size; done += call {
				_, err := f.ReadAt(got[done:done+call], int64(off+done))
				t.check(err)
			}
			took = append(took, time.Since(began).Seconds()*1000)
			if !bytes.Equal(got, s.content(want, name, off)[:size]) {
				t.Fatalf("wrong bytes at %d", off)
			}
			time.Sleep(settleTime)
		}
		return nil
	}
	f := measureTransfer(laptop.host, float64(len(places)*size), func() {
		t.check(s.forEach(laptop.mount, os.O_RDONLY, seek))
	})
	t.headline("ms for 512 KiB", median(took))
	t.report("bytes received for each byte", f.received)
}
