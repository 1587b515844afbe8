package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"time"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/net/clock"
	"dfs/net/fault"
)

const (
	stopReportInterval = 250 * time.Millisecond
	stopReportTimeout  = 3 * time.Second // for the last report; the disk may hang
)

// startStopReports keeps the daemon's peerdir.UnsentAtShutdownReport up to date from the end of ctx on. finish writes
// the final one, and returns its loss.
func startStopReports(ctx context.Context, d Daemon, dataDir string, log *slog.Logger) (finish func() error) {
	reportCtx, stopReporting := context.WithCancel(context.Background())
	finalReport := make(chan peerdir.UnsentAtShutdownReport, 1)
	go func() { // owned by the process
		_ = peerdir.UnsentAtShutdownReport{}.Save(dataDir)
		select {
		case <-ctx.Done():
		case <-reportCtx.Done():
		}

		// Interim reports tell how far the stop came if the process is killed before its end.
		for clock.Sleep(reportCtx, stopReportInterval) {
			_ = peerdir.UnsentAtShutdownReport(d.UnsentAtStop()).Save(dataDir)
		}

		report := peerdir.UnsentAtShutdownReport(d.UnsentAtStop())
		if err := report.Save(dataDir); err != nil {
			log.Warn("cannot record the outcome of the stop", "err", err)
		}
		finalReport <- report
	}()

	return func() error {
		stopReporting()
		select {
		case s := <-finalReport:
			if s.Sealed && s.UnsentText() != "" {
				log.Warn("the next start sends the rest of the journal", "bytes", s.Bytes, "records", s.Changes)
			}
			return s.LossError(dataDir)
		case <-time.After(stopReportTimeout):
			return uncleanStopError(dataDir)
		}
	}
}

func uncleanStopError(dataDir string) error {
	return cli.Hint(fault.New("stop", fault.Other, "the daemon did not end in order; its last changes may be lost"),
		"%s, before this machine shuts down", peerconf.StartCommand(dataDir))
}

// printStopOutcome says which changes a stopped peer keeps for its next start. It returns an error if it may have lost
// some.
func printStopOutcome(out io.Writer, dataDir string) error {
	report, ok := peerdir.ReadStopReport(dataDir)
	if report.Sealed && report.UnsentText() != "" {
		fmt.Fprintf(out, "note: %s are not sent yet; they are safe on this machine, and its next start sends them\n",
			report.UnsentText())
	}
	if err := report.LossError(dataDir); err != nil || !ok || report.Sealed {
		return err
	}
	return uncleanStopError(dataDir)
}

// refuseUnsent returns the refusal to leave if a stopped peer has changes in its journal.
func refuseUnsent(dataDir string) error {
	if s, _ := peerdir.ReadStopReport(dataDir); s.UnsentText() != "" {
		return cli.Hint(fault.New("leave", fault.Refused, "%s are only on this machine", s.UnsentText()),
			"%s, which sends them; then try again", peerconf.StartCommand(dataDir))
	}
	return nil
}
