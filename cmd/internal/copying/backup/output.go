package backup

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
)

// Bounds of what is kept of restic's output.
const (
	lineMax        = 1 << 20 // bytes; a message of progress has some paths
	textMax        = 500     // bytes of one line for people
	stderrLinesMax = 4       // last lines of standard error
	namesMax       = 3       // unreadable files
)

// retryText is in the message "REQUEST returned error, retrying after PAUSE: ERROR".
const retryText = "retrying after"

// stackLine matches the lines of the stack of an unexpected error, which would push out its message.
var stackLine = regexp.MustCompile(`^(github\.com/|golang\.org/|main\.|runtime\.)|\.(go|s):\d+$`)

// lineWriter is a writer that calls a function for each line. It cuts long ones.
type lineWriter struct {
	onLine func([]byte)
	line   []byte
}

func (l *lineWriter) Write(p []byte) (int, error) {
	for part := range bytes.Lines(p) {
		l.line = append(l.line, part[:min(len(part), lineMax-len(l.line))]...)
		if part[len(part)-1] == '\n' {
			l.flush()
		}
	}
	return len(p), nil
}

func (l *lineWriter) flush() {
	// Some versions clear the line of a terminal even in a pipe.
	if line := bytes.TrimSpace(bytes.ReplaceAll(l.line, []byte("\x1b[2K"), nil)); len(line) > 0 {
		l.onLine(line)
	}
	l.line = l.line[:0]
}

// resticSummary is the last message of `restic backup --json`.
type resticSummary struct {
	Snapshot string `json:"snapshot_id"`
	New      int64  `json:"files_new"`
	Changed  int64  `json:"files_changed"`
	Files    int64  `json:"total_files_processed"`
	Bytes    int64  `json:"total_bytes_processed"`
	Added    int64  `json:"data_added"`

	empty bool // the directory was saved by its name
}

// resticMessage has the fields that are used of all of restic's messages.
type resticMessage struct {
	Type string `json:"message_type"`
	resticSummary

	FilesDone   int64 `json:"files_done"`
	TotalFiles  int64 `json:"total_files"`
	BytesDone   int64 `json:"bytes_done"`
	TotalBytes  int64 `json:"total_bytes"`
	SecondsLeft int64 `json:"seconds_remaining"`

	During string `json:"during"`
	Item   string `json:"item"`
	Error  struct {
		Message string `json:"message"` // since 0.17
	} `json:"error"`
	Message string `json:"message"`
}

// resticOutput collects what one restic prints.
type resticOutput struct {
	progress func(admin.BackupProgress) // may be nil
	note     func(string)
	redactor *strings.Replacer

	summary      resticSummary
	fullWatchdog diskFullWatchdog

	mu          sync.Mutex // the callbacks run one at a time
	lastLines   []string
	unreadNames []string
	unreadCount int
}

// readMessage takes a line of standard output.
func (o *resticOutput) readMessage(line []byte) {
	var msg resticMessage
	if json.Unmarshal(line, &msg) != nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case msg.Type == "summary":
		o.summary = msg.resticSummary
	case msg.Type == "status" && o.progress != nil:
		o.progress(admin.BackupProgress{
			FilesDone:   msg.FilesDone,
			Files:       max(msg.TotalFiles, msg.FilesDone),
			BytesDone:   msg.BytesDone,
			Bytes:       max(msg.TotalBytes, msg.BytesDone),
			SecondsLeft: msg.SecondsLeft,
		})
	}
}

// readError takes a line of standard error, which is a message or plain text.
func (o *resticOutput) readError(line []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()

	var msg resticMessage
	_ = json.Unmarshal(line, &msg) // the field error has another form in each version
	text := string(line)
	switch msg.Type {
	case "error":
		if msg.During != "archival" { // the count of the files meets the same errors
			return
		}
		o.unreadCount++
		if len(o.unreadNames) < namesMax {
			o.unreadNames = append(o.unreadNames,
				o.sanitize(strings.TrimSuffix(msg.Item+" ("+msg.Error.Message+")", " ()")))
		}
		return
	case "exit_error":
		text = strings.ReplaceAll(msg.Message, "\n", " ")
	}

	text = o.sanitize(text)
	o.fullWatchdog.observe(text)
	if strings.Contains(text, retryText) {
		o.note("restic: " + text)
	}
	if !stackLine.MatchString(text) && !slices.Contains(o.lastLines, text) {
		o.lastLines = append(o.lastLines[max(0, len(o.lastLines)+1-stderrLinesMax):], text)
	}
}

// sanitize returns text of restic without secrets and control characters.
func (o *resticOutput) sanitize(text string) string {
	text = o.redactor.Replace(text)
	return admin.Printable(text[:min(len(text), textMax)])
}

// stderrTail returns the last messages on standard error.
func (o *resticOutput) stderrTail() string {
	return strings.TrimPrefix(strings.Join(o.lastLines, " "), "Fatal: ")
}

// unreadableText names some of the files that restic could not read; "": none.
func (o *resticOutput) unreadableText() string {
	if o.unreadCount == 0 {
		return ""
	}
	text := fmt.Sprintf("%s could not be read: %s", cli.Count(o.unreadCount, "file"), strings.Join(o.unreadNames, ", "))
	if o.unreadCount > len(o.unreadNames) {
		text += ", ..."
	}
	return text
}
