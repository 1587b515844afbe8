package peerdir

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const (
	stopFile  = "stop.json"
	stopBytes = 256 // the file keeps its length, so that a full disk can take the last report
)

// UnsentAtShutdownReport is a daemon's report on its end. It is renewed during the stop, because the daemon may be
// killed at any moment. The zero value says that the daemon has not begun to stop. The fields are those of
// drive.UnsentAtStop.
type UnsentAtShutdownReport struct {
	Bytes   int64
	Changes int
	Sealed  bool
	Lost    int
}

// Save replaces the report in data.
func (s UnsentAtShutdownReport) Save(data string) error {
	f, err := os.OpenFile(filepath.Join(data, stopFile), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	text, _ := json.Marshal(s) // plain data
	_, err = fmt.Fprintf(f, "%-*s\n", stopBytes-1, text)
	return err
}

// ReadStopReport returns the report of the last daemon. Versions up to 0.5.0 leave none.
func ReadStopReport(data string) (s UnsentAtShutdownReport, ok bool) {
	text, err := os.ReadFile(filepath.Join(data, stopFile))
	ok = err == nil && json.Unmarshal(text, &s) == nil
	return s, ok
}

// RemoveStopReport removes the report.
func RemoveStopReport(data string) { _ = os.Remove(filepath.Join(data, stopFile)) }

// UnsentText describes the contents of the journal, or returns "".
func (s UnsentAtShutdownReport) UnsentText() string {
	switch {
	case s.Bytes > 0:
		return cluster.FormatBytes(s.Bytes) + " of closed files"
	case s.Changes > 0:
		return "the last changes of names and files"
	}
	return ""
}

// LossError returns an error if the stop is known to have lost changes, or a restart of the machine would lose some.
func (s UnsentAtShutdownReport) LossError(data string) error {
	switch {
	case s.Lost > 0:
		return cli.Hint(fault.New("stop", fault.Other, "the peer has stopped, but could not send the last writes to "+
			"%d of the files in use; these writes are lost", s.Lost),
			"%s; then check the files that are named by dfsctl events", peerconf.StartCommand(data))
	case !s.Sealed && s.UnsentText() != "":
		return cli.Hint(fault.New("stop", fault.Other, "the peer has stopped, but %s are neither sent nor safe on its "+
			"disk", s.UnsentText()), "%s, before this machine shuts down", peerconf.StartCommand(data))
	}
	return nil
}
