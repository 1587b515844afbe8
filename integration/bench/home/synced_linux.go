package main

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"dfs/fs/coherence"
)

const saves = 3 // for each median

// saveDocument overwrites a file in one folder, and returns the seconds until the other folder has the bytes.
func (p *syncPair) saveDocument(name, from, to string) float64 {
	text := strings.Repeat(rand.Text(), 300)
	p.check(os.WriteFile(filepath.Join(from, name), []byte(text), 0o644))
	began := time.Now()
	p.rsync(from)
	p.await(name, func() bool {
		got, _ := os.ReadFile(filepath.Join(to, name))
		return string(got) == text
	})
	defer time.Sleep(settleTime)
	return time.Since(began).Seconds()
}

// beginWith syncs some files, and waits until the service has done its first scan.
func (p *syncPair) beginWith(s fileSet) {
	p.check(s.write(p.local))
	p.firstCopy()
	p.saveDocument("note", p.local, p.remote)
}

func syncedSaves(t *trial) {
	p := t.newPair(*mbit)
	p.beginWith(letters)
	var up, down []float64
	for range saves {
		up = append(up, p.saveDocument(letters.names()[0], p.local, p.remote))
		down = append(down, p.saveDocument(letters.names()[1], p.remote, p.local))
	}
	t.headline("seconds to the server", median(up))
	t.headline("seconds to the laptop", median(down))
	t.report("seconds, longest", slices.Max(append(up, down...)))
	p.verify()
}

// syncedEdit saves a large file with small changes.
func syncedEdit(t *trial) {
	p := t.newPair(*mbit)
	data := make([]byte, 16<<20)
	rand.Read(data)
	t.check(os.WriteFile(filepath.Join(p.local, "large"), data, 0o644))
	p.beginWith(letters)

	var link, seconds []float64
	for i := range saves {
		rand.Read(data[(i+1)*4_000_000:][:4096])
		carried := p.trafficMeter()
		t.check(os.WriteFile(filepath.Join(p.local, "large"), data, 0o644))
		began := time.Now()
		before, err := os.Stat(filepath.Join(p.remote, "large"))
		t.check(err)
		p.rsync(p.local)
		t.await("the new version", func() bool { // all three systems replace the file
			now, err := os.Stat(filepath.Join(p.remote, "large"))
			return err == nil && !os.SameFile(before, now)
		})
		seconds = append(seconds, time.Since(began).Seconds())
		time.Sleep(settleTime)
		link = append(link, carried()/1000)

		if got, err := os.ReadFile(filepath.Join(p.remote, "large")); err != nil || !bytes.Equal(got, data) {
			t.Fatalf("the server has other bytes: %v", err)
		}
	}
	t.headline("kB on the link", median(link))
	t.report("kB on the link, most", slices.Max(link))
	t.report("seconds", median(seconds))
	p.verify()
}

func syncedRename(t *trial) {
	p := t.newPair(*mbit)
	s := photos("photos", 20)
	p.beginWith(s)
	old := s.dir
	carried := p.trafficMeter()
	began := time.Now()
	s.dir = "holiday"
	t.check(os.Rename(filepath.Join(p.local, old), filepath.Join(p.local, s.dir)))
	p.rsync(p.local)
	p.awaitNames(s.names())
	took := time.Since(began)
	t.await("the end of the old name", func() bool { return !exists(filepath.Join(p.remote, old)) })
	time.Sleep(settleTime)
	t.headline("kB on the link", carried()/1000)
	t.report("kB in the folder", s.bytes()/1000)
	t.report("seconds", took.Seconds())
	p.verify()
}

// copyGoSources copies a part of the top directories if -scale is below 1.
func (t *trial) copyGoSources(m *machine, to string) {
	root := strings.TrimSpace(t.output(m, "go", "env", "GOROOT"))
	parts, _ := filepath.Glob(filepath.Join(root, "src", "*"))
	parts = parts[:min(len(parts), scaled(len(parts)))]
	t.output(m, "cp", append([]string{"-rL", "--no-preserve=mode", "-t", to}, parts...)...)
}

func syncedTree(t *trial) {
	p := t.newPair(*mbit)
	t.copyGoSources(p.laptop, p.local)
	p.timeFirstCopy()
}

