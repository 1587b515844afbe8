package main

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"dfs/integration/harness"
)

// transferStats is a transfer as one host sees it.
type transferStats struct {
	rate           float64 // MB/s of useful bytes
	sent, received float64 // for each useful byte
}

// measureTransfer measures work that moves usefulBytes.
func measureTransfer(h harness.Host, usefulBytes float64, work func()) transferStats {
	sentBefore, receivedBefore := h.Traffic()
	began := time.Now()
	work()
	rate := usefulBytes / 1e6 / time.Since(began).Seconds()
	sent, received := h.Traffic()
	return transferStats{rate, float64(sent-sentBefore) / usefulBytes, float64(received-receivedBefore) / usefulBytes}
}

// rawTCP measures one connection between two machines for about two seconds.
func rawTCP(t *trial) {
	hosts := harness.Hosts(t, 2, nil)
	for _, h := range hosts {
		h.LimitBandwidth(*mbit)
	}

	var listener net.Listener
	var sender net.Conn
	t.check(hosts[0].Do(func() (err error) {
		listener, err = net.Listen("tcp", hosts[0].IP()+":0")
		return err
	}))
	defer listener.Close()
	t.check(hosts[1].Do(func() (err error) {
		sender, err = net.Dial("tcp", listener.Addr().String())
		return err
	}))
	defer sender.Close()
	receiver, err := listener.Accept()
	t.check(err)
	defer receiver.Close()

	go func() {
		for err := error(nil); err == nil; {
			_, err = sender.Write(noise)
		}
	}()

	// The median leaves out slow start, the burst that the shaper allows, and short pauses of this machine.
	part := int64(*mbit) * 1e6 / 8 / 3
	var rates []float64
	for range 7 {
		began := time.Now()
		_, err := io.CopyN(io.Discard, receiver, part)
		t.check(err)
		rates = append(rates, float64(part)/1e6/time.Since(began).Seconds())
	}
	t.report("MB/s", median(rates))
}

// timeWrite measures how fast the files are stored, as the watched machine sees it. A rate without two copies is not
// comparable, so missing ones are reported.
func (d mountedDrive) timeWrite(writer, watched *machine, s fileSet) (f transferStats, short float64) {
	d.mkdir(s)
	f = measureTransfer(watched.host, s.bytes(), func() { d.t.check(s.writeAndSync(writer.mount)) })
	return f, float64(d.countUnderReplicated(writer, s, 2))
}

const shortFigure = "extents without two copies after fsync"

func laptopWrites(t *trial) {
	server, laptop := &machine{mbit: *mbit}, &machine{mbit: *mbit, laptop: true}
	d := t.start(server, &machine{mbit: *mbit}, laptop)
	s := photos("photos", 20)
	f, short := d.timeWrite(laptop, laptop, s)
	t.report("MB/s", f.rate)
	t.report("bytes sent for each byte", f.sent)
	t.report(shortFigure, short)
	d.verify(server, 2, s)
}

func laptopReads(t *trial) {
	a, b, laptop := &machine{}, &machine{}, &machine{mbit: *mbit, laptop: true}
	d := t.start(a, b, laptop)
	s := largeFile("film", 96)
	t.check(s.writeAndSync(a.mount))
	d.verify(b, 2, s)
	d.shapeAll()
	f := measureTransfer(laptop.host, s.bytes(), func() { t.check(s.read(laptop.mount)) })
	t.report("MB/s", f.rate)
	t.report("bytes received for each byte", f.received)
}

func (d mountedDrive) shapeAll() {
	for _, m := range d.machines {
		m.host.LimitBandwidth(*mbit)
	}
}

// withoutThird returns the rates at which one of two storing peers writes the sets.
func (t *trial) withoutThird(sets []fileSet) (rates []float64) {
	t.withCleanups(func() {
		a, b := &machine{mbit: *mbit}, &machine{mbit: *mbit}
		d := t.start(a, b)
		for _, s := range sets {
			f, short := d.timeWrite(a, a, s)
			if short > 0 {
				t.report(s.dir+" without it: "+shortFigure, short)
			}
			rates = append(rates, f.rate)
		}
		d.verify(b, 2, sets...)
	})
	return rates
}

