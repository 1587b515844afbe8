package raft

import (
	"context"
	"fmt"
	"log/slog"
)

// etcdSlogAdapter passes the consensus library's messages to slog, one level lower than the library's own level.
type etcdSlogAdapter struct{ log *slog.Logger }

// etcdRaftPanic is the panic of the consensus library when the log does not contain the entries that it promised. It
// ends the replica, not the process.
type etcdRaftPanic struct{ text string }

func (a etcdSlogAdapter) write(level slog.Level, text string) {
	a.log.Log(context.Background(), level, text)
}

func (a etcdSlogAdapter) enabled(level slog.Level) bool {
	return a.log.Enabled(context.Background(), level)
}

func (a etcdSlogAdapter) Debug(...any)          {}
func (a etcdSlogAdapter) Debugf(string, ...any) {}

func (a etcdSlogAdapter) Info(v ...any) {
	if a.enabled(slog.LevelDebug) {
		a.write(slog.LevelDebug, fmt.Sprint(v...))
	}
}

func (a etcdSlogAdapter) Infof(f string, v ...any) {
	if a.enabled(slog.LevelDebug) {
		a.write(slog.LevelDebug, fmt.Sprintf(f, v...))
	}
}
func (a etcdSlogAdapter) Warning(v ...any)            { a.Info(v...) }
func (a etcdSlogAdapter) Warningf(f string, v ...any) { a.Infof(f, v...) }
func (a etcdSlogAdapter) Error(v ...any)              { a.write(slog.LevelWarn, fmt.Sprint(v...)) }
func (a etcdSlogAdapter) Errorf(f string, v ...any)   { a.write(slog.LevelWarn, fmt.Sprintf(f, v...)) }
func (a etcdSlogAdapter) Fatal(v ...any)              { a.Panic(v...) }
func (a etcdSlogAdapter) Fatalf(f string, v ...any)   { a.Panicf(f, v...) }
func (a etcdSlogAdapter) Panic(v ...any)              { panic(etcdRaftPanic{fmt.Sprint(v...)}) }
func (a etcdSlogAdapter) Panicf(f string, v ...any)   { panic(etcdRaftPanic{fmt.Sprintf(f, v...)}) }
