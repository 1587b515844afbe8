package badger

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	bdg "github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"

	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// tunedOptions returns badger's options for an index of small values that is never synced.
func tunedOptions(dir string, memtableBytes int64, log bdg.Logger) bdg.Options {
	opts := bdg.DefaultOptions(dir).
		WithSyncWrites(false).
		WithDetectConflicts(false). // one writer
		WithMetricsEnabled(false).
		WithLogger(log).
		WithBypassLockGuard(true). // the store holds a dirlock already
		WithMemTableSize(memtableBytes).
		WithNumMemtables(1).
		WithNumLevelZeroTables(2).
		WithNumLevelZeroTablesStall(8).
		WithNumCompactors(2).
		WithNumGoroutines(2).
		WithNumVersionsToKeep(1). // counts the versions at or below the floor
		WithCompression(options.None).
		WithBlockCacheSize(0). // tables are mapped: the page cache serves them
		WithIndexCacheSize(0).
		WithChecksumVerificationMode(options.OnTableRead). // never OnBlockRead: see DESIGN.md
		WithValueLogFileSize(1 << 20)
	opts.ValueThreshold = min(1<<20, memtableBytes*15/100) // above kv.MaxValue: the value log stays empty
	return opts
}

// Caches of encrypted databases, in bytes. Badger decrypts the index of a table and each block that it reads, unless
// they are in a cache. The indexes take 3 % of the tables.
const (
	indexCacheBytes = 64 << 20
	blockCacheBytes = 4 << 20
)

// withKey returns the options for an encrypted database.
func withKey(opts bdg.Options, key [32]byte) bdg.Options {
	// Badger makes a database's first key only if more than this time has passed since 1970. Otherwise it would write
	// plain tables, on a machine with a wrong clock.
	const decade = 10 * 365 * 24 * time.Hour
	rotation := min(decade, time.Duration(time.Now().UnixNano())/2)
	opts.TableSizeMultiplier = 1 // a compaction's memory would double with each level: see DESIGN.md
	return opts.WithEncryptionKey(key[:]).
		WithEncryptionKeyRotationDuration(rotation).
		WithCompression(options.Snappy). // before the encryption, and only of blocks that are not in the cache
		WithIndexCacheSize(indexCacheBytes).
		WithBlockCacheSize(blockCacheBytes)
}

// badgerLogger forwards badger's log and detects errors that badger only logs: it leaves out a table with a wrong sum
// as if that had never existed.
type badgerLogger struct {
	log          *slog.Logger
	compactions  compactionTracker
	lostTable    atomic.Bool
	flushErrText atomic.Pointer[string] // error of the first memtable that could not be flushed or created
	flushFailed  chan struct{}          // closed when flushErrText is set
}

func (l *badgerLogger) Errorf(format string, v ...any) {
	text := formatLine(format, v)
	if strings.HasPrefix(text, "CHECKSUM_MISMATCH") || strings.HasPrefix(text, "Ignoring table") {
		l.lostTable.Store(true)
	}
	// Badger retries for ever, with files it has written to before. After a failed sync a later success proves
	// nothing.
	if strings.HasPrefix(text, "error flushing memtable") && !l.failFlush(text) {
		return // logged already
	}
	l.log.Error("badger", "err", text)
}

// failFlush records that badger can write no more, and reports whether that is new.
func (l *badgerLogger) failFlush(text string) (first bool) {
	if first = l.flushErrText.CompareAndSwap(nil, &text); first {
		close(l.flushFailed)
	}
	return first
}

// Warningf logs a warning, but for debugging only if it is advice about the caches: their sizes are chosen on purpose.
func (l *badgerLogger) Warningf(format string, v ...any) {
	l.compactions.handleLogMessage(format, v)
	text := formatLine(format, v)
	level := slog.LevelWarn
	if strings.Contains(text, "cache might be too small") || strings.HasPrefix(text, "Cache life expectancy") {
		level = slog.LevelDebug
	}
	l.log.Log(context.Background(), level, "badger", "text", text)
}

func (l *badgerLogger) Infof(format string, v ...any) {
	l.log.Debug("badger", "text", formatLine(format, v))
}
func (l *badgerLogger) Debugf(format string, v ...any) { l.compactions.handleLogMessage(format, v) }

func formatLine(format string, v []any) string { return strings.TrimSpace(fmt.Sprintf(format, v...)) }

// flushError returns the error that keeps badger from writing its tables, or that has lost one, or nil.
func (l *badgerLogger) flushError() error {
	text := l.flushErrText.Load()
	switch {
	case l.compactions.tableLost.Load():
		return errTableLost
	case text == nil:
		return nil
	case oserr.InText(*text, syscall.ENOSPC, syscall.EDQUOT):
		return fault.New("kv flush", fault.NoSpace, "%s", *text)
	}
	return fault.New("kv flush", fault.ReadOnly, "%s", *text)
}

// kindOf returns the kind of an error from opening, reading or committing. Only the checks of this package say
// fault.Corrupt. Badger turns most errors into text, so a system error is also recognized by its text.
func kindOf(err error) fault.Kind {
	switch {
	case errors.Is(err, fault.Corrupt):
		return fault.Corrupt
	case errors.Is(err, bdg.ErrTxnTooBig):
		return fault.TooBig
	}
	for errno, kind := range map[syscall.Errno]fault.Kind{
		syscall.ENOSPC: fault.NoSpace,
		syscall.EDQUOT: fault.NoSpace,
		syscall.EROFS:  fault.ReadOnly,
		syscall.EIO:    fault.ReadOnly,
		syscall.EACCES: fault.Permission,
		syscall.EPERM:  fault.Permission,
	} {
		if oserr.Is(err, errno) || oserr.InText(err.Error(), errno) {
			return kind
		}
	}
	return fault.Other
}