// withThird writes the sets on the first of three machines, and compares the rates with those of withoutThird.
func (d mountedDrive) withThird(sets []fileSet, without []float64) {
	for i, s := range sets {
		f, short := d.timeWrite(d.machines[0], d.machines[2], s)
		d.t.report(s.dir+": to the rate without it", f.rate/without[i])
		d.t.report(s.dir+": MB/s", f.rate)
		d.t.report(s.dir+": bytes to the third peer for each byte", f.received)
		d.t.report(s.dir+": "+shortFigure, short)
	}
}

// besideSlowPeer reports the first photos of the new cluster separately, because it has not measured any link yet.
func besideSlowPeer(t *trial) {
	sets := []fileSet{photos("photos", 12), largeFile("stream", 40)}
	without := t.withoutThird(sets)
	a, b := &machine{mbit: *mbit}, &machine{mbit: *mbit}
	d := t.start(a, b, &machine{mbit: *mbit / 10})
	first := photos("first", 4)
	f, _ := d.timeWrite(a, a, first)
	d.withThird(sets, without)
	t.report("the cluster's first photos: MB/s", f.rate)
	d.verify(b, 2, append(sets, first)...)
}

// besideFarPeer keeps two near copies with and without the far peer, which gets a third. If the programs have
// --copy-later, it measures while the far peer fetches earlier photos.
func besideFarPeer(t *trial) {
	sets := []fileSet{photos("photos", 12)}
	without := t.withoutThird(sets)
	near := []string{"--zone", "home"}
	a, b := &machine{mbit: *mbit, flags: near}, &machine{mbit: *mbit, flags: near}
	far := &machine{mbit: 10, delay: 20 * time.Millisecond, flags: []string{"--zone", "away"}}

	help, err := exec.Command(filepath.Join(t.programs(), "dfsd"), "up", "--help").CombinedOutput()
	t.check(err)
	later := strings.Contains(string(help), "--copy-later")
	if later {
		far.flags = append(far.flags, "--copy-later", "1M")
	}

	d := t.start(a, b, far)
	if later {
		before := far.peer.Received()
		t.check(photos("earlier", 3).writeAndSync(a.mount))
		t.await("late copies", func() bool { return far.peer.Received() > before+1<<20 })
	} else {
		t.ctl(a, "layout", "set", a.mount, "copies=3,zones=2")
		sets[0] = photos("photos", 4) // each takes the slow line
	}

	d.withThird(sets, without)
	if later {
		far.peer.Terminate()
		far.peer.Up("--copy-later", "1G") // shortens the verification
		far.peer.WaitReady()
	}
	d.verify(b, 3, sets...)
}

// conversion converts files of all three peers on one of them. A requested conversion has no limit below 256 MiB/s.
func conversion(t *trial) {
	unlimited := []string{"--repair-rate", "0"}
	d := t.start(&machine{flags: unlimited}, &machine{flags: unlimited}, &machine{flags: unlimited})
	a := d.machines[0]
	dir := filepath.Join(a.mount, "films")
	t.check(os.Mkdir(dir, 0o755))
	t.ctl(a, "layout", "set", dir, "ec=2+1")

	var sets []fileSet
	var bytes float64
	for i, m := range d.machines {
		s := largeFile(fmt.Sprint("films/", i), 32)
		t.check(s.writeAndSync(m.mount))
		d.awaitDurable(a, s)
		sets = append(sets, s)
		bytes += s.bytes()
	}

	d.shapeAll()
	time.Sleep(settleTime)
	var done struct{ Bytes float64 }
	f := measureTransfer(a.host, bytes, func() { a.peer.CtlJSON(&done, "layout", "convert", "--wait", dir) })
	if done.Bytes != bytes {
		t.Fatalf("%.0f of %.0f bytes were converted", done.Bytes, bytes)
	}

	t.report("MB/s", f.rate)
	t.report("bytes that this peer sent for each byte", f.sent)
	t.report("bytes that it received for each byte", f.received)
	for i, s := range sets {
		d.verify(d.machines[(i+1)%3], 1, s)
		d.awaitDurable(a, s) // covers the parity
	}
}
