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

func (a libraryLogger) write(level slog.Level, text string) {
	a.log.Log(context.Background(), level, text)
}

func (a libraryLogger) enabled(level slog.Level) bool {
	return a.log.Enabled(context.Background(), level)
}

func (a libraryLogger) Debug(...any)          {}
func (a libraryLogger) Debugf(string, ...any) {}

func (a libraryLogger) Info(v ...any) {
	if a.enabled(slog.LevelDebug) {
		a.write(slog.LevelDebug, fmt.Sprint(v...))
	}
}

func (a libraryLogger) Infof(f string, v ...any) {
	if a.enabled(slog.LevelDebug) {
		a.write(slog.LevelDebug, fmt.Sprintf(f, v...))
	}
}
func (a libraryLogger) Warning(v ...any)            { a.Info(v...) }
func (a libraryLogger) Warningf(f string, v ...any) { a.Infof(f, v...) }
func (a libraryLogger) Error(v ...any)              { a.write(slog.LevelWarn, fmt.Sprint(v...)) }
func (a libraryLogger) Errorf(f string, v ...any)   { a.write(slog.LevelWarn, fmt.Sprintf(f, v...)) }
func (a libraryLogger) Fatal(v ...any)              { a.Panic(v...) }
func (a libraryLogger) Fatalf(f string, v ...any)   { a.Panicf(f, v...) }
func (a libraryLogger) Panic(v ...any)              { panic(libraryPanic{fmt.Sprint(v...)}) }
func (a libraryLogger) Panicf(f string, v ...any)   { panic(libraryPanic{fmt.Sprintf(f, v...)}) }
