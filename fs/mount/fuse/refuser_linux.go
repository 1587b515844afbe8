package fuse

import (
	"context"
	"encoding/binary"
	"log/slog"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/ledger"
	"dfs/net/clock"
)

// A daemon mounts the drive before it opens its data, which may take long after a power cut. Meanwhile requests wait in
// the kernel. If the daemon takes too long, a refuser answers them with errors until the daemon is ready.

// refuserPollInterval is the time between two checks of whether the refuser is still needed.
const refuserPollInterval = 50 * time.Millisecond

// startupRefuser refuses the requests of a mount. Either the refuser or the loop reads the device, never both.
type startupRefuser struct {
	stop context.CancelFunc
	done chan struct{} // closed when the refuser has stopped reading
}

// newStartupRefuser returns a refuser that begins after the given time.
func newStartupRefuser(device int, after time.Duration, l *ledger.Ledger, log *slog.Logger) *startupRefuser {
	ctx, stop := context.WithCancel(context.Background())
	p := &startupRefuser{stop: stop, done: make(chan struct{})}
	go func() { // ends with end
		defer close(p.done)
		if !clock.Sleep(ctx, after) {
			return
		}
		log.Warn("programs that use the mount get errors: this peer is still opening its data, or disconnected")
		if err := refuseAll(ctx, device, l); err != nil {
			log.Warn("programs that use the mount wait", "err", err)
		}
	}()
	return p
}

// end stops the refuser and returns when it no longer reads the device. p may be nil.
func (p *startupRefuser) end() {
	if p != nil {
		p.stop()
		<-p.done
	}
}

// refuseAll answers requests with EIO until ctx or the mount ends.
func refuseAll(ctx context.Context, device int, l *ledger.Ledger) error {
	// Do not block in the read. A request that poll reported may be gone by then, because its program was killed.
	if err := unix.SetNonblock(device, true); err != nil {
		return err
	}
	defer unix.SetNonblock(device, false)

	req := newRequestBuffer()
	defer req.release()
	for ctx.Err() == nil {
		switch err := req.read(device, l); err {
		case nil:
			recordUnfinished(l, req.request)
			if err := req.refuse(device); err != nil {
				return err
			}
		case unix.EAGAIN:
			timeout := unix.NsecToTimespec(int64(refuserPollInterval))
			if _, err := unix.Ppoll([]unix.PollFd{{Fd: int32(device), Events: unix.POLLIN}}, &timeout,
				nil); err != nil &&
				err != unix.EINTR {
				return err
			}
		case unix.ENODEV, unix.ECONNABORTED: // unmounted
			return nil
		default:
			return err
		}
	}
	return nil
}

// refuseOne answers one request. A request begins with its length, code and ID.
func refuseOne(device int, request []byte) error {
	switch binary.NativeEndian.Uint32(request[4:]) {
	case opForget, opInterrupt, opNotifyReply, opBatchForget:
		return nil
	}

	var answer [16]byte
	binary.NativeEndian.PutUint32(answer[0:], uint32(len(answer)))
	errno := -int32(unix.EIO)
	binary.NativeEndian.PutUint32(answer[4:], uint32(errno))
	copy(answer[8:], request[8:16])
	if _, err := unix.Write(device, answer[:]); err != nil && err != unix.ENOENT { // ENOENT: its program was killed
		return err
	}
	return nil
}
