package disks

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"dfs/blockstore/disk"
	"dfs/blockstore/segment"
	"dfs/net/fault"
)

// compactionReserve stays free on a file system without the log and the state. Compaction needs it.
const compactionReserve = 32 << 20

const stampFile = "stamp"

// readIdentity returns the identity of the store in a disk's directory. It returns fs.ErrNotExist if there is none, and
// changes nothing.
func readIdentity(path string) (segment.StoreIdentity, error) {
	return segment.ReadIdentity(disk.ReadOnlyDir(filepath.Join(path, Folder)))
}

// openAt opens the store of m, which is in path, or creates it there.
func (s *Store) openAt(m *memberDisk, spec DiskSpec, create bool) (*diskWithOpenStore, error) {
	dir := filepath.Join(spec.Path, Folder)
	stateDir := s.stateDir(m.id)
	d := &diskWithOpenStore{
		memberDisk:   m,
		dir:          dir,
		hangDetector: &disk.HangDetectingDir{Dir: disk.Dir(dir)},
		fileSystem:   disk.FileSystemOf(spec.Path),
		lostSignal:   make(chan struct{}),
	}

	opts := s.opts.First
	opts.Disk = d.hangDetector
	opts.Index = filepath.Join(stateDir, "index")
	opts.IndexFree = s.opts.First.Free
	opts.Free = func() (int64, error) { return s.opts.Free(spec.Path) }
	opts.Log = s.log.With("disk", spec.Path)
	opts.OnReplay = func(p segment.ReplayProgress) bool { return s.onReplay(m, p) }
	opts.OnNewIndex = func(segment.StoreIdentity) { s.markChanged(m) }
	opts.Capacity = s.initialCapacity(spec)
	if d.fileSystem != s.first.openDisk.fileSystem {
		opts.Reserve = compactionReserve
	}

	if err := disk.MkdirAll(stateDir); err != nil {
		return nil, err
	}
	opts.Store = m.id
	if create {
		// A new store draws its id from Rand, so this gives it the id that the list has.
		opts.Store = storeID{}
		opts.Rand = bytes.NewReader(m.id[:])
		if err := disk.Mkdir(dir); err != nil {
			return nil, err
		}
	}

	err := d.renewStamp(stateDir, opts.Index)
	if err != nil {
		return nil, err
	}
	d.Store, err = segment.Open(dir, opts)
	if err != nil {
		return nil, err
	}

	if err := m.missedDeletes.load(d.Store); err != nil {
		return nil, errors.Join(err, d.Store.Close())
	}
	s.detectKind(d)
	s.measureSpace(d)
	return d, nil
}

// renewStamp writes a new random stamp to the disk and beside its index. If the old stamps differ, the index was last
// used with a clone of the disk, and is removed: the store then rebuilds it.
func (d *diskWithOpenStore) renewStamp(stateDir, index string) error {
	lock, err := d.hangDetector.Lock() // a copy of the data directory must not disturb the peer that runs
	if err != nil {
		return err
	}
	defer lock.Close()

	path := filepath.Join(d.dir, stampFile)
	diskStamp, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	indexStamps, err := os.ReadFile(filepath.Join(stateDir, stampFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	d.stamp = rand.Text()
	acceptedStamps := string(diskStamp) + " " + d.stamp // a crash leaves one of the two on the disk
	if !slices.Contains(strings.Fields(string(indexStamps)), string(diskStamp)) {
		if err := disk.RemoveAll(index); err != nil {
			return err
		}
		acceptedStamps = d.stamp
	}
	if err := disk.Replace(stateDir, stampFile, []byte(acceptedStamps)); err != nil {
		return err
	}

	flags := os.O_CREATE | os.O_WRONLY // overwrite it in place, which also works on a full disk
	if len(diskStamp) > len(d.stamp) {
		flags |= os.O_TRUNC
	}
	f, err := disk.OpenFile(path, flags)
	if err != nil {
		return err
	}
	if err := errors.Join(f.WriteAll(0, []byte(d.stamp)), f.Sync(), f.Close()); err != nil {
		return err
	}

	d.stampFile, err = os.Stat(path)
	if err != nil {
		return err
	}
	return disk.Replace(stateDir, stampFile, []byte(d.stamp))
}

// checkInPlace returns fault.NotExist if the disk's directory has lost the open store. The page cache answers it, and
// the access time stays, so a sleeping disk does not wake up.
func (d *diskWithOpenStore) checkInPlace() error {
	path := filepath.Join(d.dir, stampFile)
	info, err := os.Stat(path)
	var stamp []byte
	if err == nil {
		stamp, err = disk.ReadOnlyDir(d.dir).ReadAll(stampFile)
	}
	if errors.Is(err, fs.ErrNotExist) || (err == nil && (!os.SameFile(info, d.stampFile) || string(stamp) != d.stamp)) {
		return fault.NotExist
	}
	return err
}

// probe writes a sector to the disk and syncs it.
func (d *diskWithOpenStore) probe() error {
	w := &disk.HangDetectingDir{Dir: d.hangDetector.Dir}
	if err := w.OpenProbe(); err != nil {
		return err
	}
	defer w.CloseProbe()
	return w.Probe()
}

// close ends the store's background work and closes it. opMu is held.
func (d *diskWithOpenStore) close() error {
	d.stopBackground()
	return d.Store.Close()
}

// stopBackground ends the store's background work. opMu is held.
func (d *diskWithOpenStore) stopBackground() {
	if d.stopRun != nil {
		d.stopRun()
		d.stopRun = nil
	}
}
