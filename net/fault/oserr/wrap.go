package oserr

import (
	"errors"
	"io/fs"
	"syscall"

	"dfs/net/fault"
)

// Wrap gives a kind to the error of a call on a local file. Only missing rights are fault.Permission. A disk that has
// failed or takes no writes is fault.ReadOnly, and any other cause is fault.Refused. All three have the same exit code,
// after which a service is not restarted. Wrap of nil is nil.
func Wrap(op string, err error) error {
	switch {
	case Is(err, syscall.EIO, syscall.ENXIO):
		return &fault.Error{Op: op, Kind: fault.ReadOnly, Detail: "the disk has failed", Err: err}
	case Is(err, syscall.EROFS):
		return fault.WrapKind(op, fault.ReadOnly, err)
	case errors.Is(err, fs.ErrPermission):
		return fault.WrapKind(op, fault.Permission, err)
	}
	return fault.WrapKind(op, fault.Refused, err)
}