func syncedPhotos(t *trial) {
	p := t.newPair(*mbit)
	t.check(photos("photos", 300).write(p.local))
	p.timeFirstCopy()
}

func (p *syncPair) timeFirstCopy() {
	carried := p.trafficMeter()
	p.headline("seconds", p.firstCopy().Seconds())
	p.report("MB on the link", carried()/1e6)
	p.report("files", float64(len(p.names())))
	p.verify()
}

// syncedManyFiles measures a change among 20,000 files, and again after the running service has copied 180,000 more.
func syncedManyFiles(t *trial) {
	p := t.newPair(0)
	dirs := scaled(200)
	p.firstCopy()
	p.addNotes("few", dirs)
	few := p.costOfChange()
	p.addNotes("many", 9*dirs)
	many := p.costOfChange()

	for i, f := range many {
		t.headline(f.Name, f.Value)
		t.report(f.Name+" among a tenth of the files", few[i].Value)
		t.headline(f.Name+", to a tenth of the files", f.Value/few[i].Value)
	}
	if t.system != "rsync" {
		t.headline("MiB of the service", p.largestProcessMiB("VmRSS:", "dfsctl", "syncthing"))
		t.headline("MiB at its peak", p.largestProcessMiB("VmHWM:", "dfsctl", "syncthing"))
	}
	if p.laptop.peer != nil {
		t.report("MiB of the laptop's daemon, without mapped files", p.largestProcessMiB("RssAnon:", "dfsd"))
	}
	t.report("files", float64(len(p.names())))
	p.verify()
}

// addNotes moves a folder in, with 100 small files in each of its directories, and waits until the laptop is calm.
func (p *syncPair) addNotes(folder string, dirs int) {
	stage := p.TempDir()
	for i := range dirs {
		dir := filepath.Join(stage, fmt.Sprint(i/50), fmt.Sprint(i%50))
		p.check(os.MkdirAll(dir, 0o755))
		for n := range 100 {
			name := filepath.Join(dir, fmt.Sprintf("note-%06d.txt", 100*i+n))
			p.check(os.WriteFile(name, []byte(name), 0o644))
		}
	}

	p.check(os.Rename(stage, filepath.Join(p.local, folder)))
	p.rsync(p.local)
	p.awaitNames(p.names())
	for calm := p.system == "rsync"; !calm; {
		busy := p.startMeter(p.laptop, nanoseconds)
		time.Sleep(3 * time.Second)
		calm = busy() < float64(200*time.Millisecond)
	}
}

// costOfChange returns medians. Most of the time is a fixed wait, so the processor's time is given too. rsync has ended
// before its counters can be read.
func (p *syncPair) costOfChange() []measurement {
	var seconds, link, written, busy []float64
	for range saves {
		save := func() {
			carried := p.trafficMeter()
			seconds = append(seconds, p.saveDocument("few/0/0/note-000000.txt", p.local, p.remote))
			link = append(link, carried()/1000)
		}
		if p.system == "rsync" {
			save()
			continue
		}
		bytes, ns := p.startMeter(p.laptop, bytesWritten), p.startMeter(p.laptop, nanoseconds)
		save()
		written = append(written, bytes()/1000)
		busy = append(busy, ns()/1e6)
	}

	cost := []measurement{{Name: "seconds", Value: median(seconds)}, {Name: "kB on the link", Value: median(link)}}
	if written == nil {
		return cost
	}
	return append(cost, measurement{Name: "kB written", Value: median(written)},
		measurement{Name: "ms of a processor", Value: median(busy)})
}

func syncedIdle(t *trial) {
	rest := t.shortenWait("DFS_REST_AFTER", coherence.IdleAfter, 5*time.Second)
	p := t.newPair(0)
	p.beginWith(letters)
	time.Sleep(rest + calmTime)
	t.countIdle(p.laptop, t.headline, time.Sleep)
	if p.laptop.peer != nil && !p.laptop.peer.Status().Self.Resting {
		t.Errorf("the mount does not rest: %v", t.figures)
	}
	t.headline("seconds for the server's next save", p.saveDocument("note", p.remote, p.local))
	p.verify()
}
