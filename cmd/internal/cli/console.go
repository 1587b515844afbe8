package cli

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"dfs/cluster/admin"
)

// NewLog returns a log on standard error.
func NewLog(level slog.Level) *slog.Logger {
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: level}))
}

// ProgressInterval is the time between two updates of a ProgressLine.
const ProgressInterval = 500 * time.Millisecond

const barWidth = 16

// ProgressLine is "[####------------]  14 s left".
func ProgressLine(total, left int64, spent time.Duration) string {
	done := total - left
	filled := barWidth
	if total > 0 {
		filled = int(float64(done) / float64(total) * barWidth)
	}
	line := "[" + strings.Repeat("#", filled) + strings.Repeat("-", barWidth-filled) + "]"
	switch {
	case left == 0:
		return line + "  done"
	case done <= 0:
		return line
	}
	timeLeft := time.Duration(float64(spent) / float64(done) * float64(left)).Round(time.Second)
	if timeLeft < time.Minute {
		return fmt.Sprintf("%s  %d s left", line, int(timeLeft/time.Second))
	}
	return fmt.Sprintf("%s  %s left", line, timeLeft)
}

// IsTerminal reports whether f is a terminal.
func IsTerminal(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }

// TerminalOf returns a stream's file if it is a terminal, or else nil.
func TerminalOf(stream any) *os.File {
	if f, ok := stream.(*os.File); ok && IsTerminal(f) {
		return f
	}
	return nil
}

// Confirm asks a question on the terminal that is the command's input, and reports whether the answer is yes.
func Confirm(c *cobra.Command, question string) bool {
	fmt.Fprintf(c.ErrOrStderr(), "%s [y/N] ", question)
	answer := make(chan string, 1)
	go func() { // ends with the line, or with the process
		line := make([]byte, 4096)
		n, _ := c.InOrStdin().Read(line)
		answer <- strings.ToLower(strings.TrimSpace(string(line[:n])))
	}()

	select {
	case word := <-answer:
		return word == "y" || word == "yes"
	case <-c.Context().Done():
		return false
	}
}

// PrintFound lists the members that were found at the addresses of a token.
func PrintFound(w io.Writer, found []admin.Found) {
	for _, f := range found {
		fmt.Fprintf(w, "found %s at %s\n", Printable(f.Name), Printable(f.Addr))
	}
}
