package main

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

const (
	modelMiB    = 512 // of a model or a checkpoint
	tensorBytes = 8 << 20
	gigabit     = 1000 // Mbit/s

	epochDirs, epochFiles, epochFileBytes = 20, 5000, 100 << 10
	epochReaders                          = 4

	debianPython = "/usr/bin/python3"
	debianNumpy  = "/usr/lib/python3/dist-packages/numpy"
)

// trainingRows measure what a training job does with its storage. Three servers store the data on a real disk. The
// client stores nothing, so all that it reads crosses the network.
var trainingRows = slices.Concat(trainingTurnRows, gigabitRows, refetchRows)

var diskAndMooseFS = []string{"ext4", "moosefs"}

var trainingTurnRows = []benchmark{
	{"checkpoint", "a server saves a checkpoint", diskAndMooseFS, savesCheckpoints(onServer)},
	{"checkpoint-client", "a client saves a checkpoint", diskAndMooseFS, savesCheckpoints(onClient)},
	{"mapped", "a cold read of a mapped model, in order", diskAndMooseFS, loadsModel(false)},
	{"tensors", "a cold read of a mapped model, in scattered tensors", diskAndMooseFS, loadsModel(true)},
	{"epoch", "a shuffled epoch", diskAndMooseFS, readsEpochs},
	{"numpy", "a cold import of numpy", diskAndMooseFS, importsNumpy},
}

// gigabitRows run with -mbit set to gigabit.
var gigabitRows = []benchmark{
	{"gigabit", "a server saves a checkpoint at 1 Gbit/s", []string{"tcp", "moosefs"}, savesOverGigabit(onServer)},
	{"gigabit-client", "a client does so", []string{"tcp", "moosefs"}, savesOverGigabit(onClient)},
}

// These are indexes of the machines of startTraining.
const (
	onServer = 0
	onClient = 3
)

// startTraining starts three servers and a client, with links of the given rate. With ext4, they all share a directory.
func (t *trial) startTraining(mbit int) mountedDrive {
	t.idleCores = 0.25 // on a slow machine, the heartbeats of four peers take more than a tenth

	dir, err := os.MkdirTemp(*diskDir, "dfs-training-")
	t.check(err)
	t.Cleanup(func() { t.check(os.RemoveAll(dir)) })

	var machines []*machine
	for i := range onClient + 1 {
		m := &machine{mbit: mbit, home: filepath.Join(dir, fmt.Sprint(i)), laptop: i == onClient, mount: dir}
		t.check(os.Mkdir(m.home, 0o755))
		machines = append(machines, m)
	}
	if t.system == "ext4" {
		return mountedDrive{t: t, machines: machines}
	}
	return t.start(machines...)
}

// storeOnServer writes files on the first server, and waits until they are durable.
func (d mountedDrive) storeOnServer(sets ...fileSet) {
	for _, s := range sets {
		d.t.check(s.write(d.machines[onServer].mount))
	}
	for _, s := range sets {
		d.awaitDurable(d.machines[onServer], s)
	}
}

// makeCold drops a directory from the client's page cache, and the stored data from that of the servers.
func (d mountedDrive) makeCold(dir string) {
	for _, m := range d.machines {
		d.t.syncDir(m.home)
		d.t.evict(m.home)
	}

	client := d.machines[onClient]
	d.t.evict(filepath.Join(client.mount, dir))
	if d.t.system != "ext4" {
		d.t.evictNames(client.mount)
	}
}

// timeWork reports the rate of work that moves the given bytes, and the processor time of all daemons until they are
// idle again.
func (t *trial) timeWork(label string, size float64, work func()) {
	seconds := t.cost(func() {
		t.headline(label+"MiB/s", size/(1<<20)/timeEach(1, work)[0])
		t.awaitIdle()
	})
	if t.system != "ext4" {
		t.report(label+"daemons' processor seconds per GiB", seconds/(size/(1<<30)))
	}
}

// timeColdRead is timeWork for a read of dir on the client. It also reports the bytes that the client receives.
func (d mountedDrive) timeColdRead(dir string, size float64, read func()) {
	d.makeCold(dir)
	timed := func() { d.t.timeWork("", size, read) }
	if d.t.system == "ext4" {
		timed()
		return
	}
	d.t.report("bytes received for each byte", measureTransfer(d.machines[onClient].host, size, timed).received)
}

