package raft

import (
	"context"
	"fmt"
	"log/slog"
)

// libraryLogger passes the library's messages to slog. Its errors become warnings, and its warnings and information
// become debug messages. Its own debug messages are dropped.
type libraryLogger struct{ log *slog.Logger }

// libraryPanic is the value with which the library panics, for example when the log lacks entries that this peer has
// acknowledged. A Group recovers from it, so it ends the replica and not the process.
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
