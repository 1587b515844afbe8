package raft

import (
	"context"
	"fmt"
	"log/slog"
)

// libraryLogger passes the consensus library's messages to slog, one level lower than the library's own level.
type libraryLogger struct{ log *slog.Logger }

// libraryPanic is the panic of the consensus library when the log does not contain the entries that it promised. It
// ends the replica, not the process.
type libraryPanic struct{ text string }

func (l libraryLogger) write(level slog.Level, text string) {
	l.log.Log(context.Background(), level, text)
}

func (l libraryLogger) enabled(level slog.Level) bool {
	return l.log.Enabled(context.Background(), level)
}

func (l libraryLogger) Debug(...any)          {}
func (l libraryLogger) Debugf(string, ...any) {}

func (l libraryLogger) Info(v ...any) {
	if l.enabled(slog.LevelDebug) {
		l.write(slog.LevelDebug, fmt.Sprint(v...))
	}
}

func (l libraryLogger) Infof(f string, v ...any) {
	if l.enabled(slog.LevelDebug) {
		l.write(slog.LevelDebug, fmt.Sprintf(f, v...))
	}
}
func (l libraryLogger) Warning(v ...any)            { l.Info(v...) }
func (l libraryLogger) Warningf(f string, v ...any) { l.Infof(f, v...) }
func (l libraryLogger) Error(v ...any)              { l.write(slog.LevelWarn, fmt.Sprint(v...)) }
func (l libraryLogger) Errorf(f string, v ...any)   { l.write(slog.LevelWarn, fmt.Sprintf(f, v...)) }
func (l libraryLogger) Fatal(v ...any)              { l.Panic(v...) }
func (l libraryLogger) Fatalf(f string, v ...any)   { l.Panicf(f, v...) }
func (l libraryLogger) Panic(v ...any)              { panic(libraryPanic{fmt.Sprint(v...)}) }
func (l libraryLogger) Panicf(f string, v ...any)   { panic(libraryPanic{fmt.Sprintf(f, v...)}) }
