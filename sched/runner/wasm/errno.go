package wasm

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"syscall"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/api"
	esys "github.com/tetratelabs/wazero/experimental/sys"
	"github.com/tetratelabs/wazero/imports/wasi_snapshot_preview1"

	"dfs/net/fault/oserr"
)

// wazero's file systems can return only twenty error numbers, and a full disk is not among them. So driveFS returns EIO
// and records the error, and a wrapper around each function of WASI replaces that EIO.

const wasiEIO = 29

// wasiErrnos has the numbers of WASI preview 1 for the errors that wazero lacks.
var wasiErrnos = map[syscall.Errno]uint64{
	syscall.EBUSY: 10, syscall.EDQUOT: 19, syscall.EFBIG: 22, syscall.EMFILE: 33, syscall.EMLINK: 34,
	syscall.ENFILE: 41, syscall.ENOMEM: 48, syscall.ENOSPC: 51, syscall.ENOTCONN: 53, syscall.ESTALE: 72,
	syscall.ETIMEDOUT: 73, syscall.ETXTBSY: 74, syscall.EXDEV: 75,
}

// toErrno records err, and returns its number for wazero. Errors of os.Root have none of their own.
func (d *driveFS) toErrno(err error) esys.Errno {
	d.record(err)
	if e, ok := errors.AsType[esys.Errno](err); ok {
		return e
	}

	e := esys.UnwrapOSError(err)
	if _, isFromSystem := errors.AsType[syscall.Errno](err); e == esys.EIO && !isFromSystem {
		return esys.EPERM
	}
	return e
}

// record remembers an error until the current function of WASI returns. It returns err.
func (d *driveFS) record(err error) error {
	if err != nil {
		d.lastErr = err
	}
	return err
}

// instantiateWASI provides the functions of WASI, with the exact errors of d.
func instantiateWASI(ctx context.Context, runtime wazero.Runtime, d *driveFS) error {
	original, err := wasi_snapshot_preview1.NewBuilder(runtime).Compile(ctx)
	if err != nil {
		return err
	}
	defer original.Close(ctx)

	builder := runtime.NewHostModuleBuilder(wasi_snapshot_preview1.ModuleName)
	for name, definition := range original.ExportedFunctions() {
		function := d.withExactErrno(definition.GoFunction().(api.GoModuleFunction))
		builder.NewFunctionBuilder().
			WithGoModuleFunction(function, definition.ParamTypes(), definition.ResultTypes()).Export(name)
	}
	_, err = builder.Instantiate(ctx)
	return err
}

func (d *driveFS) withExactErrno(function api.GoModuleFunction) api.GoModuleFunc {
	return func(ctx context.Context, caller api.Module, stack []uint64) {
		d.lastErr = nil
		function.Call(ctx, caller, stack)
		if d.lastErr == nil || stack[0] != wasiEIO {
			return
		}

		for errno, number := range wasiErrnos {
			if oserr.Is(d.lastErr, errno) {
				stack[0] = number
			}
		}
	}
}

// recordingFile records the errors of the calls that wazero makes on a file by itself.
type recordingFile struct {
	*os.File
	drive *driveFS
}

var _ fs.File = recordingFile{}

func (f recordingFile) Read(b []byte) (int, error) {
	n, err := f.File.Read(b)
	return n, f.drive.record(err)
}

func (f recordingFile) ReadAt(b []byte, offset int64) (int, error) {
	n, err := f.File.ReadAt(b, offset)
	return n, f.drive.record(err)
}

func (f recordingFile) Write(b []byte) (int, error) {
	n, err := f.File.Write(b)
	return n, f.drive.record(err)
}

func (f recordingFile) WriteAt(b []byte, offset int64) (int, error) {
	n, err := f.File.WriteAt(b, offset)
	return n, f.drive.record(err)
}

func (f recordingFile) Close() error { return f.drive.record(f.File.Close()) }
