package worker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"os"
	"path/filepath"
	"time"

	"dfs/blockstore/crypt"
	"dfs/blockstore/disk"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/sched/plane/link"
)

// A cluster can turn on encryption after it has stored plain output. Readers remember positions in the output files,
// and encrypting each piece would shift those positions. So an old file is converted as a whole: the new file has the
// byte convertedMark, and then the old file's bytes, encrypted in chunks of a fixed size. readAt translates the
// positions.
const (
	convertedMark    = 0xff // no stream has this number
	chunkBytes       = 64 << 10
	sealedChunkBytes = chunkBytes + crypt.LocalOverhead

	encryptInterval   = 2 * time.Second
	encryptRetryAfter = time.Minute // after a failure
)

// encryptOldFiles waits until the peer encrypts, and then encrypts the output and the secrets that were stored before.
// When nothing plain is left, it creates link.EncryptedFile and returns.
func (w *Worker) encryptOldFiles(ctx context.Context) {
	markerPath := filepath.Join(w.opts.Dir, link.EncryptedFile)
	if _, err := os.Stat(markerPath); err == nil {
		return
	}

	for pause := time.Duration(0); clock.Sleep(ctx, pause); {
		pause = encryptInterval
		cipher, err := w.opts.Cipher(ctx)
		if err != nil || !cipher.Enabled() {
			continue // the daemon is not there yet, or does not encrypt
		}

		plainLeft, err := w.outputs.encryptAll(ctx, cipher)
		if err = errors.Join(err, w.encryptSecrets(cipher)); err == nil && plainLeft == 0 {
			if err = os.WriteFile(markerPath, nil, 0o600); err == nil {
				return
			}
		}
		if err != nil && ctx.Err() == nil {
			w.opts.Logger.Warn("cannot encrypt the data of earlier tasks yet", "err", err)
			pause = encryptRetryAfter
		}
	}
}

// encryptAll converts the plain files of ended attempts. It returns the number of running attempts with plain output.
func (o *outputStore) encryptAll(ctx context.Context, cipher *crypt.LocalCipher) (plainLeft int, err error) {
	o.mu.Lock()
	liveOutputs := maps.Clone(o.liveOutputs)
	o.mu.Unlock()
	for _, out := range liveOutputs {
		out.Lost() // waits for a write that began before the encryption
	}

	entries, err := os.ReadDir(o.dir)
	for _, e := range entries {
		if ctx.Err() != nil {
			return plainLeft, ctx.Err()
		}
		running, fileErr := o.encryptFile(e.Name(), cipher)
		if running {
			plainLeft++
		}
		if !errors.Is(fileErr, fs.ErrNotExist) { // else it was pruned meanwhile
			err = errors.Join(err, fileErr)
		}
	}
	return plainLeft, errors.Join(err, disk.Dir(o.dir).Sync())
}

// encryptFile converts a file that begins with a plain piece, unless its attempt is still running.
func (o *outputStore) encryptFile(name string, cipher *crypt.LocalCipher) (running bool, err error) {
	o.mu.Lock()
	running = o.liveOutputs[name] != nil
	o.mu.Unlock()

	path := filepath.Join(o.dir, name)
	tmpPath := o.dir + ".new"
	plainFile, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer plainFile.Close()

	// An empty or encrypted file needs nothing. convertedMark has the bit encryptedFlag, too.
	if first, err := firstByte(plainFile); err != nil || first == 0 || first&encryptedFlag != 0 {
		return false, err
	}
	if running {
		return true, nil
	}

	info, err := plainFile.Stat()
	if err != nil {
		return false, err
	}

	f, err := os.OpenFile(tmpPath, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return false, err
	}
	defer os.Remove(tmpPath)

	if err := errors.Join(encryptChunks(f, plainFile, name, cipher), f.Sync(), f.Close(),
		plainFile.Close()); err != nil {
		return false, err
	}
	if err := os.Chtimes(tmpPath, info.ModTime(), info.ModTime()); err != nil { // the oldest files are pruned first
		return false, err
	}
	return false, disk.Rename(tmpPath, path)
}

// firstByte returns 0 for an empty file.
func firstByte(f io.ReaderAt) (byte, error) {
	var b [1]byte
	if _, err := f.ReadAt(b[:], 0); err != nil && !errors.Is(err, io.EOF) {
		return 0, err
	}
	return b[0], nil
}

func encryptChunks(dst io.Writer, src io.ReaderAt, name string, cipher *crypt.LocalCipher) error {
	plain := make([]byte, chunkBytes)
	sealed := []byte{convertedMark}
	for chunk := int64(0); ; chunk++ {
		n, err := src.ReadAt(plain, chunk*chunkBytes)
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if n == 0 {
			return nil
		}

		sealed = cipher.Seal(sealed, plain[:n], chunkAssocData(name, chunk))
		if _, err := dst.Write(sealed); err != nil {
			return err
		}
		sealed = sealed[:0]
	}
}

// chunkAssocData returns the associated data of a chunk.
func chunkAssocData(name string, chunk int64) []byte {
	return fmt.Appendf(nil, "chunk %s %d", name, chunk)
}

// readAt fills b with the pieces of a file from a position on, whether it was converted or not. It returns fewer bytes
// at the end of the file.
func (o *outputStore) readAt(f io.ReaderAt, name string, b []byte, from int64) (n int, err error) {
	wrapErr := func(err error) error {
		if errors.Is(err, io.EOF) {
			return nil
		}
		return fault.WrapKind("task output", fault.Other, err)
	}

	first, err := firstByte(f)
	if err != nil {
		return 0, wrapErr(err)
	}
	if first != convertedMark || from < 0 || from > math.MaxInt64/2 { // the file itself answers impossible positions
		n, err = f.ReadAt(b, from)
		return n, wrapErr(err)
	}

	for chunk, skip := from/chunkBytes, int(from%chunkBytes); n < len(b); chunk, skip = chunk+1, 0 {
		sealed := make([]byte, sealedChunkBytes)
		size, err := f.ReadAt(sealed, 1+chunk*sealedChunkBytes)
		if err = wrapErr(err); err != nil || size == 0 {
			return n, err
		}
		plain, err := o.decrypt(sealed[:size], chunkAssocData(name, chunk))
		if err != nil {
			return n, err
		}
		n += copy(b[n:], plain[min(skip, len(plain)):])
	}
	return n, nil
}

// encryptSecrets encrypts the plain files of confidential tasks.
func (w *Worker) encryptSecrets(cipher *crypt.LocalCipher) error {
	w.secretsMu.Lock()
	defer w.secretsMu.Unlock()
	entries, err := os.ReadDir(filepath.Dir(w.secretPath("x")))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		b, fileErr := os.ReadFile(w.secretPath(e.Name()))
		if fileErr == nil && len(b) > 0 && b[0] != secretMark {
			fileErr = w.storeSecret(e.Name(), b, cipher)
		}
		err = errors.Join(err, fileErr)
	}
	return err
}