func savesCheckpoints(writer int) func(*trial) {
	return func(t *trial) {
		d := t.startTraining(0)
		var s fileSet
		round := 0
		t.eachRound(func() {
			round++
			s = largeFile(fmt.Sprint("checkpoint", round), modelMiB)
			t.timeWork("", s.bytes(), func() { t.check(s.writeAndSync(d.machines[writer].mount)) })
		})
		if t.system != "ext4" {
			d.verify(d.machines[1], 2, s)
		}
	}
}

func savesOverGigabit(writer int) func(*trial) {
	return func(t *trial) {
		d := t.startTraining(*mbit)
		s := largeFile("checkpoint", modelMiB)
		t.awaitIdle()
		f, short := d.timeWrite(d.machines[writer], d.machines[writer], s)
		t.headline("MB/s", f.rate)
		t.report("bytes sent for each byte", f.sent)
		t.report(shortFigure, short)
		d.verify(d.machines[1], 2, s)
	}
}

// mappedModel is a file of a fileSet that is mapped into memory.
type mappedModel struct {
	set  fileSet
	data []byte
}

// withMapping maps the only file of s while use runs.
func (t *trial) withMapping(m *machine, s fileSet, use func(mappedModel)) {
	t.check(s.forEach(m.mount, os.O_RDONLY, func(f *os.File, _ string) error {
		data, err := unix.Mmap(int(f.Fd()), 0, s.size, unix.PROT_READ, unix.MAP_SHARED)
		if err != nil {
			return err
		}
		use(mappedModel{s, data})
		return unix.Munmap(data)
	}))
}

// load compares every byte, tensor by tensor. With scattered, their order is random, but always the same.
func (m mappedModel) load(scattered bool) error {
	tensors := make([]int, (len(m.data)+tensorBytes-1)/tensorBytes)
	for i := range tensors {
		tensors[i] = i * tensorBytes
	}
	if scattered {
		shuffle(tensors)
	}

	name := m.set.names()[0]
	want := bytes.Clone(noise)
	for _, start := range tensors {
		for off := start; off < min(start+tensorBytes, len(m.data)); off += callSize {
			if !bytes.Equal(m.data[off:][:callSize], m.set.content(want, name, off)) {
				return fmt.Errorf("%s has wrong bytes in the MiB at %d", name, off)
			}
		}
	}
	return nil
}

func shuffle[T any](list []T) {
	rand.New(rand.NewPCG(1, 1)).Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
}

func loadsModel(scattered bool) func(*trial) {
	return func(t *trial) {
		d := t.startTraining(0)
		s := largeFile("model", modelMiB)
		d.storeOnServer(s)
		t.eachRound(func() {
			d.timeColdRead(s.dir, s.bytes(), func() {
				t.withMapping(d.machines[onClient], s, func(m mappedModel) { t.check(m.load(scattered)) })
			})
		})
	}
}

func readsEpochs(t *trial) {
	d := t.startTraining(0)
	var sets []fileSet
	var names []string
	for i := range epochDirs {
		s := fileSet{fmt.Sprint("samples/", i), scaled(epochFiles / epochDirs), epochFileBytes}
		sets = append(sets, s)
		names = append(names, s.names()...)
	}
	d.storeOnServer(sets...)
	shuffle(names)

	epoch := func() {
		var readers errgroup.Group
		for share := range slices.Chunk(names, (len(names)+epochReaders-1)/epochReaders) {
			readers.Go(func() error {
				return forEachName(d.machines[onClient].mount, share, os.O_RDONLY, sets[0].comparer())
			})
		}
		t.check(readers.Wait())
	}
	size := float64(len(names)) * epochFileBytes
	t.eachRound(func() {
		d.timeColdRead("samples", size, epoch)
		t.timeWork("warm: ", size, epoch)
	})
}

func importsNumpy(t *trial) {
	d := t.startTraining(0)
	lib := fileSet{dir: "lib"}
	server := d.machines[onServer]
	t.shell(server.mount, "mkdir lib && rsync -aL --inplace --exclude tests "+debianNumpy+" lib/") // with its bytecode
	d.awaitDurable(server, lib)

	dir := filepath.Join(d.machines[onClient].mount, lib.dir)
	script := strings.Join([]string{
		"OPENBLAS_NUM_THREADS=1 PYTHONPATH=" + dir, debianPython, "-Bc",
		fmt.Sprintf(`'import numpy; assert numpy.__file__.startswith(%q)'`, dir),
	}, " ")
	t.eachRound(func() {
		d.makeCold(lib.dir)
		var python time.Duration
		all := t.cost(func() {
			t.headline("imports/s", 1/timeEach(1, func() { python = t.shell("/", script) })[0])
		})
		if t.system != "ext4" {
			t.report("daemons' processor ms", (all-python.Seconds())*1000)
		}
	})
}
