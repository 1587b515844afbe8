package jobcmd

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// Each kind of resource has a file in Job.StateDir, in which byte i stands for unit i. A step holds a unit by locking
// its byte. So the kernel frees the units of a step however it ends, and no record can become stale.

// demand is a step's need for one kind of resource.
type demand struct {
	resource     string // the name of its file
	count, total int    // the units for the step, and those of the job
}

// reservation has the locks of a step.
type reservation struct {
	files []*os.File
	units map[string][]int // by resource
}

func (r reservation) release() {
	for _, f := range r.files {
		f.Close()
	}
}

// The pause between two tries grows with the time that a step has waited, within these bounds.
const pauseMin, pauseMax = time.Millisecond, 100 * time.Millisecond

// reserve waits until it can take all demands at once. It calls onWait first if they are not free. It may replace the
// process, which then calls reserve again; see awaitTurn.
//
// The kernel cannot wait for any n of several locks, so a step has to poll. Steps with equal demands form a queue, of
// which only the first polls. A small step can thus pass a larger one that does not fit yet, as in Slurm.
func (j Job) reserve(demands []demand, onWait func()) (reservation, error) {
	queueName := fmt.Sprint("queue", demands)
	queue := j.inheritedTurn(queueName)
	if queue == nil {
		held, err := j.tryReserve(demands)
		if !errors.Is(err, errBusy) {
			return held, err
		}
		if queue, err = j.awaitTurn(queueName, onWait); err != nil {
			return reservation{}, err
		}
	}
	defer queue.Close()

	signals := catchSignals()
	for start := time.Now(); ; {
		if held, err := j.tryReserve(demands); !errors.Is(err, errBusy) {
			return held, err
		}

		select {
		case <-signals:
			return reservation{}, errCancelled
		case <-time.After(min(pauseMin+time.Since(start)/20, pauseMax)):
		}
	}
}

var (
	errBusy      = errors.New("other steps hold the resources")
	errCancelled = errors.New("a signal has cancelled the waiting step")
)

// tryReserve takes all demands, or none and returns errBusy.
func (j Job) tryReserve(demands []demand) (held reservation, err error) {
	mutex, err := j.lockFile("mutex") // otherwise two steps could each take a part, and both give up
	if err != nil {
		return reservation{}, err
	}
	defer mutex.Close()

	held.units = map[string][]int{}
	for _, d := range demands {
		f, err := j.openFile(d.resource, 0)
		if err == nil {
			held.files = append(held.files, f)
			held.units[d.resource], err = lockUnits(f, d)
		}
		if err != nil {
			held.release()
			return reservation{}, err
		}
	}
	return held, nil
}

// lockUnits locks the first free units of a resource, and returns their numbers.
func lockUnits(f *os.File, d demand) (units []int, err error) {
	for unit := 0; len(units) < d.count; unit++ {
		if d.total-unit < d.count-len(units) {
			return nil, errBusy
		}

		err := unix.FcntlFlock(f.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK, Start: int64(unit), Len: 1})
		if err == nil {
			units = append(units, unit)
		} else if err != unix.EAGAIN && err != unix.EACCES {
			return nil, err
		}
	}
	return units, nil
}

// nextStepID returns 0 for the first step of the job, 1 for the second, and so on.
func (j Job) nextStepID() (int, error) {
	f, err := j.openFile("steps", os.O_APPEND)
	if err != nil {
		return 0, err
	}
	defer f.Close()

	if _, err := f.WriteString("."); err != nil {
		return 0, err
	}
	end, err := f.Seek(0, io.SeekCurrent)
	return int(end) - 1, err
}

// lockFile waits for the lock of a whole file. Closing the file unlocks it.
func (j Job) lockFile(name string) (*os.File, error) {
	f, err := j.openFile(name, 0)
	if err != nil {
		return nil, err
	}

	for err = unix.EINTR; err == unix.EINTR; {
		err = unix.Flock(int(f.Fd()), unix.LOCK_EX)
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

func (j Job) openFile(name string, flags int) (*os.File, error) {
	if err := os.MkdirAll(j.StateDir, 0o700); err != nil {
		return nil, err
	}
	return os.OpenFile(filepath.Join(j.StateDir, name), os.O_WRONLY|os.O_CREATE|flags, 0o600)
}
